import { describe, expect, it } from 'vitest'
import type { NodeId, RangeId } from '../../src/common/base/ids.js'
import type { LimitValues } from '../../src/common/base/limits.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { storageOf } from '../../src/store/storage/state/keys.js'
import { Client, get, k, origin, put, v } from '../store/replicas/requests.js'
import { expectAll, fill } from './data.js'

const DATA = 2 as RangeId

async function started(seed: string, limits: Partial<LimitValues>): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, syncMsMax: 2, limits })
  await cluster.start()
  return cluster
}

const stateOn = (cluster: SimCluster, id: number) => cluster.node(id).store?.replica(DATA)
const storageOn = (cluster: SimCluster, id: number) => stateOn(cluster, id)?.storages[0]?.storage

function followersOf(cluster: SimCluster): readonly [number, number] {
  return [1, 2, 3].filter((id) => id !== cluster.leaderOf(DATA)) as [number, number]
}

describe('a replica whose snapshot takes longer than old versions are kept', () => {
  it('gets it despite writes, lost connections and new leaders, as the received part is kept', async () => {
    const cluster = await started('long', {
      snapshotBytesPerSecond: 16_000,
      snapshotMsMax: 3_000,
      historyRetentionMs: 12_000,
      logRetainedForFollowersBytes: 20_000,
    })
    const written = await fill(cluster, 'a', 600, 500)
    const [away, other] = followersOf(cluster)
    cluster.wipe(away)
    cluster.restart(away)
    const begunMs = cluster.nowMs
    const isThere = () => stateOn(cluster, away)?.hasState === true
    for (let round = 0; round < 60 && !isThere(); round++) {
      for (const [key, value] of await fill(cluster, `b${round}`, 2, 100)) written.set(key, value)
      await cluster.runFor(1_000)
      if (round % 7 === 3) cluster.resetConnections(away)
      if (round === 9) await cluster.run(() => cluster.client().cluster.transferLeader({ range: DATA, to: other as NodeId }))
    }
    expect(isThere()).toBe(true)
    expect(cluster.nowMs - begunMs).toBeGreaterThan(12_000)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 30_000)).toBe(true)
    cluster.crash(cluster.leaderOf(DATA)!)
    await expectAll(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

describe('a replica that was down for some time', () => {
  it('gets only what was written since, and keeps its state', async () => {
    const cluster = await started('little', { logRetainedForFollowersBytes: 0, snapshotBytesPerSecond: 20_000 })
    const written = await fill(cluster, 'a', 400, 500)
    const [away, other] = followersOf(cluster)
    await cluster.runFor(1_000)
    const storage = storageOn(cluster, away)
    cluster.crash(away)
    for (const [key, value] of await fill(cluster, 'a', 60, 400)) written.set(key, value)
    for (const [key, value] of await fill(cluster, 'b', 60, 100)) written.set(key, value)
    cluster.restart(away)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 6_000)).toBe(true)
    expect([stateOn(cluster, away)!.stateEpoch > 0, storageOn(cluster, away)]).toEqual([true, storage])
    cluster.crash(other)
    await expectAll(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

/** Numbers of records that the node writes from now on. */
function countWrites(cluster: SimCluster, id: number): { values: number; journal: number } {
  const { db } = cluster.node(id).disk
  const batch = db.batch.bind(db)
  const counts = { values: 0, journal: 0 }
  db.batch = (puts, done) => {
    for (const { key } of puts) counts[storageOf(key) === 0 ? 'journal' : 'values']++
    batch(puts, done)
  }
  return counts
}

/** The outcomes that each range's replica on this node remembers. */
function remembered(cluster: SimCluster, id: number): ReadonlyMap<RangeId, unknown> {
  const replicas = [...(cluster.node(id).store?.replicas ?? [])].sort((a, b) => a.range - b.range)
  return new Map(replicas.map(({ range, machine }) => [range, machine.sessions.dump()]))
}

describe('a node with an empty disk', () => {
  it('receives each journal only a few times if its ranges were split one from another, and remembers all requests', async () => {
    const EACH = 5
    const writesPerRange: number[] = []
    for (const ranges of [5, 20]) {
      const cluster = await started(`one from another ${ranges}`, {})
      const db = cluster.client()
      for (let range = 10; range < 10 + ranges; range++) {
        if (range > 10) await cluster.run(() => db.cluster.split(`${range}`))
        await fill(cluster, `${range}/`, EACH, 10)
      }
      const isWhole = () => cluster.isCaughtUp && cluster.whyNotRecovered === null && remembered(cluster, 3).size === ranges + 1
      expect(await cluster.runWhile(() => !isWhole(), 10_000)).toBe(true)
      cluster.wipe(3)
      const writes = countWrites(cluster, 3)
      cluster.restart(3)
      expect(await cluster.runWhile(() => !isWhole(), 60_000)).toBe(true)
      writesPerRange.push(writes.journal / ranges)
      expect(remembered(cluster, 3)).toEqual(remembered(cluster, 1))
      // Now from the journals on its disk.
      cluster.crash(3)
      cluster.restart(3)
      expect(await cluster.runWhile(() => !isWhole(), 10_000)).toBe(true)
      expect(remembered(cluster, 3)).toEqual(remembered(cluster, 1))
      expect(cluster.violations).toEqual([])
    }
    const [few, many] = writesPerRange as [number, number]
    // Two snapshots that arrive at once may both bring a journal.
    expect(many).toBeLessThan(2 * few)
  })

  it('keeps what has arrived of a range while that is split, and then split again', async () => {
    const cluster = await started('cut', { snapshotBytesPerSecond: 16_000 })
    const written = await fill(cluster, 'a', 400, 500)
    const [away, other] = followersOf(cluster)
    cluster.wipe(away)
    const writes = countWrites(cluster, away)
    cluster.restart(away)
    expect(await cluster.runWhile(() => writes.values < 200, 60_000)).toBe(true)
    for (const at of ['a8', 'a35']) {
      await cluster.run(() => cluster.client().cluster.split(at))
      await cluster.runFor(3_000)
    }
    expect(await cluster.runWhile(() => !cluster.isCaughtUp || cluster.whyNotRecovered !== null, 60_000)).toBe(true)
    expect(writes.values).toBeLessThan(1.4 * written.size)
    await cluster.runFor(2_000)
    expect(cluster.orphanedData).toBeNull()
    cluster.crash(other)
    await expectAll(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

describe('a snapshot of 100 kB, with a pace of 10 kB/s for repairs', () => {
  type Situation = { readonly readsAt?: 'sender' | 'receiver'; readonly hasKeys?: true; readonly isAwaited?: true }

  async function isThereSoon({ readsAt, hasKeys, isAwaited }: Situation): Promise<boolean> {
    const limits = { snapshotThrottledBytesPerSecond: 2_500, logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 20_000 }
    const cluster = await started('pace', limits)
    const [[away, other], leader] = [followersOf(cluster), cluster.leaderOf(DATA)!]
    await fill(cluster, 'a', 1, 1)
    await cluster.runFor(1_000)
    cluster.crash(away)
    await fill(cluster, 'a', 100, 1_000)
    if (!hasKeys) cluster.node(away).disk.db.wipe()
    await cluster.runFor(3_000)
    const { applied } = stateOn(cluster, leader)!
    cluster.restart(away)
    for (let ms = 0; ms < 5_000; ms += 10) {
      const reads = Array.from({ length: ms < 300 ? 50 : 1 }, () => get(['a']))
      if (readsAt) cluster.node(readsAt === 'sender' ? leader : away).store?.submit(reads, new Client())
      if (isAwaited && ms === 1_000) {
        cluster.crash(other)
        cluster.node(leader).store!.submit([put('b', '')], new Client())
      }
      await cluster.runFor(10)
    }
    const isThere = () => stateOn(cluster, away)!.hasState && stateOn(cluster, away)!.applied >= applied
    const wasThere = isThere()
    expect(await cluster.runWhile(() => !isThere(), 4_000)).toBe(true)
    expect(cluster.violations).toEqual([])
    return wasThere
  }

  it.each(['sender', 'receiver'] as const)('is slow as long as the %s has callers', async (readsAt) => {
    expect(await isThereSoon({ readsAt })).toBe(false)
  })

  it.each<[string, Situation]>([
    ['nobody calls', {}],
    ['it brings only changes', { readsAt: 'sender', hasKeys: true }],
    ['the range can commit nothing without it', { readsAt: 'sender', isAwaited: true }],
  ])('is not paced if %s', async (_, situation) => {
    expect(await isThereSoon(situation)).toBe(true)
  })
})

it('a paced snapshot ends although the journal grows faster than the pace', async () => {
  const cluster = await started('journal', { snapshotThrottledBytesPerSecond: 500, snapshotMsMax: 3_000 })
  const [[away], leader] = [followersOf(cluster), cluster.leaderOf(DATA)!]
  cluster.wipe(away)
  for (let ms = 0; ms < 30_000 && !stateOn(cluster, away)?.hasState; ms += 100) {
    if (ms === 2_000) cluster.restart(away)
    // Its outcome is in the journal, and there are no records to send.
    const refused = put('a', '', {
      origin: origin('s', 1 + ms),
      conditions: [{ kind: 'version', key: k('a'), version: v(1) }],
    })
    cluster.node(leader).store!.submit([refused, ...Array.from({ length: 6 }, () => get(['a']))], new Client())
    await cluster.runFor(100)
  }
  expect([stateOn(cluster, away)?.hasState, cluster.violations]).toEqual([true, []])
})
