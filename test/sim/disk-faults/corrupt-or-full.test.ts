import { describe, expect, it } from 'vitest'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { Client, get } from '../../store/replicas/requests.js'
import { fill } from '../helpers.js'

const DATA = 2 as RangeId

async function startCluster(seed: string) {
  const lines: string[] = []
  const cluster = new SimCluster({ seed, syncMsMax: 2, logger: { log: (_, message) => lines.push(message) } })
  await cluster.start()
  return { cluster, lines, db: cluster.client() }
}

/** Flips a bit in the first occurrence of `text` in each WAL segment of a node. Returns the number of flipped bits. */
function flipBitInWal(cluster: SimCluster, id: number, text: string): number {
  const { files } = cluster.node(id).disk
  const needle = Buffer.from(text)
  let flipped = 0
  for (const path of files.paths().filter((each) => each.startsWith('wal/'))) {
    const bytes = files.contents(path)
    const found = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf(needle)
    if (found < 0) continue
    bytes[found]! ^= 1
    flipped++
  }
  return flipped
}

describe('a corrupt Raft log entry', () => {
  it('is fetched from another replica; until then the replica votes, does not lead, and applies nothing after it', async () => {
    const { cluster, lines, db } = await startCluster('entry')
    await cluster.run(() => db.put('a', 'before'))
    await cluster.run(() => db.put('b', 'FLIP THIS'))
    await cluster.run(() => db.put('c', 'behind'))
    await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
    const others = [1, 2, 3].filter((id) => id !== 3)
    for (const id of [3, ...others]) cluster.crash(id)
    expect(flipBitInWal(cluster, 3, 'FLIP THIS')).toBe(1)
    cluster.restart(3)
    await cluster.runFor(5_000)
    const replica = cluster.node(3).store!.replica(DATA)!
    expect(replica.raft.role).toBe('follower')
    const before = replica.applied
    for (const id of others) cluster.restart(id)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp || replica.applied === before, 10_000)).toBe(true)
    expect(lines.filter((line) => line === 'entry repaired')).toHaveLength(1)
    expect(replica.stateEpoch).toBe(0)
    for (const id of others) cluster.crash(id)
    for (const id of others.slice(1)) cluster.restart(id)
    expect(await cluster.run(() => db.getMany(['a', 'b', 'c']))).toEqual(['before', 'FLIP THIS', 'behind'])
    expect(cluster.violations).toEqual([])
  })

  it('is also fetched for the child of a split that is recreated by replaying the split', async () => {
    const { cluster, lines, db } = await startCluster('entry of a child')
    await cluster.run(() => db.put('a', 'first'))
    await cluster.run(() => db.cluster.split('m'))
    await cluster.run(() => db.put('x', 'FLIP THIS'))
    await cluster.run(() => db.put('y', 'behind'))
    await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
    for (const id of [1, 2, 3]) cluster.crash(id)
    expect(flipBitInWal(cluster, 3, 'FLIP THIS')).toBe(1)
    for (const id of [1, 2, 3]) cluster.restart(id)
    expect(await cluster.run(() => db.getMany(['a', 'x', 'y']))).toEqual(['first', 'FLIP THIS', 'behind'])
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)).toBe(true)
    expect(lines.filter((line) => line === 'entry repaired')).toHaveLength(1)
    expect(cluster.violations).toEqual([])
  })
})

describe('a corrupt Raft log entry that was already applied', () => {
  it('is never replicated: a replica that lacks it receives a snapshot instead', async () => {
    const cluster = new SimCluster({ seed: 'in the state', limits: { stateSyncEveryBytes: 1 } })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(() => db.put('a', 'before'))
    const others = ['node 1', 'node 2', ...cluster.clientEndpoints]
    for (const endpoint of others) cluster.network.block('node 3', endpoint)
    for (const endpoint of others) cluster.network.block(endpoint, 'node 3')
    await cluster.run(() => db.put('b', 'FLIP THIS'))
    await cluster.run(() => db.put('c', 'behind'))
    await cluster.runFor(2_000)
    for (const id of [1, 2]) cluster.crash(id)
    for (const id of [1, 2]) expect(flipBitInWal(cluster, id, 'FLIP THIS')).toBe(1)
    for (const id of [1, 2]) cluster.restart(id)
    // A full disk prevents checkpoints, so the corrupt entry can't be truncated from the log.
    for (const id of [1, 2]) cluster.node(id).disk.isFull = true
    cluster.network.healAll()
    await cluster.runFor(3_000)
    for (const id of [1, 2]) cluster.node(id).disk.isFull = false
    await cluster.runFor(2_000)
    await cluster.run(() => db.put('d', 'after'))
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)).toBe(true)
    for (const id of [1, 2]) cluster.crash(id)
    cluster.restart(1)
    expect(await cluster.run(() => db.getMany(['b', 'c', 'd']))).toEqual(['FLIP THIS', 'behind', 'after'])
    expect(cluster.violations).toEqual([])
  })
})

