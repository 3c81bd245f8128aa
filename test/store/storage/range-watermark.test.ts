import { expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { firstIdAfterRecovery } from '../../../src/common/base/range-id-blocks.js'
import { rangeWatermarkAtStart } from '../../../src/store/storage/member-wal.js'
import type { Wal } from '../../../src/store/storage/types.js'

it.each([
  { above: 1_007, recoveries: 1, first: 1_000_000 },
  { above: 3_000_000, recoveries: 1, first: 4_000_000 },
  { above: 1_007, recoveries: 2, first: 2_000_000 },
])('recovery $recoveries continues at id $first if ids up to $above may be in use', ({ above, recoveries, first }) => {
  expect(firstIdAfterRecovery({ above: above as RangeId, recoveries })).toBe(first)
})

it('the loss of the merged spans does not raise an allocated watermark into another block', () => {
  const wal = { node: { rangeWatermark: 7 }, merges: { spans: [], highestForgotten: 1_000_003 } } as unknown as Wal
  expect(rangeWatermarkAtStart(wal, { isFirstWal: false })).toBe(999_999)
})
