import { describe, expect, it } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import type { LimitValues } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { injectDivergentRecord } from '../store/divergent-record.js'

const DATA = 2 as RangeId

interface LogLine {
  readonly message: string
  readonly reason: unknown
}

async function startCluster(seed: string, limits: Partial<LimitValues> = {}) {
  const lines: LogLine[] = []
  const log = (_level: string, message: string, fields?: Readonly<Record<string, unknown>>) =>
    lines.push({ message, reason: fields?.reason })
  const cluster = new SimCluster({ seed, syncMsMax: 2, limits, logger: { log } })
  await cluster.start()
  const invalidations = () => lines.filter(({ message }) => message.startsWith('a replica has lost its state'))
  return { cluster, db: cluster.client(), invalidations }
}

/** Shuts a node down cleanly, so that it checkpoints everything that it has applied and truncates its Raft logs. */
async function stop(cluster: SimCluster, id: number): Promise<void> {
  const { store, listener } = cluster.node(id)
  let stopped = false
  listener!.process.enter(() =>
    store!.stop(() => {
      stopped = true
    }),
  )
  expect(await cluster.runWhile(() => !stopped, 5_000)).toBe(true)
  cluster.crash(id)
}

function isHealthy(cluster: SimCluster): boolean {
  const replicas = cluster.nodes.map(({ store }) => store?.replica(DATA))
  return cluster.isCaughtUp && replicas.every((replica) => replica?.hasState === true)
}

/**
 * Makes one follower diverge undetected. Injects `value` for the key `k` into its state, then runs `write`, whose
 * outcome depends on that value.
 */
async function divergeFollower(
  { cluster, db, invalidations }: Awaited<ReturnType<typeof startCluster>>,
  { value, write }: { value: string; write(): Promise<unknown> } = {
    value: 'evil',
    write: () => db.put('k', 'new', { ifValue: 'old' }),
  },
) {
  const { version } = await cluster.run(() => db.put('k', 'old'))
  await cluster.run(() => db.put('z', 'behind'))
  await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
  const leader = cluster.leaderOf(DATA)!
  const victim = [1, 2, 3].find((id) => id !== leader)!
  const { storage } = cluster.node(victim).store!.replica(DATA)!.storages[0]!
  await stop(cluster, victim)
  const other = {
    key: rawKey('k'),
    version: (version + 1) as Version,
    codec: 'utf8',
    value: Buffer.from(value),
  } as const
  injectDivergentRecord(cluster, { node: victim, range: DATA, storage }, other)
  await cluster.runFor(100)
  cluster.restart(victim)
  await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)

  // The write has one outcome on two replicas, and another on the third.
  await cluster.run(write)
  await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
  const replicas = cluster.nodes.map(({ store }) => store!.replica(DATA)!)
  expect(new Set(replicas.map(({ machine }) => machine.bookkeeping.digest)).size).toBe(2)
  expect(invalidations()).toEqual([])
  return { victim, storage, replicas }
}