describe('corruption in the state store', () => {
  it('invalidates the state of the affected replicas, which keep their ids and are restored by a snapshot', async () => {
    const { cluster, db } = await startCluster('state')
    await cluster.run(() => db.put('a', 'x'))
    await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)
    const leader = cluster.leaderOf(DATA)!
    const node = cluster.node(leader)
    const replica = node.store!.replica(DATA)!
    const { storage } = replica.storages[0]!
    node.store!.reportCorruption({ reason: 'injected by a test', storages: [storage], changeLogs: [], gaps: [] })
    expect(await cluster.runWhile(() => replica.hasState, 1_000)).toBe(true)
    expect(await cluster.runWhile(() => replica.isLeader, 1_000)).toBe(true)
    await cluster.run(() => db.put('b', 'y'))
    expect(await cluster.runWhile(() => !(replica.hasState && cluster.isCaughtUp), 20_000)).toBe(true)
    expect(replica.storages.map((each) => each.storage)).not.toContain(storage)
    expect(node.store!.replica(1 as RangeId)!.stateEpoch).toBe(0)
    cluster.crash(cluster.leaderOf(DATA)!)
    expect(await cluster.run(() => db.getMany(['a', 'b']))).toEqual(['x', 'y'])
    expect(cluster.violations).toEqual([])
  })

  it('never makes an acknowledged key seem absent to reads that wait for the disk', async () => {
    const cluster = new SimCluster({ seed: 'waiting', limits: { coldReadsInFlightMax: 1, latestCacheBytes: 0 } })
    await cluster.start()
    const written = await fill(cluster, 'k', 60, 10)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
    const [node] = cluster.nodes.filter(({ id }) => id !== cluster.leaderOf(DATA))
    const store = node!.store!
    const replica = store.replica(DATA)!
    const storages = replica.storages.map(({ storage }) => storage)
    const client = new Client()
    const weak = { kind: 'stale', maxStaleMs: 60_000 } as const
    const reads = Array.from({ length: 20 }, () => ({ ...get([...written.keys()], { timeoutMs: 20_000 }), weak }))
    // Each read has its own user. Otherwise it would wait for admission, and not for the disk.
    const sink = { replies: client.replies.bind(client), isAwaited: client.isAwaited.bind(client) }
    for (const read of reads) store.submit([read], { ...sink, client: { user: `${read.id}`, connection: '' } })
    await cluster.runFor(5)
    store.reportCorruption({ reason: 'injected by a test', storages, changeLogs: [], gaps: [] })
    expect(await cluster.runWhile(() => reads.some((read) => client.outcome(read) === 'nothing'), 30_000)).toBe(true)
    expect(await cluster.runWhile(() => cluster.orphanedData !== null, 10_000)).toBe(true)
    const answered = reads.filter((read) => client.outcome(read) === 'rows')
    for (const read of answered)
      expect(client.values(read).filter((value) => value !== null)).toHaveLength(written.size)
    // The answered reads include those that had to wait for the snapshot.
    expect(answered.length).toBeGreaterThan(1)
    expect(cluster.violations).toEqual([])
  })
})

describe('a full disk', () => {
  const setDiskFull = (cluster: SimCluster, ids: readonly number[], isFull: boolean): void => {
    for (const id of ids) cluster.node(id).disk.isFull = isFull
  }

  it('on the leader does not stop writes: another node takes over, and stays leader after space is freed', async () => {
    const { cluster, db } = await startCluster('full leader')
    await cluster.run(() => db.put('a', 'x'))
    const full = cluster.leaderOf(DATA)!
    setDiskFull(cluster, [full], true)
    for (let at = 0; at < 5; at++) await cluster.run(() => db.put(`f${at}`, 'x'))
    // The node notices the full disk at its next write to LevelDB, and then transfers leadership.
    expect(await cluster.runWhile(() => (cluster.leaderOf(DATA) ?? full) === full, 5_000)).toBe(true)
    const leader = cluster.leaderOf(DATA)!
    // The full node can still vote, because its WAL has space reserved. If it wins the election because only its log is
    // complete, it transfers leadership again.
    cluster.crash(leader)
    const hasNoNewLeader = () => [full, leader].includes(cluster.leaderOf(DATA) ?? leader)
    expect(await cluster.runWhile(hasNoNewLeader, 10_000)).toBe(true)
    cluster.restart(leader)
    for (let at = 0; at < 100; at++) await cluster.run(() => db.put(`g${at % 10}`, 'x'.repeat(1_000)))
    setDiskFull(cluster, [full], false)
    const last = cluster.leaderOf(DATA)
    await cluster.runFor(5_000)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
    expect(cluster.leaderOf(DATA)).toBe(last)
    expect(cluster.violations).toEqual([])
  })

  it('on all nodes rejects puts until space is freed, while reads and deletes continue', async () => {
    const { cluster, db } = await startCluster('full')
    await cluster.run(() => db.put('a', 'x'))
    setDiskFull(cluster, [1, 2, 3], true)
    let code = ''
    await cluster.run(async () => {
      for (let at = 0; code === '' && at < 2_000; at++) {
        await db.put(`f${at % 10}`, 'x'.repeat(1_000)).catch((error: unknown) => {
          code = error instanceof HoldfastError ? error.code : String(error)
        })
      }
    })
    expect(code).toBe('DISK_FULL')
    expect(await cluster.run(() => db.get('a'))).toBe('x')
    await cluster.run(() => db.delete('a'))
    expect(await cluster.run(() => db.get('a'))).toBeUndefined()
    setDiskFull(cluster, [1, 2, 3], false)
    await cluster.runFor(5_000)
    await cluster.run(() => db.put('a', 'z'))
    expect(await cluster.run(() => db.get('a'))).toBe('z')
    expect(cluster.violations).toEqual([])
  })
})
