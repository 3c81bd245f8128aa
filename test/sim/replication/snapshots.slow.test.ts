import { describe, expect, it } from 'vitest'
import type { NodeId, RangeId } from '../../../src/common/base/ids.js'
import type { LimitValues } from '../../../src/common/base/limits.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../../../src/store/storage/state/keys.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { Client, get, k, origin, put, v } from '../../store/replicas/requests.js'
import { expectValues, fill } from '../helpers.js'

const DATA = 2 as RangeId

async function startCluster(seed: string, limits: Partial<LimitValues>): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, syncMsMax: 2, limits })
  await cluster.start()
  return cluster
}

const replicaOn = (cluster: SimCluster, id: number) => cluster.node(id).store?.replica(DATA)
const storageOn = (cluster: SimCluster, id: number) => replicaOn(cluster, id)?.storages[0]?.storage

function followersOf(cluster: SimCluster): readonly [number, number] {
  return [1, 2, 3].filter((id) => id !== cluster.leaderOf(DATA)) as [number, number]
}

describe('a snapshot that outlasts the history retention', () => {
  it('resumes and completes despite writes, lost connections and leader changes', async () => {
    const cluster = await startCluster('long', {
      snapshotBytesPerSecondMax: 16_000,
      snapshotMsMax: 3_000,
      historyRetentionMs: 12_000,
      logRetainedForFollowersBytes: 20_000,
    })
    const written = await fill(cluster, 'a', 600, 500)
    const [lagging, other] = followersOf(cluster)
    cluster.wipe(lagging)
    cluster.restart(lagging)
    const startMs = cluster.nowMs
    const isInstalled = () => replicaOn(cluster, lagging)?.hasState === true
    for (let round = 0; round < 60 && !isInstalled(); round++) {
      for (const [key, value] of await fill(cluster, `b${round}`, 2, 100)) written.set(key, value)
      await cluster.runFor(1_000)
      if (round % 7 === 3) cluster.resetConnections(lagging)
      if (round === 9)
        await cluster.run(() => cluster.client().cluster.transferLeader({ range: DATA, to: other as NodeId }))
    }
    expect(isInstalled()).toBe(true)
    expect(cluster.nowMs - startMs).toBeGreaterThan(12_000)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 30_000)).toBe(true)
    cluster.crash(cluster.leaderOf(DATA)!)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

describe('a replica that was down for some time', () => {
  it('keeps its state and receives an incremental snapshot', async () => {
    const cluster = await startCluster('little', { logRetainedForFollowersBytes: 0, snapshotBytesPerSecondMax: 20_000 })
    const written = await fill(cluster, 'a', 400, 500)
    const [lagging, other] = followersOf(cluster)
    await cluster.runFor(1_000)
    const storage = storageOn(cluster, lagging)
    cluster.crash(lagging)
    for (const [key, value] of await fill(cluster, 'a', 60, 400)) written.set(key, value)
    for (const [key, value] of await fill(cluster, 'b', 60, 100)) written.set(key, value)
    cluster.restart(lagging)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 6_000)).toBe(true)
    expect([replicaOn(cluster, lagging)!.stateEpoch > 0, storageOn(cluster, lagging)]).toEqual([true, storage])
    cluster.crash(other)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })

  it.each([-5, -1])('misses nothing if change log record %i has vanished on the sender', async (lost) => {
    const cluster = await startCluster('vanished', { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1 })
    await fill(cluster, 'a', 10, 500)
    const [lagging] = followersOf(cluster)
    await cluster.runFor(1_000)
    cluster.crash(lagging)
    await fill(cluster, 'b', 40, 1_000)
    await cluster.runFor(1_000)
    const keysOn = (id: number, storage?: number) =>
      cluster
        .node(id)
        .disk.db.keys()
        .filter((key) => storageOf(key) === storage)
    const logKeysOn = (id: number) => keysOn(id, CHANGE_LOG_STORAGE).filter((key) => key[10] === DATA)
    const leader = cluster.leaderOf(DATA)!
    const logKeys = logKeysOn(leader)
    const { db } = cluster.node(leader).disk
    db.onRemove = () => {}
    await cluster.run(() => new Promise((resolve) => db.remove([logKeys.at(lost)!], resolve)))
    cluster.restart(lagging)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 30_000)).toBe(true)
    await cluster.runFor(1_000)
    expect(keysOn(lagging, storageOn(cluster, lagging)).length).toBe(50)
    expect([lagging, leader].map((id) => logKeysOn(id).length)).toEqual([logKeys.length, logKeys.length])
    expect(cluster.violations).toEqual([])
  })

  it.each([-5, -1])('repairs a replica that restarts without change log record %i', async (lost) => {
    const cluster = await startCluster('vanished', { stateSyncEveryBytes: 1 })
    await fill(cluster, 'a', 10, 500)
    await cluster.runFor(1_000)
    const [follower] = followersOf(cluster)
    const { disk } = cluster.node(follower)
    const logKeys = () => disk.db.keys().filter((key) => storageOf(key) === CHANGE_LOG_STORAGE && key[10] === DATA)
    const before = logKeys()
    disk.db.onRemove = () => {}
    await cluster.run(() => new Promise((resolve) => disk.db.remove([before.at(lost)!], resolve)))
    await fill(cluster, 'b', 1, 500)
    await cluster.runFor(1_000)
    cluster.crash(follower)
    expect(logKeys()).toHaveLength(before.length)
    cluster.restart(follower)
    expect(await cluster.runWhile(() => logKeys().length === before.length || !cluster.isCaughtUp, 30_000)).toBe(true)
    expect(logKeys()).toContainEqual(before.at(lost))
    expect(cluster.violations).toEqual([])
  })
})

