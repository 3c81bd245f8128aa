import { describe, expect, it, vi } from 'vitest'
import type { Holdfast, KeyInput } from '../../../src/client/index.js'
import { SessionTable } from '../../../src/store/kv/sessions.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)
const VALUE = new Uint8Array(1_000)
const limits = { splitBytes: 40_000, writeBufferBytesMax: 1_000_000 }

async function withCluster(
  body: (db: Holdfast, cluster: SimCluster) => Promise<void>,
  extraLimits = {},
): Promise<void> {
  const cluster = new SimCluster({ seed: 1, limits: { ...limits, ...extraLimits } })
  await cluster.start()
  await cluster.run(() => body(cluster.client(), cluster), 120_000)
  expect(cluster.violations).toEqual([])
}

/** Writes a kilobyte to each key, waits for automatic splits, and returns the split keys. */
async function splitKeysAfterWriting(db: Holdfast, cluster: SimCluster, keys: readonly KeyInput[]): Promise<unknown[]> {
  await Promise.all(keys.map((key) => db.put(key, VALUE)))
  await new Promise<void>((resolve) => cluster.scheduler.schedule(35_000, resolve, true))
  return (await db.cluster.ranges()).slice(2).map(({ start }) => start)
}

describe('a range above splitBytes', () => {
  it('is halved until all ranges are below the limit, even if its keys are distributed unevenly', () =>
    withCluster(async (db, cluster) => {
      const keys = ['a', ...numbers(108).map((n) => `m${'-'.repeat(10)}${String(n ** 4).padStart(9, '0')}`), 'z']
      const ends = [
        ...(await splitKeysAfterWriting(db, cluster, keys)).map((splitKey) =>
          keys.findIndex((key) => key >= (splitKey as string)),
        ),
        keys.length,
      ]
      expect(ends.map((end, at) => end - (ends[at - 1] ?? 0)).map((size) => size > 20 && size < 36)).toEqual(
        Array(4).fill(true),
      )
      expect(await db.getMany(keys)).toEqual(keys.map(() => VALUE))
    }))

  it('is split only between key groups', () =>
    withCluster(async (db, cluster) => {
      const keys = [10, 80, 10].flatMap((size, group) => numbers(size).map((n) => [['g', group], n]))
      expect(await splitKeysAfterWriting(db, cluster, keys)).toEqual([[['g', 1]], [['g', 2]]])
    }))

  it.each<[string, (address: string, order: number) => KeyInput]>([
    ['strings', (address, order) => `orders/${address}/${order}`],
    ['tuples', (address, order) => ['orders', address, order]],
    ['key groups', (address, order) => [['orders', address, order]]],
  ])('gets no boundary with an e-mail address from keys that are %s', (_, keyOf) =>
    withCluster(async (db, cluster) => {
      const keys = numbers(70).map((n) => keyOf(`user${n % 35}@example.org`, n))
      const splitKeys = await splitKeysAfterWriting(db, cluster, keys)
      expect(splitKeys.length).toBeGreaterThan(0)
      expect(JSON.stringify(splitKeys)).not.toContain('example')
    }),
  )

  it('is not split if it consists mostly of versions of one key', () =>
    withCluster(async (db, cluster) => {
      expect(await splitKeysAfterWriting(db, cluster, ['a', ...Array(100).fill('hot'), 'z'])).toEqual([])
    }))
})

it('splits wait neither for range ids nor for a heartbeat, even if many run concurrently', () =>
  withCluster(async (db, cluster) => {
    const keyAt = (n: number) => `k${String(n).padStart(3, '0')}`
    const timed = async (call: Promise<unknown>, startMs = cluster.nowMs) => call.then(() => cluster.nowMs - startMs)
    const firstPuts: number[] = []
    for (const n of numbers(12)) {
      await db.cluster.split(keyAt(10 * n))
      firstPuts.push(await timed(db.put(keyAt(10 * n), n)))
    }
    expect(Math.max(...firstPuts)).toBeLessThan(60)
    expect(await timed(Promise.all(numbers(12).map((n) => db.cluster.split(keyAt(10 * n + 5)))))).toBeLessThan(100)
  }))

it('request outcomes expire in a range that is split more often than the session retention', () =>
  withCluster(
    async (db, cluster) => {
      for (const key of 'abcdefgh') {
        await db.cluster.split(key)
        await db.put(key, 1)
        await new Promise<void>((resolve) => cluster.scheduler.schedule(2_000, resolve, true))
      }
      const last = cluster.node(1).store!.replica((await db.cluster.ranges()).at(-1)!.id as never)!
      expect(last.machine.bookkeeping.expiryThreshold).toBeGreaterThan(0)
    },
    { sessionRetentionMs: 6_000 },
  ))

it('a restart loads each request outcome once, however many ranges have inherited it', async () => {
  const cluster = new SimCluster({ seed: 1, nodes: 1 })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => Promise.all(Array.from({ length: 200 }, (_, at) => db.put(`k${at}`, at))))
  for (const key of 'mfscjpw') await cluster.run(() => db.cluster.split(key))
  const sessionTables = () => [...cluster.node(1).store!.replicas].map(({ machine }) => machine.sessions.dump())
  const before = sessionTables()
  await cluster.run(() => new Promise<void>((resolve) => cluster.node(1).store!.stop(resolve)))
  cluster.kill(1)
  const recordSpy = vi.spyOn(SessionTable.prototype, 'record')
  cluster.restart(1)
  await cluster.runFor(500)
  const { length } = recordSpy.mock.calls
  recordSpy.mockRestore()
  expect([length, sessionTables()]).toEqual([207, before])
})
