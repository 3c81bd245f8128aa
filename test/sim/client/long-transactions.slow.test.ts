import { afterEach, describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast, Transaction, TransactionOptions } from '../../../src/client/index.js'
import type { AuditLog } from '../../../src/common/access/audit.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { Principal } from '../../../src/common/access/principal.js'
import { NO_VERSION } from '../../../src/common/base/ids.js'
import { StreamGuard } from '../../../src/server/api/stream-guard.js'
import { LockWaits } from '../../../src/store/replicas/requests/transactions/lock-waits.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { type Fixture, failure, onThreeRanges, putAll } from './three-ranges.js'

afterEach(() => vi.restoreAllMocks())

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

/** Reserves 'a' with the highest priority, and renews that for ten seconds. */
async function reserveForTenSeconds({ cluster, sleep }: Fixture, read: 'get' | 'scan' = 'get'): Promise<void> {
  const { core } = cluster.clientCore()
  const key = rawKey('a')
  const reserve = { since: NO_VERSION, tiebreak: 1, attempt: 3 }
  const call = { transaction: { reserve, omitValues: false } }
  if (read === 'get') await core.get([key, rawKey('b')], call)
  else await core.scanPage({ start: key, end: rawKey('c'), reverse: false, keysOnly: true, limit: 10 }, call)
  const renew = () => core.notify({ kind: 'release', key, priority: { ...reserve, attempt: 2 }, renewNextMs: 1_000 })
  for (let ms = 300; ms < 10_000; ms += 300) void sleep(ms).then(renew)
}

describe('a lease outlasts a reservation of its key', () => {
  it.each(['1s', '5s', '10s'] as const)('if it is a lock with a TTL of %s', (ttl) =>
    onThreeRanges(async (fixture) => {
      const lock = await fixture.db.lock('a', { ttl })
      await reserveForTenSeconds(fixture)
      await fixture.sleep(11_000)
      expect(lock.signal.reason).toBeUndefined()
      await lock.release()
    })(),
  )

  it.each<[string, (db: Holdfast) => Promise<unknown>]>([
    ['expire', (db) => db.expire('a', '2s')],
    ['a put', (db) => db.put('a', 1, { ttl: '2s' })],
    ['a batch', (db) => db.batch(['a', 'c'].map((put) => ({ put, value: 1, ttl: '2s' })))],
  ])('if it is renewed by %s', (_, renew) =>
    onThreeRanges(async (fixture) => {
      await fixture.db.put('a', 1, { ttl: '2s' })
      await reserveForTenSeconds(fixture)
      for (let round = 0; round < 5; round++) {
        await fixture.sleep(1_000)
        expect(await fixture.other.get('a')).toBe(1)
        await renew(fixture.db)
      }
    })(),
  )

  it(
    'if another write of its client waits for that reservation',
    onThreeRanges(async (fixture) => {
      const lock = await fixture.db.lock('d', { ttl: '2s' })
      await reserveForTenSeconds(fixture)
      const blocked = msToPut(fixture, 20_000)
      // Simulated connections have no pings, so these reads show the client that the leader is alive.
      for (let ms = 0; ms < 11_000; ms += 250) await fixture.db.get('e').then(() => fixture.sleep(250))
      await blocked
      expect(lock.signal.reason).toBeUndefined()
      await lock.release()
    }),
  )
})

describe.each(['get', 'scan'] as const)("a user's reservation by a %s", (read) => {
  /** The simulator has no users, so this authorizes the reserving reads as a node's server would. */
  function actAsUser(granted: string[]): void {
    const identity = { user: 'ann', kind: 'user', permissions: () => new Permissions(granted) } as const
    const guard = new StreamGuard(new Principal(identity, { from: '' }, {} as AuditLog))
    const { maybeReserve } = LockWaits.prototype
    vi.spyOn(LockWaits.prototype, 'maybeReserve').mockImplementation(function (this: LockWaits, replica, each, resume) {
      const request = guard.admit(each.request) as typeof each.request
      return maybeReserve.call(this, replica, { ...each, request }, resume)
    })
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>]>([
    ['a put', (db) => db.put('a', 1)],
    ['a put with a short timeout', (db) => db.put('a', 1, { timeout: 800 })],
    ['a transaction', (db) => db.transaction((tx) => tx.put('a', 1))],
    ['a batch across ranges', (db) => putAll(db, { q: 1, a: 1 })],
  ])('delays %s by at most a second if the user may only read its key', (_, write) =>
    onThreeRanges(async (fixture) => {
      actAsUser(['read:*', 'write:b*'])
      await reserveForTenSeconds(fixture, read)
      const startMs = fixture.cluster.nowMs
      await write(fixture.db)
      expect(fixture.cluster.nowMs - startMs).toBeLessThan(1_200)
    })(),
  )

  it(
    'lasts on the keys that the user may write',
    onThreeRanges(async (fixture) => {
      actAsUser(['read:*', 'write:a*', ...(read === 'scan' ? ['write:b*'] : [])])
      await reserveForTenSeconds(fixture, read)
      expect(await msToPut(fixture, 30_000)).toBeGreaterThan(9_000)
    }),
  )
})

it.each([999, '31s', 'long'])('a transaction refuses a reserveFor of %s', (reserveFor) =>
  onThreeRanges(async ({ db }) => {
    await expect(db.transaction(() => {}, { reserveFor: reserveFor as number })).rejects.toThrow(/^reserveFor is /)
  })(),
)
