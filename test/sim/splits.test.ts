import { describe, expect, it, vi } from 'vitest'
import type { Holdfast, KeyInput } from '../../src/client/index.js'
import { SessionTable } from '../../src/store/kv/sessions.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'

const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)
const VALUE = new Uint8Array(1_000)
const limits = { splitBytes: 40_000, writeBufferBytesMax: 1_000_000 }

async function simulated(body: (db: Holdfast, cluster: SimCluster) => Promise<void>, more = {}): Promise<void> {
  const cluster = new SimCluster({ seed: 1, limits: { ...limits, ...more } })
  await cluster.start()
  await cluster.run(() => body(cluster.client(), cluster), 120_000)
  expect(cluster.violations).toEqual([])
}

/** Writes a kilobyte for each key. Returns the starts of the ranges that have been split off by and by. */
async function cutsAfter(db: Holdfast, cluster: SimCluster, keys: readonly KeyInput[]): Promise<unknown[]> {
  await Promise.all(keys.map((key) => db.put(key, VALUE)))
  await new Promise<void>((resolve) => cluster.scheduler.schedule(35_000, resolve, true))
  return (await db.cluster.ranges()).slice(2).map(({ start }) => start)
}

describe('a range above splitBytes', () => {
  it('is halved until all parts are below it, however unevenly its keys lie', () =>
    simulated(async (db, cluster) => {
      const keys = ['a', ...numbers(108).map((n) => `m${'-'.repeat(10)}${String(n ** 4).padStart(9, '0')}`), 'z']
      const ends = [...(await cutsAfter(db, cluster, keys)).map((cut) => keys.indexOf(cut as string)), keys.length]
      expect(ends.map((end, at) => end - (ends[at - 1] ?? 0)).map((size) => size > 20 && size < 36)).toEqual(
        Array(4).fill(true),
      )
      expect(await db.getMany(keys)).toEqual(keys.map(() => VALUE))
    }))

  it('is cut between groups only', () =>
    simulated(async (db, cluster) => {
      const keys = [10, 80, 10].flatMap((size, group) => numbers(size).map((n) => [['g', group], n]))
      expect(await cutsAfter(db, cluster, keys)).toEqual([[['g', 1]], [['g', 2]]])
    }))

  it('stays whole if it is nearly all versions of one key', () =>
    simulated(async (db, cluster) => {
      expect(await cutsAfter(db, cluster, ['a', ...Array(100).fill('hot'), 'z'])).toEqual([])
    }))
})

it('many splits at once wait neither for their ids nor for a heartbeat', () =>
  simulated(async (db, cluster) => {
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

it('outcomes expire in the last range, though it is split more often than they do', () =>
  simulated(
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

it('a start goes through the outcomes of a range once, however many were split from it', async () => {
  const cluster = new SimCluster({ seed: 1, nodes: 1 })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => Promise.all(Array.from({ length: 200 }, (_, at) => db.put(`k${at}`, at))))
  for (const key of 'mfscjpw') await cluster.run(() => db.cluster.split(key))
  const images = () => [...cluster.node(1).store!.replicas].map(({ machine }) => machine.sessions.dump())
  const before = images()
  await cluster.run(() => new Promise<void>((resolve) => cluster.node(1).store!.stop(resolve)))
  cluster.kill(1)
  const remember = vi.spyOn(SessionTable.prototype, 'record')
  cluster.restart(1)
  await cluster.runFor(500)
  const { length } = remember.mock.calls
  remember.mockRestore()
  expect([length, images()]).toEqual([207, before])
})