describe('a replica whose state has diverged', () => {
  it('is detected by comparing digests, logs that its state is invalid, and receives a snapshot', async () => {
    const fixture = await startCluster('divergence')
    const { cluster, db, invalidations } = fixture
    const { victim, storage, replicas } = await divergeFollower(fixture)
    const leaderNode = cluster.node(cluster.leaderOf(DATA)!)
    leaderNode.listener!.process.enter(() => leaderNode.store!.compareDigests(DATA))
    const victimReplica = cluster.node(victim).store!.replica(DATA)!
    expect(await cluster.runWhile(() => victimReplica.hasState, 2_000)).toBe(true)
    expect(invalidations().map(({ reason }) => reason)).toEqual([
      expect.stringMatching(/^its state differs from that of the other replicas at entry \d+$/),
    ])
    expect(await cluster.runWhile(() => !isHealthy(cluster), 20_000)).toBe(true)
    expect(victimReplica.storages.map((each) => each.storage)).not.toContain(storage)
    expect(new Set(replicas.map(({ machine }) => machine.bookkeeping.digest)).size).toBe(1)
    cluster.crash([1, 2, 3].find((id) => id !== victim)!)
    expect(await cluster.run(() => db.getMany(['k', 'z']))).toEqual(['new', 'behind'])
    expect(cluster.violations).toEqual([])
  })

  it('forgets the outcome of a request that succeeded only there', async () => {
    const fixture = await startCluster('alone')
    const { cluster, db, invalidations } = fixture
    await divergeFollower(fixture, { value: '5', write: () => db.increment('k').catch(() => 'not a number') })
    const leaderNode = cluster.node(cluster.leaderOf(DATA)!)
    leaderNode.listener!.process.enter(() => leaderNode.store!.compareDigests(DATA))
    expect(await cluster.runWhile(() => invalidations().length === 0 || !isHealthy(cluster), 20_000)).toBe(true)
    const sessionTables = cluster.nodes.map(({ store }) => store!.replica(DATA)!.machine.sessions.dump())
    expect(sessionTables).toEqual(Array(3).fill(sessionTables[leaderNode.id - 1]))
    expect(cluster.violations).toEqual([])
  })

  it('is detected by an incremental snapshot after downtime, and receives a full one', async () => {
    const fixture = await startCluster('away', { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1 })
    const { cluster, db, invalidations } = fixture
    const { victim, storage } = await divergeFollower(fixture)
    cluster.crash(victim)
    for (const key of ['a', 'b']) await cluster.run(() => db.put(key, 'since'))
    await cluster.runFor(3_000)
    cluster.restart(victim)
    expect(await cluster.runWhile(() => invalidations().length === 0 || !isHealthy(cluster), 20_000)).toBe(true)
    expect(invalidations()).toHaveLength(1)
    expect(cluster.node(victim).store!.replica(DATA)!.storages[0]!.storage).not.toBe(storage)
    cluster.crash([1, 2, 3].find((id) => id !== victim)!)
    expect(await cluster.run(() => db.getMany(['k', 'a', 'z']))).toEqual(['new', 'since', 'behind'])
    expect(cluster.violations).toEqual([])
  })
})

describe('a corrupt entry that all other replicas have truncated', () => {
  it('invalidates the state of its replica, which is restored by a snapshot', async () => {
    const { cluster, db, invalidations } = await startCluster('nobody')
    await cluster.run(() => db.put('b', 'FLIP THIS'))
    await cluster.run(() => db.put('c', 'behind'))
    await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
    await cluster.runFor(1_000)
    // Two nodes write checkpoints and truncate their logs; the third one must replay its own log.
    await stop(cluster, 1)
    await stop(cluster, 2)
    cluster.crash(3)
    const { files } = cluster.node(3).disk
    let flipped = 0
    for (const path of files.paths().filter((each) => each.startsWith('wal/'))) {
      const bytes = files.contents(path)
      const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf('FLIP THIS')
      if (at < 0) continue
      bytes[at]! ^= 1
      flipped++
    }
    expect(flipped).toBe(1)
    for (const id of [1, 2, 3]) cluster.restart(id)
    expect(await cluster.runWhile(() => invalidations().length === 0, 20_000)).toBe(true)
    expect(invalidations().map(({ reason }) => reason)).toEqual([
      expect.stringMatching(/^entry \d+ of its Raft log is corrupt, and no other replica has it$/),
    ])
    expect(await cluster.runWhile(() => !isHealthy(cluster), 20_000)).toBe(true)
    expect(cluster.node(3).store!.replica(DATA)!.stateEpoch).toBeGreaterThan(0)
    await cluster.run(() => db.put('d', 'after'))
    cluster.crash(1)
    expect(await cluster.run(() => db.getMany(['b', 'c', 'd']))).toEqual(['FLIP THIS', 'behind', 'after'])
    expect(cluster.violations).toEqual([])
  })
})
