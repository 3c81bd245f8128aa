import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type CountOptions, outsideTransaction } from '../../../src/client/index.js'
import { failure, onThreeRanges, putAll } from './three-ranges.js'

describe('count', () => {
  it.each<[CountOptions, number]>([
    [{}, 6],
    [{ includeInternal: true }, 7],
    [{ prefix: 'a' }, 2],
    [{ start: 'a2', end: 'r' }, 3],
    [{ start: 'b', end: 'b' }, 0],
    [{ keyType: 'tuple' }, 1],
  ])('of %j is %i, as in a scan', (span, count) =>
    onThreeRanges(async ({ db }) => {
      await putAll(db, { a1: 1, a2: 1, a3: 1, i: 1, q: 1, r: 1 })
      await db.batch([{ delete: 'a3' }, { put: ['t'], value: 1 }, { put: [['$app', 'x'], 1], value: 1 }])
      expect([await db.count(span), (await db.scanPage(span)).entries.length]).toEqual([count, count])
    })(),
  )

  it(
    'fetches no rows, and takes fewer pages than a scan',
    onThreeRanges(
      async ({ cluster, db }) => {
        await db.batch(Array.from({ length: 3_000 }, (_, n) => ({ put: `a${n}`, value: n })))
        const { core } = cluster.clientCore()
        const scanPage = vi.spyOn(core, 'scanPage')
        expect(await new HoldfastClient(core, 'msgpack').count({ prefix: 'a' })).toBe(3_000)
        expect(scanPage.mock.settledResults).toMatchObject([{ value: { rows: [] } }])
      },
      { nodes: 1, limits: { scanReadBytesMax: 2 ** 22 } },
    ),
  )

  it(
    'in a snapshot ignores later writes, and refuses other spans',
    onThreeRanges(async ({ db }) => {
      await putAll(db, { a: 1, q: 1 })
      await db.snapshot({ start: 'a', end: 'r' }, async (view) => {
        await db.batch([{ delete: 'a' }, { delete: 'q' }, { put: 'i', value: 1 }])
        expect(await view.count({ start: 'a', end: 'r' })).toBe(2)
        await expect(view.count()).rejects.toMatchObject(failure('INVALID_ARGUMENT', 'outside the snapshot'))
      })
    }),
  )

  it(
    'in a transaction includes its own writes, and conflicts with an insert',
    onThreeRanges(async ({ db, other }) => {
      await putAll(db, { a: 1, q: 1 })
      const counts: number[] = []
      await db.transaction(async (tx) => {
        tx.put('b', 1)
        counts.push(await tx.count({ start: 'a', end: 'r' }))
        if (tx.attempt === 1) await outsideTransaction(() => other.put('i', 1))
      })
      expect(counts).toEqual([3, 4])
    }),
  )
})
