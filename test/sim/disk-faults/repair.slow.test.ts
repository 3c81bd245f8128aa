import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/types.js'
import type { RangeId } from '../../../src/common/base/ids.js'
import { rangeOfChangeLogKey, storageOf, versionOf } from '../../../src/store/storage/state/keys.js'
import type { CorruptionRepair, DbRow } from '../../../src/store/storage/types.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const DATA = 2 as RangeId
const KEYS = Array.from({ length: 20 }, (_, at) => `key ${String(at).padStart(2, '0')}`)

async function startWithData(seed: string, limits: SimClusterOptions['limits'] = {}, syncMsMax = 1) {
  const lines: string[] = []
  const cluster = new SimCluster({
    seed,
    syncMsMax,
    limits: { stateSyncEveryBytes: 1, ...limits },
    logger: { log: (_, message) => lines.push(message) },
  })
  await cluster.start()
  const db = cluster.client()
  for (const name of KEYS) await cluster.run(() => db.put(name, `of ${name}`))
  expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
  return { cluster, db, lines }
}

/** Removes the newest record of this key from a node's disk. */
function loseRecord(cluster: SimCluster, id: number, name: string): void {
  const fixedChoice = {
    pick: (keys: readonly string[]) => keys.find((key) => key.includes(name)),
  } as unknown as SeededRandom
  expect(cluster.node(id).disk.db.hide(fixedChoice)).toBe(true)
}

/** Corrupts one record on a node's disk in more than one bit, so that a read detects it but can't correct it. */
function corruptRecord(cluster: SimCluster, id: number, pick: (puts: readonly DbRow[]) => DbRow | undefined): void {
  const fixedChoice = { pick, below: () => 0, chance: () => false } as unknown as SeededRandom
  expect(cluster.node(id).disk.db.corrupt(fixedChoice)).toBe(true)
}

function whileDown(cluster: SimCluster, ids: readonly number[], injectFault: (id: number) => void): void {
  for (const id of ids) cluster.crash(id)
  for (const id of ids) injectFault(id)
  for (const id of ids) cluster.restart(id)
}

async function expectRepaired(cluster: SimCluster, db: Holdfast): Promise<void> {
  for (const name of KEYS) expect(await cluster.run(() => db.get(name, { timeout: 20_000 }))).toBe(`of ${name}`)
  expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 20_000)).toBe(true)
  expect(cluster.violations).toEqual([])
}

