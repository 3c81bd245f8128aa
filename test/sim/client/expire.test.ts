import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { ConditionFailedError, type Holdfast } from '../../../src/client/index.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { expensive } from '../../support/cases.js'
import { failure, onThreeRanges } from './three-ranges.js'

type Expire = (db: Holdfast, ttl: number | null) => Promise<boolean>

expensive(describe).each<[string, Expire]>([
  ['db.expire', async (db, ttl) => (await db.expire('a', ttl)).updated],
  ['tx.expire', (db, ttl) => db.transaction((tx) => tx.expire('a', ttl))],
])('%s', (_, expire) => {
  expensive(it).each([
    ['extends a TTL', { ttl: 500 }, 5_000, { n: 1 }],
    ['shortens a TTL', { ttl: 5_000 }, 500, undefined],
    ['adds a TTL', {}, 500, undefined],
    ['removes a TTL', { ttl: 500 }, null, { n: 1 }],
  ])('%s', (_, first, ttl, later) =>
    onThreeRanges(async ({ db, sleep }) => {
      await db.put('a', { n: 1 }, first)
      expect(await expire(db, ttl)).toBe(true)
      await sleep(1_000)
      expect(await db.get('a')).toEqual(later)
    })(),
  )

  it(
    'is a write that watchers see, with the same value and codec',
    onThreeRanges(async ({ db }) => {
      const { version } = await db.put('a', { n: 1 }, { codec: 'json' })
      const watch = db.watch({ prefix: 'a' })[Symbol.asyncIterator]()
      await watch.next()
      await expire(db, 60_000)
      const entry = (await db.getEntry('a'))!
      expect(entry).toMatchObject({ value: { n: 1 }, codec: 'json', expiresAt: expect.any(Number) })
      expect(entry.version).toBeGreaterThan(version)
      expect((await watch.next()).value.changes).toEqual([{ ...entry, deleted: false }])
    }),
  )

  it(
    'neither creates a missing key nor revives an overdue one',
    onThreeRanges(async ({ db, sleep }) => {
      expect(await expire(db, 1_000)).toBe(false)
      await db.put('a', 1, { ttl: 3 })
      await sleep(4)
      expect([await expire(db, null), await db.get('a')]).toEqual([false, undefined])
    }),
  )

  it(
    'refuses a TTL that is missing, zero or a timestamp',
    onThreeRanges(async ({ db }) => {
      for (const ttl of [undefined, 0, Date.UTC(2027, 0)]) await expect(expire(db, ttl!)).rejects.toThrow(/^ttl is /)
    }),
  )
})

describe('db.expire', () => {
  it(
    'obeys conditions, and returns the version for the next one',
    onThreeRanges(async ({ db }) => {
      const first = await db.put('a', 'mine')
      const { version } = await db.expire('a', '1m', { ifVersion: first.version, ifValue: 'mine' })
      await expect(db.expire('a', null, { ifVersion: first.version })).rejects.toBeInstanceOf(ConditionFailedError)
      await expect(db.expire('a', null, { ifValue: 'yours' })).rejects.toBeInstanceOf(ConditionFailedError)
      expect(await db.getEntry('a')).toMatchObject({ version, expiresAt: expect.any(Number) })
    }),
  )

  it(
    'keeps its place among calls that are not awaited',
    onThreeRanges(async ({ db }) => {
      await Promise.all([db.increment('a'), db.expire('a', '1m'), db.increment('a')])
      expect(await db.getEntry('a')).toMatchObject({ value: 2, expiresAt: expect.any(Number) })
    }),
  )

  it(
    'renews a burst of large values without sending them, and only a few in each entry',
    onThreeRanges(
      async ({ cluster, db }) => {
        const keys = Array.from({ length: 20 }, (_, n) => `a${n}`)
        for (const key of keys) await db.put(key, new Uint8Array(1_000), { codec: 'bytes' })
        const { core } = cluster.clientCore()
        const write = vi.spyOn(core, 'write')
        const before = cluster.entriesApplied
        await Promise.all(keys.map((key) => new HoldfastClient(core, 'msgpack').expire(key, '1m')))
        expect(write.mock.calls.map(([{ writes }]) => writes)).toEqual(
          keys.map((key) => [{ kind: 'expire', key: rawKey(key), ttlMs: 60_000 }]),
        )
        expect(cluster.entriesApplied - before).toBeGreaterThanOrEqual(5)
        expect((await db.scanPage()).entries.filter(({ expiresAt }) => expiresAt !== undefined)).toHaveLength(20)
      },
      { limits: { valueBytesMax: 1_000 } },
    ),
  )

  it('is refused until the upgrade is finalized, because older replicas could not apply it', async () => {
    const cluster = new SimCluster({ seed: 1, nodes: 1, rangeVersion: 1 })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 1))
    await expect(cluster.run(() => db.expire('a', '1m'))).rejects.toMatchObject(
      failure('FAILED_PRECONDITION', 'finalize-upgrade'),
    )
    await cluster.run(() => db.cluster.finalizeUpgrade())
    await cluster.runFor(3_000)
    expect(await cluster.run(() => db.expire('a', '1m'))).toMatchObject({ updated: true })
  })
})

describe('tx.expire', () => {
  it(
    'sees the earlier writes of its transaction',
    onThreeRanges(async ({ db }) => {
      await db.put('a', 4)
      await db.transaction(async (tx) => {
        tx.increment('a')
        await tx.expire('a', '1m')
      })
      expect(await db.getEntry('a')).toMatchObject({ value: 5, expiresAt: expect.any(Number) })
    }),
  )

  it(
    'does not overwrite a later write if it was not awaited',
    onThreeRanges(async ({ db }) => {
      await db.put('a', 1)
      const racing = db.transaction((tx) => Promise.all([tx.expire('a', '1m'), tx.put('a', 2)]))
      await expect(racing).rejects.toMatchObject(failure('INVALID_ARGUMENT', 'await expire first'))
    }),
  )
})
