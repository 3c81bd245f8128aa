import { describe, expect, it } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast, Transaction, TransactionOptions } from '../../../src/client/index.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { type Fixture, failure, onThreeRanges, putAll } from './three-ranges.js'

/** Increments 'a' twice a second from another client. Returns a function that stops it, and gives each call's latency. */
function startWriter(
  { cluster, other, sleep }: Fixture,
  write = (db: Holdfast): Promise<unknown> => db.increment('a'),
) {
  let isStopped = false
  const latenciesMs: number[] = []
  const ended = (async () => {
    while (!isStopped) {
      const startMs = cluster.nowMs
      await write(other)
      latenciesMs.push(cluster.nowMs - startMs)
      await sleep(500)
    }
  })()
  return async () => {
    isStopped = true
    await ended
    return latenciesMs
  }
}

/** Starts a transaction that loses twice, and then reserves 'a' and hangs. Resolves once it has the reservation. */
async function reserveAndHang({ cluster, other, sleep }: Fixture, options: TransactionOptions = {}) {
  const { core, process } = cluster.clientCore()
  let attempts = 0
  const run = async (tx: Transaction) => {
    await tx.get('a')
    attempts++
    await sleep(tx.attempt < 3 ? 100 : 60_000)
    tx.put('b', 1)
  }
  new HoldfastClient(core, 'msgpack').transaction(run, { timeout: '1m', ...options }).catch(() => {})
  let written = 0
  while (attempts < 3) {
    if (written < attempts) written = await other.increment('a')
    await sleep(10)
  }
  return process
}

async function msToPut({ cluster, db }: Fixture, timeout = 5_000): Promise<number> {
  const startMs = cluster.nowMs
  await db.put('a', 0, { timeout })
  return cluster.nowMs - startMs
}

describe('a slow transaction on a key that changes twice a second', () => {
  // These keys have more than the 64 KiB up to which a reservation is exact.
  const manyKeys = ['a', ...Array.from({ length: 50 }, (_, n) => `b/${n}`.padEnd(1_000, '.'))]
  const get = (tx: Transaction) => tx.get('a')

  it.each<[string, number, (tx: Transaction) => Promise<unknown>, string]>([
    ['a get', 1_200, get, 'b'],
    ['a get', 2_000, get, 'b'],
    ['a get, and a write to another range', 2_000, get, 'q'],
    ['gets in three ranges', 2_000, (tx) => tx.getMany(['q', 'i', 'a']), 'q'],
    ['a scan', 2_000, (tx) => tx.scanPage({ start: 'a', end: 'z' }), 'b'],
    ['a get of many keys', 2_000, (tx) => tx.getMany(manyKeys), 'b'],
  ])('commits with %s and a callback of %i ms, and so do the writers', (_, ms, read, target) =>
    onThreeRanges(async (fixture) => {
      const stop = startWriter(fixture)
      const attempts = await fixture.db.transaction(async (tx) => {
        await read(tx)
        await fixture.sleep(ms)
        tx.put(target, 1)
        return tx.attempt
      })
      const latenciesMs = await stop()
      expect([attempts, await fixture.db.get('a')]).toEqual([3, latenciesMs.length])
      expect(Math.max(...latenciesMs)).toBeLessThan(ms + 100)
    })(),
  )

  it(
    'needs reserveFor beyond three seconds, and says so',
    onThreeRanges(async (fixture) => {
      const stop = startWriter(fixture, (db) => db.increment('a', 1, { timeout: '20s' }))
      const run = (tx: Transaction) => get(tx).then(() => fixture.sleep(4_000).then(() => tx.put('b', 1)))
      await expect(fixture.db.transaction(run, { maxAttempts: 3 })).rejects.toMatchObject(
        failure('CONFLICT', 'under 3s or raise reserveFor'),
      )
      await fixture.db.transaction(run, { maxAttempts: 3, reserveFor: '5s' })
      await stop()
    }),
  )

  it(
    'lets a batch through although the reservations on its two keys overlap without a gap',
    onThreeRanges(async (fixture) => {
      const { cluster, sleep } = fixture
      const reserveAgainAndAgain = async (key: string, delayMs: number) => {
        const { core } = cluster.clientCore()
        await sleep(delayMs)
        for (let attempt = 3; attempt < 15; attempt++) {
          const reserve = { since: core.seen, tiebreak: delayMs, attempt }
          await core.get([rawKey(key)], { transaction: { reserve, omitValues: false } })
          await sleep(800)
          core.notify({ kind: 'release', key: rawKey(key), priority: reserve })
        }
      }
      const reserving = Promise.all([reserveAgainAndAgain('a', 0), reserveAgainAndAgain('b', 400)])
      await sleep(600)
      await expect(putAll(fixture.db, { a: 1, b: 1 })).resolves.toHaveProperty('version')
      await reserving
    }),
  )
})

describe('the reservation of a transaction that hangs', () => {
  it(
    'ends after three seconds, before the default timeout of a write',
    onThreeRanges(async (fixture) => {
      await reserveAndHang(fixture)
      expect(await msToPut(fixture)).toSatisfy((ms: number) => ms > 2_800 && ms < 3_200)
    }),
  )

  it(
    'ends within a second if its client dies',
    onThreeRanges(async (fixture) => {
      const process = await reserveAndHang(fixture, { reserveFor: '30s' })
      await fixture.sleep(5_000)
      process.end()
      expect(await msToPut(fixture)).toSatisfy((ms: number) => ms > 500 && ms < 1_100)
    }),
  )

  it(
    'fails a write that cannot wait, without applying it',
    onThreeRanges(async (fixture) => {
      await reserveAndHang(fixture)
      await expect(msToPut(fixture, 1_500)).rejects.toMatchObject(
        failure('OVERLOADED', 'blocked by other transactions'),
      )
    }),
  )

  it(
    'ends after 30 seconds even if a faulty client keeps renewing it',
    onThreeRanges(async (fixture) => {
      const { core } = fixture.cluster.clientCore()
      const key = rawKey('a')
      const reserve = { since: core.seen, tiebreak: 1, attempt: 3 }
      await core.get([key], { transaction: { reserve, omitValues: false } })
      const put = msToPut(fixture, 100_000)
      for (let ms = 0; ms < 35_000; ms += 500) {
        core.notify({ kind: 'release', key, priority: { ...reserve, attempt: 2 }, renewNextMs: 60_000 })
        await fixture.sleep(500)
      }
      expect(await put).toSatisfy((ms: number) => ms > 29_000 && ms < 31_000)
    }),
  )
})

it.each([999, '31s', 'long'])('a transaction refuses a reserveFor of %s', (reserveFor) =>
  onThreeRanges(async ({ db }) => {
    await expect(db.transaction(() => {}, { reserveFor: reserveFor as number })).rejects.toThrow(/^reserveFor is /)
  })(),
)
