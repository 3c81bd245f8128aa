import { expect, it } from 'vitest'
import { heapGrowthPercent } from '../../../src/platform/runner/node/child/heap-growth.js'

const MiB = 2 ** 20

it.each([
  ['may double while there is room', 100, 100],
  ['may grow only into the memory that is left', 200, 50],
  ['may always grow a little, so that a full host does not collect without a pause', 400, 10],
])('a heap %s', (_, heapMb, percent) => {
  expect(heapGrowthPercent({ limitBytes: 500 * MiB, heapBytes: heapMb * MiB, otherBytes: 100 * MiB })).toBe(percent)
})
