import { expect, it } from 'vitest'
import type { PossibleLoss } from '../../../src/common/base/recovery.js'
import { coversLosses, mergeLosses } from '../../../src/common/range/recovery/losses.js'

const loss = (start: string, end: string | null, after: number) => ({ span: { start, end }, after }) as PossibleLoss

it('merging losses keeps the lower version for each key', () => {
  const known = [loss('a', 'e', 5), loss('g', null, 5)]
  const later = [loss('b', 'c', 0), loss('d', 'h', 7)]
  const worst = mergeLosses(known, later)
  expect(worst).toEqual([loss('a', 'b', 5), later[0], loss('c', 'e', 5), loss('e', 'g', 7), known[1]])
  expect([coversLosses(known, later), coversLosses(worst, later), coversLosses(worst, known)]).toEqual([
    false,
    true,
    true,
  ])
})

it('the losses of 10,000 ranges are compared in one pass', () => {
  const losses = Array.from({ length: 10_000 }, (_, at) => loss(`${10_000 + at}`, `${10_001 + at}`, at))
  let reads = 0
  const counted = losses.map(({ span, after }) => ({
    after,
    get span() {
      reads++
      return span
    },
  }))
  expect(coversLosses(counted, losses)).toBe(true)
  expect(reads).toBeLessThan(100_000)
})
