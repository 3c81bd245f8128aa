import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../src/common/base/ids.js'
import type { Holdfast } from '../../src/client/types.js'
import { SimCluster, type SimClusterOptions } from '../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../src/testing/simulator/world/random.js'
import { rangeOfChangeLogKey, storageOf, versionOf } from '../../src/store/storage/state/keys.js'
import type { DbRow, CorruptionRepair } from '../../src/store/storage/types.js'

const DATA = 2 as RangeId
const NAMES = Array.from({ length: 20 }, (_, at) => `key ${String(at).padStart(2, '0')}`)

async function filled(seed: string, limits: SimClusterOptions['limits'] = {}, syncMsMax = 1) {
  const lines: string[] = []
  const cluster = new SimCluster({
    seed,
    syncMsMax,
    limits: { stateSyncEveryBytes: 1, ...limits },
    logger: { log: (_, message) => lines.push(message) },
  })
  await cluster.start()
  const db = cluster.client()
  for (const name of NAMES) await cluster.run(() => db.put(name, `of ${name}`))
  expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
  return { cluster, db, lines }
}

/** Removes the newest record of this key from a node's disk. */
function lose(cluster: SimCluster, id: number, name: string): void {
  const one = { pick: (keys: readonly string[]) => keys.find((key) => key.includes(name)) } as unknown as SeededRandom
  expect(cluster.node(id).disk.db.hide(one)).toBe(true)
}

/** Damages one record on a node's disk, beyond a single bit. Reading it shows that. */
function damage(cluster: SimCluster, id: number, pick: (puts: readonly DbRow[]) => DbRow | undefined): void {
  const one = { pick, below: () => 0, chance: () => false } as unknown as SeededRandom
  expect(cluster.node(id).disk.db.corrupt(one)).toBe(true)
}

function whileDown(cluster: SimCluster, ids: readonly number[], harm: (id: number) => void): void {
  for (const id of ids) cluster.crash(id)
  for (const id of ids) harm(id)
  for (const id of ids) cluster.restart(id)
}

async function expectAll(cluster: SimCluster, db: Holdfast): Promise<void> {
  for (const name of NAMES) expect(await cluster.run(() => db.get(name, { timeout: 20_000 }))).toBe(`of ${name}`)
  expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 20_000)).toBe(true)
  expect(cluster.violations).toEqual([])
}

