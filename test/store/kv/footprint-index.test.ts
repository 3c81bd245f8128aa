import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { keySpan, mergeSpans } from '../../../src/common/base/span.js'
import { conflicts, type Footprint } from '../../../src/store/kv/transactions/footprint.js'
import { FootprintIndex } from '../../../src/store/kv/transactions/footprint-index.js'
import { k } from './helpers.js'

const singleKeys = ['a', 'a\0', 'b', 'c', 'd', 'e', 'f'].map((key) => keySpan(k(key)))
const spans = fc.subarray([...singleKeys, { start: k('b'), end: k('d\0') }], { maxLength: 2 }).map(mergeSpans)
const footprint = fc.record({ writes: spans, reads: spans })

it('finds what a linear search finds', async () => {
  const items = fc.array(fc.record({ footprint, isDeleted: fc.boolean(), isMatch: fc.boolean() }), { minLength: 20 })
  await fc.assert(
    fc.property(items, footprint, fc.nat(20), (all, wanted, position) => {
      const index = new FootprintIndex<(typeof all)[number]>()
      for (const item of all) index.add(item, item.footprint)
      for (const item of all) if (item.isDeleted) index.delete(item)
      const kept = all.filter(({ isDeleted }) => !isDeleted)
      expect(index.findConflict(wanted, { before: kept[position]!, matches: ({ isMatch }) => isMatch })).toBe(
        kept.slice(0, position).find((item) => item.isMatch && conflicts(item.footprint, wanted)),
      )
    }),
    { numRuns: 300 },
  )
})

it('does not look at the locks on other keys', () => {
  const writing = (key: number): Footprint => ({ writes: [keySpan(k(`${key}`))], reads: [] })
  const index = new FootprintIndex<number>()
  for (let key = 0; key < 100; key++) index.add(key, writing(key))
  const visited: number[] = []
  index.findConflict(writing(70), { matches: (key) => visited.push(key) > 0 })
  expect(visited).toEqual([70])
})