/** Returns live counters of the records that a node writes to its state store from now on. */
function countWrites(cluster: SimCluster, id: number): { values: number; changeLog: number } {
  const { db } = cluster.node(id).disk
  const batch = db.batch.bind(db)
  const counts = { values: 0, changeLog: 0 }
  db.batch = (puts, done) => {
    for (const { key } of puts) counts[storageOf(key) === 0 ? 'changeLog' : 'values']++
    batch(puts, done)
  }
  return counts
}

/** Returns the session table of each replica on a node. */
function sessionTables(cluster: SimCluster, id: number): ReadonlyMap<RangeId, unknown> {
  const replicas = [...(cluster.node(id).store?.replicas ?? [])].sort((a, b) => a.range - b.range)
  return new Map(replicas.map(({ range, machine }) => [range, machine.sessions.dump()]))
}

describe('a node with an empty disk', () => {
  it('receives a change log shared by split ranges only a few times, and restores all session tables', async () => {
    const KEYS_PER_RANGE = 5
    const writesPerRange: number[] = []
    for (const ranges of [5, 20]) {
      const cluster = await startCluster(`one from another ${ranges}`, {})
      const db = cluster.client()
      for (let range = 10; range < 10 + ranges; range++) {
        if (range > 10) await cluster.run(() => db.cluster.split(`${range}`))
        await fill(cluster, `${range}/`, KEYS_PER_RANGE, 10)
      }
      const isHealthy = () =>
        cluster.isCaughtUp && cluster.whyNotRecovered === null && sessionTables(cluster, 3).size === ranges + 1
      expect(await cluster.runWhile(() => !isHealthy(), 10_000)).toBe(true)
      cluster.wipe(3)
      const writes = countWrites(cluster, 3)
      cluster.restart(3)
      expect(await cluster.runWhile(() => !isHealthy(), 60_000)).toBe(true)
      writesPerRange.push(writes.changeLog / ranges)
      expect(sessionTables(cluster, 3)).toEqual(sessionTables(cluster, 1))
      // After a restart, the session tables are rebuilt from the change logs on disk.
      cluster.crash(3)
      cluster.restart(3)
      expect(await cluster.runWhile(() => !isHealthy(), 10_000)).toBe(true)
      expect(sessionTables(cluster, 3)).toEqual(sessionTables(cluster, 1))
      expect(cluster.violations).toEqual([])
    }
    const [few, many] = writesPerRange as [number, number]
    // Allow a factor of two, because two concurrent snapshots may both include the same change log.
    expect(many).toBeLessThan(2 * few)
  })

  it('keeps a partial snapshot while the range is split twice', async () => {
    const cluster = await startCluster('cut', { snapshotBytesPerSecondMax: 16_000 })
    const written = await fill(cluster, 'a', 400, 500)
    const [lagging, other] = followersOf(cluster)
    cluster.wipe(lagging)
    const writes = countWrites(cluster, lagging)
    cluster.restart(lagging)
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
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

describe('a snapshot of 100 kB, with re-replication throttled to 10 kB/s', () => {
  type Scenario = {
    readonly readsAt?: 'sender' | 'receiver'
    readonly isIncremental?: true
    readonly isNeededForQuorum?: true
  }

  async function isInstalledQuickly({ readsAt, isIncremental, isNeededForQuorum }: Scenario): Promise<boolean> {
    const limits = {
      snapshotBytesPerSecond: 10_000,
      logRetainedForFollowersBytes: 0,
      stateSyncEveryBytes: 20_000,
    }
    const cluster = await startCluster('pace', limits)
    const [[lagging, other], leader] = [followersOf(cluster), cluster.leaderOf(DATA)!]
    await fill(cluster, 'a', 1, 1)
    await cluster.runFor(1_000)
    cluster.crash(lagging)
    await fill(cluster, 'a', 100, 1_000)
    if (!isIncremental) cluster.node(lagging).disk.db.wipe()
    await cluster.runFor(3_000)
    const { applied } = replicaOn(cluster, leader)!
    cluster.restart(lagging)
    for (let ms = 0; ms < 5_000; ms += 10) {
      const reads = Array.from({ length: ms < 300 ? 50 : 1 }, () => get(['a']))
      if (readsAt) cluster.node(readsAt === 'sender' ? leader : lagging).store?.submit(reads, new Client())
      if (isNeededForQuorum && ms === 1_000) {
        cluster.crash(other)
        cluster.node(leader).store!.submit([put('b', '')], new Client())
      }
      await cluster.runFor(10)
    }
    const isInstalled = () => replicaOn(cluster, lagging)!.hasState && replicaOn(cluster, lagging)!.applied >= applied
    const wasInstalled = isInstalled()
    expect(await cluster.runWhile(() => !isInstalled(), 10_000)).toBe(true)
    expect(cluster.violations).toEqual([])
    return wasInstalled
  }

  it.each(['sender', 'receiver'] as const)('is throttled while the %s has client load', async (readsAt) => {
    expect(await isInstalledQuickly({ readsAt })).toBe(false)
  })

  it.each<[string, Scenario]>([
    ['it is incremental', { readsAt: 'sender', isIncremental: true }],
    ['the range can commit nothing without it', { readsAt: 'sender', isNeededForQuorum: true }],
  ])('is not throttled if %s', async (_, scenario) => {
    expect(await isInstalledQuickly(scenario)).toBe(true)
  })
})

it('a throttled snapshot completes even if the change log grows faster than the throttle rate', async () => {
  const cluster = await startCluster('journal', { snapshotBytesPerSecond: 200, snapshotMsMax: 3_000 })
  const [[lagging], leader] = [followersOf(cluster), cluster.leaderOf(DATA)!]
  cluster.wipe(lagging)
  for (let ms = 0; ms < 30_000 && !replicaOn(cluster, lagging)?.hasState; ms += 100) {
    if (ms === 2_000) cluster.restart(lagging)
    // A rejected write adds an outcome to the change log, but no data record.
    const rejectedPut = put('a', '', {
      origin: origin('s', 1 + ms),
      conditions: [{ kind: 'version', key: k('a'), version: v(1) }],
    })
    cluster.node(leader).store!.submit([rejectedPut, ...Array.from({ length: 6 }, () => get(['a']))], new Client())
    await cluster.runFor(100)
  }
  expect([replicaOn(cluster, lagging)?.hasState, cluster.violations]).toEqual([true, []])
})