describe('records that a damaged state lacks are fetched from other replicas, without a snapshot', () => {
  it('if all three replicas lack some, at different places: every key can be read again', async () => {
    const { cluster, db, lines } = await filled('all')
    whileDown(cluster, [1, 2, 3], (id) => lose(cluster, id, NAMES[id * 5]!))
    await expectAll(cluster, db)
    expect(lines.filter((line) => line === 'state repaired')).toHaveLength(3)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if all three have damaged journals: outcomes of requests are known again', async () => {
    const { cluster, db, lines } = await filled('journals')
    const isOutcome = ({ key }: DbRow) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA
    whileDown(cluster, [1, 2, 3], (id) => damage(cluster, id, (puts) => puts.filter(isOutcome)[id * 4]))
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if each lacks many, and the others have only some of them', async () => {
    const { cluster, db, lines } = await filled('many')
    // All records of a key between two others count as missing.
    const lost = [
      [0, 1, 2, 3, 4, 11, 15],
      [1, 7, 8, 9, 10, 11, 18],
      [4, 8, 14, 15, 16, 17, 18],
    ]
    whileDown(cluster, [1, 2, 3], (id) => {
      for (const at of lost[id - 1]!) lose(cluster, id, NAMES[at]!)
    })
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if two of three lack the same one', async () => {
    const { cluster, db, lines } = await filled('same')
    whileDown(cluster, [1, 2, 3], (id) => id !== 2 && lose(cluster, id, NAMES[7]!))
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if the leader finds damage under load', async () => {
    const { cluster, db, lines } = await filled('load', { latestCacheBytes: 0 })
    const leader = cluster.leaderOf(DATA)!
    let isOver = false
    const load = cluster.run(async () => {
      for (let at = 0; !isOver; at++) await db.put(`load ${at % 5}`, at, { timeout: 20_000 })
    })
    damage(cluster, leader, (puts) => puts.find(({ key }) => Buffer.from(key).includes(NAMES[7]!)))
    expect(await cluster.run(() => db.get(NAMES[7]!, { timeout: 20_000 }))).toBe(`of ${NAMES[7]}`)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    isOver = true
    await load
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if more damage is found directly before the state is used again', async () => {
    const { cluster, db, lines } = await filled('more', { changeLogPageBytes: 1 })
    const disk = cluster.node(3).disk.db
    const healed = disk.markRepaired.bind(disk)
    disk.markRepaired = (what: CorruptionRepair) => {
      healed(what)
      if (!('filled' in what)) return
      disk.markRepaired = healed
      lose(cluster, 3, NAMES[12]!)
      disk.findCorruptTable({ gte: Uint8Array.of(), lt: Uint8Array.of(0xff) }, () => disk.onCorruptTable())
    }
    whileDown(cluster, [3], () => lose(cluster, 3, NAMES[7]!))
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    expect(disk.gaps).toEqual([])
    expect(disk.keys().some((key) => Buffer.from(key).includes(NAMES[12]!))).toBe(true)
    await expectAll(cluster, db)
  })

  it('if one that sends them dies: the others send the rest', async () => {
    const { cluster, db, lines } = await filled('dies', { snapshotChunkBytes: 1 })
    for (let at = 0; at < 10; at++) await cluster.run(() => db.put(NAMES[8]!, `of ${NAMES[8]}`))
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
    whileDown(cluster, [3], () => lose(cluster, 3, NAMES[7]!))
    const isBack = () =>
      cluster
        .node(3)
        .disk.db.keys()
        .some((key) => Buffer.from(key).includes(NAMES[7]!))
    expect(await cluster.runWhile(() => !isBack(), 10_000)).toBe(true)
    expect(lines).not.toContain('state repaired')
    cluster.crash(1)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    cluster.restart(1)
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if it takes the others long to read them, as many newer ones are in between', async () => {
    const { cluster, db, lines } = await filled('slow', { stateReadRowsMax: 1 }, 20)
    cluster.crash(3)
    const between = Array.from({ length: 100 }, (_, at) => `${NAMES[7]}/${at}`)
    await cluster.run(() => Promise.all(between.map((key) => db.put(key, '', { timeout: 20_000 }))))
    lose(cluster, 3, NAMES[7]!)
    cluster.restart(3)
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    await expectAll(cluster, db)
    expect(lines).not.toContain('snapshot installed')
  })

  it('if one of the others has not applied them yet: it is not asked to tell what is there', async () => {
    const { cluster, db, lines } = await filled('behind')
    const others = ['node 2', 'node 3', ...cluster.clientEndpoints]
    for (const place of others) cluster.network.block('node 1', place)
    for (const place of others) cluster.network.block(place, 'node 1')
    const key = NAMES[7]!
    await cluster.run(() => db.put(key, 'replaced', { timeout: 20_000 }))
    await cluster.run(() => db.put(key, `of ${key}`))
    await cluster.runFor(1_000)
    const versions = (id: number) =>
      cluster
        .node(id)
        .disk.db.keys()
        .filter((each) => Buffer.from(each).includes(key))
    whileDown(cluster, [1, 2, 3], (id) => id === 3 && lose(cluster, id, key))
    cluster.network.healAll()
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    await expectAll(cluster, db)
    expect(versions(3).map(versionOf)).toEqual(versions(2).map(versionOf))
    expect(versions(3)).toHaveLength(3)
    expect(lines).not.toContain('snapshot installed')
  })

  it('and may be behind a replica whose log writes them again: others can still get all outcomes from it', async () => {
    const { cluster, db, lines } = await filled('replayed', {
      stateSyncEveryBytes: 1 << 20,
      replayCommandsTarget: 1_000,
    })
    // The gap goes on up to the first record of the meta range, so it remains until that is repaired too.
    const loseLast = (id: number): void => {
      const { db } = cluster.node(id).disk
      const last = db.keys().findLast((key) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA)
      const one = { pick: (keys: readonly string[]) => keys[0] } as unknown as SeededRandom
      expect(db.hide(one, (key) => Buffer.from(key).equals(last!))).toBe(true)
    }
    whileDown(cluster, [1, 2, 3], (id) => id !== 3 && loseLast(id))
    await expectAll(cluster, db)
    cluster.crash(3)
    cluster.wipe(3)
    await cluster.run(() => cluster.rejoin(3))
    await expectAll(cluster, db)
    expect(lines).toContain('snapshot installed')
  })

  it('if the only other replica lacks the last entries, and the third is gone: that one gets them first', async () => {
    const { cluster, db, lines } = await filled('alone')
    const leader = cluster.leaderOf(DATA)!
    const [other, gone] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
    cluster.network.block(`node ${leader}`, `node ${other}`)
    await cluster.run(() => db.put('last', 'of last', { timeout: 20_000 }))
    await cluster.runFor(200)
    cluster.crash(gone)
    whileDown(cluster, [leader], () => lose(cluster, leader, NAMES[7]!))
    cluster.network.healAll()
    expect(await cluster.runWhile(() => !lines.includes('state repaired'), 10_000)).toBe(true)
    expect(await cluster.run(() => db.get('last'))).toBe('of last')
    cluster.restart(gone)
    await expectAll(cluster, db)
  })
  it('and a snapshot of the range that it was split from does not count for outcomes that only this one still needs', async () => {
    const limits = { sessionRetentionMs: 3_000, historyRetentionMs: 3_000, repairIdleMs: 500 }
    const { cluster, db } = await filled('split', limits)
    for (const name of NAMES) await cluster.run(() => cluster.client().put(name, `of ${name}`))
    const child = (await cluster.run(() => db.cluster.split(NAMES[10]!))).range as RangeId
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 5_000)).toBe(true)
    const replica = (id: number, range: RangeId) => cluster.node(id).store?.replica(range)
    replica(cluster.leaderOf(DATA)!, DATA)!.raft.transferLeadership(replica(1, DATA)!.id)
    replica(cluster.leaderOf(child)!, child)!.raft.transferLeadership(replica(2, child)!.id)
    await cluster.runFor(500)
    expect([cluster.leaderOf(DATA), cluster.leaderOf(child)]).toEqual([1, 2])
    const isOutcome = ({ key }: DbRow) => storageOf(key) === 0 && rangeOfChangeLogKey(key) === DATA
    cluster.crash(3)
    damage(cluster, 3, (puts) => puts.filter(isOutcome).at(-10))
    // Meanwhile the others forget these outcomes.
    for (let at = 0; at < 60; at++) {
      await cluster.run(() => db.put(NAMES[at % 20]!, `of ${NAMES[at % 20]}`))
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
    await expectAll(cluster, db)
  })
  it('but not from a replica that was just repaired itself and lacks an older version: others had collected that', async () => {
    const limits = { stateSyncEveryBytes: 1, historyRetentionMs: 2_000, readPinMs: 100, changeLogPageBytes: 1 }
    const cluster = new SimCluster({ seed: 1, nodes: 5, limits })
    await cluster.start()
    const db = cluster.client()
    const add = (key: string) => cluster.run(() => db.increment(key, 1, { timeout: 20_000 }))
    const write = async (ms: number) => {
      for (const untilMs = cluster.nowMs + ms; cluster.nowMs < untilMs; await cluster.runFor(10)) await add('other')
    }
    const versions = (id: number) =>
      cluster
        .node(id)
        .disk.db.keys()
        .filter((key) => Buffer.from(key).includes('visits'))
    await add('visits')
    await write(1_000)
    cluster.crash(3)
    await add('visits')
    await write(1_500)
    cluster.crash(2)
    while ([1, 4, 5].some((id) => versions(id).length > 1)) await write(100)
    for (const id of [2, 3]) lose(cluster, id, 'visits')
    for (const id of [2, 3]) cluster.restart(id)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    expect(cluster.violations).toEqual([])
    expect(versions(3).map(versionOf)).toEqual(versions(1).map(versionOf))
  })
})
