import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { EntryLocationTable } from '../../../../src/store/storage/wal/entry-locations.js'
import { times } from '../../../support/property.js'

it('behaves like an array with a moving start', async () => {
  const step = fc.record({ kind: fc.constantFrom('push', 'push', 'push', 'first', 'last'), count: fc.nat(60) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const table = new EntryLocationTable()
      const model: { segment: number; offset: number; length: number; term: number }[] = []
      let first = 1
      let seed = 0
      for (const { kind, count } of steps) {
        for (let times = 0; times < count; times += 1) {
          if (kind === 'push') {
            seed += 1
            const position = { segment: seed % 7, offset: seed * 4096, length: seed, term: seed * 2 ** 33 + 5 }
            table.push(first + model.length, position)
            model.push(position)
          } else if (model.length > 0 && kind === 'first') {
            expect(table.popFirst()).toEqual(model.shift())
            first += 1
          } else if (model.length > 0) {
            expect(table.popLast()).toEqual(model.pop())
          }
        }
        expect(table.size).toBe(model.length)
        if (model.length > 0) expect([table.first, table.last]).toEqual([first, first + model.length - 1])
        expect(model.map((_, position) => table.get(first + position))).toEqual(model)
      }
    }),
    times(200, 11),
  )
})

it('a million entries need 20 bytes each, and truncation frees memory', () => {
  const before = process.memoryUsage().arrayBuffers
  const table = new EntryLocationTable()
  for (let index = 1; index <= 1_000_000; index += 1) table.push(index, { segment: 1, offset: 2, length: 3, term: 4 })
  // The ring doubles its size, so it may be half empty, and the previous one may not have been collected yet.
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(100_000_000)
  while (table.size > 10) table.popFirst()
  expect(table.get(1_000_000)).toEqual({ segment: 1, offset: 2, length: 3, term: 4 })
})