describe('repair of a corrupt state from other replicas', () => {
  it('needs no snapshot if all three replicas have lost different records', async () => {
    const { cluster, db, lines } = await startWithData('all')
    whileDown(cluster, [1, 2, 3], (id) => loseRecord(cluster, id, KEYS[id * 5]!))
    await expectRepaired(cluster, db)
    expect(lines.filter((line) => line === 'state repaired')).toHaveLength(3)
    expect(lines).not.toContain('snapshot installed')
  })

  it('has finished once the simulator calls the cluster recovered', async () => {
    const { cluster } = await startWithData('recovered')
    corruptRecord(cluster, 3, (puts) => puts.find(({ key }) => Buffer.from(key).includes(KEYS[7]!)))
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null, 20_000)).toBe(true)
    await cluster.checkStored()
    expect(cluster.violations).toEqual([])
  })

  it('needs no snapshot if all three replicas have corrupt change logs', async () => {
    const { cluster, db, lines } = await startWithData('journals')
    const isOutcome = ({ key }: DbRow) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA
    whileDown(cluster, [1, 2, 3], (id) => corruptRecord(cluster, id, (puts) => puts.filter(isOutcome)[id * 4]))
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('needs no snapshot if each replica has lost many records, and no single peer has them all', async () => {
    const { cluster, db, lines } = await startWithData('many')
    // Everything between the two intact neighbours of a lost record counts as missing.
    const lost = [
      [0, 1, 2, 3, 4, 11, 15],
      [1, 7, 8, 9, 10, 11, 18],
      [4, 8, 14, 15, 16, 17, 18],
    ]
    whileDown(cluster, [1, 2, 3], (id) => {
      for (const at of lost[id - 1]!) loseRecord(cluster, id, KEYS[at]!)
    })
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('needs no snapshot if two of three replicas have lost the same record', async () => {
    const { cluster, db, lines } = await startWithData('same')
    whileDown(cluster, [1, 2, 3], (id) => id !== 2 && loseRecord(cluster, id, KEYS[7]!))
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('needs no snapshot if the leader finds corruption under load', async () => {
    const { cluster, db, lines } = await startWithData('load', { latestCacheBytes: 0 })
    const leader = cluster.leaderOf(DATA)!
    let isStopped = false
    const load = cluster.run(async () => {
      for (let at = 0; !isStopped; at++) await db.put(`load ${at % 5}`, at, { timeout: 20_000 })
    })
    corruptRecord(cluster, leader, (puts) => puts.find(({ key }) => Buffer.from(key).includes(KEYS[7]!)))
    expect(await cluster.run(() => db.get(KEYS[7]!, { timeout: 20_000 }))).toBe(`of ${KEYS[7]}`)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    isStopped = true
    await load
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('continues if more corruption is found just before it finishes', async () => {
    const { cluster, db, lines } = await startWithData('more', { changeLogPageBytes: 1 })
    const disk = cluster.node(3).disk.db
    const markRepaired = disk.markRepaired.bind(disk)
    disk.markRepaired = (repair: CorruptionRepair) => {
      markRepaired(repair)
      if (!('filled' in repair)) return
      disk.markRepaired = markRepaired
      loseRecord(cluster, 3, KEYS[12]!)
      disk.findCorruptTable({ gte: Uint8Array.of(), lt: Uint8Array.of(0xff) }, () => disk.onCorruptTable())
    }
    whileDown(cluster, [3], () => loseRecord(cluster, 3, KEYS[7]!))
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    expect(disk.gaps).toEqual([])
    expect(disk.keys().some((key) => Buffer.from(key).includes(KEYS[12]!))).toBe(true)
    await expectRepaired(cluster, db)
  })

  it('fetches the remaining records from another peer if a sender crashes', async () => {
    const { cluster, db, lines } = await startWithData('dies', { snapshotChunkBytes: 1 })
    for (let at = 0; at < 10; at++) await cluster.run(() => db.put(KEYS[8]!, `of ${KEYS[8]}`))
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
    whileDown(cluster, [3], () => loseRecord(cluster, 3, KEYS[7]!))
    const isRestored = () =>
      cluster
        .node(3)
        .disk.db.keys()
        .some((key) => Buffer.from(key).includes(KEYS[7]!))
    expect(await cluster.runWhile(() => !isRestored(), 10_000)).toBe(true)
    expect(lines).not.toContain('state repaired')
    cluster.crash(1)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    cluster.restart(1)
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('waits for peers that are slow because they must skip many newer records', async () => {
    const { cluster, db, lines } = await startWithData('slow', { stateReadRowsMax: 1 }, 20)
    cluster.crash(3)
    const between = Array.from({ length: 100 }, (_, at) => `${KEYS[7]}/${at}`)
    await cluster.run(() => Promise.all(between.map((key) => db.put(key, '', { timeout: 20_000 }))))
    loseRecord(cluster, 3, KEYS[7]!)
    cluster.restart(3)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    await expectRepaired(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('does not rely on a peer that has not applied the lost records yet', async () => {
    const { cluster, db, lines } = await startWithData('behind')
    const others = ['node 2', 'node 3', ...cluster.clientEndpoints]
    for (const endpoint of others) cluster.network.block('node 1', endpoint)
    for (const endpoint of others) cluster.network.block(endpoint, 'node 1')
    const key = KEYS[7]!
    await cluster.run(() => db.put(key, 'replaced', { timeout: 20_000 }))
    await cluster.run(() => db.put(key, `of ${key}`))
    await cluster.runFor(1_000)
    const versions = (id: number) =>
      cluster
        .node(id)
        .disk.db.keys()
        .filter((each) => Buffer.from(each).includes(key))
    whileDown(cluster, [1, 2, 3], (id) => id === 3 && loseRecord(cluster, id, key))
    cluster.network.healAll()
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    await expectRepaired(cluster, db)
    expect(versions(3).map(versionOf)).toEqual(versions(2).map(versionOf))
    expect(versions(3)).toHaveLength(3)
    expect(lines).not.toContain('snapshot installed')
  })

  it('leaves a change log that can be sent in a snapshot, even if replay rewrites the lost records', async () => {
    const { cluster, db, lines } = await startWithData('replayed', {
      stateSyncEveryBytes: 1 << 20,
      replayCommandsTarget: 1_000,
    })
    // The gap extends to the first record of the meta range, so it remains until that range is repaired too.
    const loseLast = (id: number): void => {
      const { db } = cluster.node(id).disk
      const last = db.keys().findLast((key) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA)
      const fixedChoice = { pick: (keys: readonly string[]) => keys[0] } as unknown as SeededRandom
      expect(db.hide(fixedChoice, (key) => Buffer.from(key).equals(last!))).toBe(true)
    }
    whileDown(cluster, [1, 2, 3], (id) => id !== 3 && loseLast(id))
    await expectRepaired(cluster, db)
    cluster.crash(3)
    cluster.wipe(3)
    await cluster.run(() => cluster.rejoin(3))
    await expectRepaired(cluster, db)
    expect(lines).toContain('snapshot installed')
  })

  it('first lets the only live peer catch up if that peer lacks the last entries', async () => {
    const { cluster, db, lines } = await startWithData('alone')
    const leader = cluster.leaderOf(DATA)!
    const [other, gone] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
    cluster.network.block(`node ${leader}`, `node ${other}`)
    await cluster.run(() => db.put('last', 'of last', { timeout: 20_000 }))
    await cluster.runFor(200)
    cluster.crash(gone)
    whileDown(cluster, [leader], () => loseRecord(cluster, leader, KEYS[7]!))
    cluster.network.healAll()
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    expect(await cluster.run(() => db.get('last'))).toBe('of last')
    cluster.restart(gone)
    await expectRepaired(cluster, db)
  })
  it('does not treat a child range as repaired by a snapshot of its parent, which lacks outcomes that the child needs', async () => {
    const limits = { sessionRetentionMs: 3_000, historyRetentionMs: 3_000, repairIdleMs: 500 }
    const { cluster, db } = await startWithData('split', limits)
    for (const name of KEYS) await cluster.run(() => cluster.client().put(name, `of ${name}`))
    const child = (await cluster.run(() => db.cluster.split(KEYS[10]!))).range as RangeId
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 5_000)).toBe(true)
    const replica = (id: number, range: RangeId) => cluster.node(id).store?.replica(range)
    replica(cluster.leaderOf(DATA)!, DATA)!.raft.transferLeadership(replica(1, DATA)!.id)
    replica(cluster.leaderOf(child)!, child)!.raft.transferLeadership(replica(2, child)!.id)
    await cluster.runFor(500)
    expect([cluster.leaderOf(DATA), cluster.leaderOf(child)]).toEqual([1, 2])
    const isOutcome = ({ key }: DbRow) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA
    cluster.crash(3)
    corruptRecord(cluster, 3, (puts) => puts.filter(isOutcome).at(-10))
    // Meanwhile, these outcomes expire on the other replicas.
    for (let at = 0; at < 60; at++) {
      await cluster.run(() => db.put(KEYS[at % 20]!, `of ${KEYS[at % 20]}`))
      await cluster.runFor(100)
    }
    cluster.network.block('node 2', 'node 3')
    cluster.restart(3)
    expect(await cluster.runWhile(() => !replica(3, DATA)?.hasState, 10_000)).toBe(true)
    await cluster.runFor(50)
    expect(replica(3, child)!.hasState).toBe(false)
    cluster.crash(3)
    cluster.network.healAll()
    cluster.restart(3)
    await expectRepaired(cluster, db)
  })
  it('does not rely on a just-repaired peer that lacks an old version which the others had garbage-collected', async () => {
    const limits = { stateSyncEveryBytes: 1, historyRetentionMs: 2_000, readPinMs: 100, changeLogPageBytes: 1 }
    const cluster = new SimCluster({ seed: 1, nodes: 5, limits })
    await cluster.start()
    const db = cluster.client()
    const increment = (key: string) => cluster.run(() => db.increment(key, 1, { timeout: 20_000 }))
    const write = async (ms: number) => {
      for (const untilMs = cluster.nowMs + ms; cluster.nowMs < untilMs; await cluster.runFor(10))
        await increment('other')
    }
    const versions = (id: number) =>
      cluster
        .node(id)
        .disk.db.keys()
        .filter((key) => Buffer.from(key).includes('visits'))
    await increment('visits')
    await write(1_000)
    cluster.crash(3)
    await increment('visits')
    await write(1_500)
    cluster.crash(2)
    while ([1, 4, 5].some((id) => versions(id).length > 1)) await write(100)
    for (const id of [2, 3]) loseRecord(cluster, id, 'visits')
    for (const id of [2, 3]) cluster.restart(id)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    expect(cluster.violations).toEqual([])
    expect(versions(3).map(versionOf)).toEqual(versions(1).map(versionOf))
  })
})
