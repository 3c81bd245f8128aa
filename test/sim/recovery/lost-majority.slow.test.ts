import { describe, expect, it } from 'vitest'
import { entity } from '../../../src/app/model/entity/definition.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { META_RANGE, type RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { sampleSeeds } from '../../support/cases.js'
import { expectValues, fill } from '../helpers.js'
import { Disaster } from './disaster.js'

const DATA = 2 as RangeId

const stop = (cluster: SimCluster, id: number) =>
  cluster.run(() => new Promise<void>((resolve) => cluster.node(id).store!.stop(resolve)))

/** Starts three nodes, and picks as the survivor one that leads neither the meta range nor the first data range. */
async function startCluster(seed: string, splitAt: readonly string[] = []) {
  const cluster = new SimCluster({ seed, splitAt: splitAt.map(encodeKey) })
  await cluster.start()
  const survivor = [1, 2, 3].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(META_RANGE))!
  const lost = [1, 2, 3].filter((id) => id !== survivor)
  const db = cluster.client()
  const loseMajority = async () => {
    for (const id of lost) cluster.crash(id)
    cluster.restart(survivor)
    await cluster.runFor(3_000)
  }
  const recover = (lostNodes = lost) => cluster.run(() => db.cluster.recover({ lost: lostNodes }))
  return { cluster, db, survivor, lost, loseMajority, recover }
}

describe('a recovery from a lost majority', () => {
  it.each(sampleSeeds([2, 1, 3]))('keeps its guarantees in a random disaster (seed %i)', (seed) =>
    new Disaster(seed).run(),
  )

  it('is rejected if it is not needed, if a node named as lost is reachable, or if another node is unreachable', async () => {
    const { cluster, db, survivor, lost, recover } = await startCluster('refused')
    const [first, second] = lost as [number, number]
    await expect(recover()).rejects.toThrow(`node ${first} is not lost: it answers`)
    await expect(recover([9])).rejects.toThrow('the cluster has no node 9')
    cluster.crash(first)
    await cluster.runFor(3_000)
    await expect(recover([first])).rejects.toThrow('there is nothing to recover')
    for (const endpoint of cluster.clientEndpoints) cluster.network.block(endpoint, cluster.node(second).endpoint)
    await expect(recover()).rejects.toThrow(
      `node ${second} is not lost: node ${survivor} has just received a message from it`,
    )
    cluster.crash(second)
    await cluster.runFor(3_000)
    await expect(recover([first])).rejects.toThrow(`node ${second} does not answer`)
    expect((await cluster.run(() => db.cluster.planRecovery())).spans).toHaveLength(2)
    expect(await cluster.run(() => db.cluster.recoveries())).toEqual([])
    cluster.restart(first)
    await expectValues(cluster, await fill(cluster, 'a', 1))
    expect(cluster.violations).toEqual([])
  })

  it('keeps an acknowledged write that the survivor does not know to be committed', async () => {
    const { cluster, survivor, lost, loseMajority, recover } = await startCluster('tail')
    cluster.crash(lost.find((id) => id !== cluster.leaderOf(DATA))!)
    const written = await fill(cluster, 'a', 3)
    await loseMajority()
    const { applied, raft } = cluster.node(survivor).store!.replica(DATA)!
    expect(applied).toBeLessThan(raft.lastIndex)
    await recover()
    await expectValues(cluster, written)
  })

  it('records which writes may be missing, invalidates watch cursors, and reuses no range id', async () => {
    const { cluster, db, survivor, lost, loseMajority, recover } = await startCluster('lagging')
    const kept = await cluster.run(() => db.put('kept', 1))
    await cluster.runFor(500)
    cluster.kill(survivor)
    const { range: missed } = await cluster.run(() => db.cluster.split('h'))
    const gone = await cluster.run(() => db.put('gone', 1))
    const watcher = db.watch({ prefix: 'g', from: 'now' })[Symbol.asyncIterator]()
    await cluster.run(() => watcher.next())
    await loseMajority()
    await recover()
    expect(await cluster.run(() => db.getMany(['kept', 'gone']))).toEqual([1, undefined])
    expect((await cluster.run(() => db.put('gone', 2))).version).toBeGreaterThan(gone.version)
    await expect(cluster.run(() => watcher.next())).rejects.toMatchObject({ code: 'COMPACTED' })
    const [report] = await cluster.run(() => db.cluster.recoveries())
    expect(report).toMatchObject({ lost, missing: [{ start: null }, { end: null }] })
    expect(report!.missing[1]!.after).toBeLessThanOrEqual(kept.version)
    // The meta range is updated on the next tick.
    await cluster.runFor(100)
    expect((await cluster.run(() => db.cluster.ranges()))[1]!.id).toBeGreaterThan(missed)
  })

  it('does not execute a write again whose reply was lost with the leader', async () => {
    const { cluster, db, survivor, loseMajority, recover } = await startCluster('retry')
    await cluster.run(() => db.increment('n', 1))
    await cluster.runFor(500)
    for (const { endpoint } of cluster.nodes) cluster.network.block(endpoint, cluster.clientEndpoints[0]!)
    const added = db.increment('n', 1, { timeout: 60_000 }).catch((error: unknown) => error)
    await cluster.runFor(200)
    const operator = cluster.client()
    await loseMajority()
    await cluster.run(() => operator.cluster.recover({ lost: [1, 2, 3].filter((id) => id !== survivor) }))
    cluster.network.healAll()
    expect(await cluster.run(() => added)).toMatchObject({ mayHaveBeenApplied: true })
    expect(await cluster.run(() => db.increment('n', 1))).toBe(3)
    await expect(recover()).rejects.toThrow('there is nothing to recover')
  })

  it('serves the intact keys of a corrupt survivor, and reports DATA_LOSS for the others', async () => {
    const { cluster, db, survivor, loseMajority, recover } = await startCluster('damaged')
    const written = await fill(cluster, 'key', 9)
    await cluster.runFor(500)
    await stop(cluster, survivor)
    cluster.crash(survivor)
    expect(cluster.node(survivor).disk.db.hide(cluster.random, (key) => Buffer.from(key).includes('key4'))).toBe(true)
    await loseMajority()
    expect((await recover()).spans[1]).toMatchObject({ after: 0, source: { isCorrupt: true } })
    expect(await cluster.run(() => db.get('key1'))).toBe(written.get('key1'))
    await expect(cluster.run(() => db.get('key4'))).rejects.toMatchObject({ code: 'DATA_LOSS' })
  })

  it('handles more ranges than fit into one inventory page or one request', async () => {
    const splitKeys = Array.from({ length: 66 }, (_, at) => `${100 + at}`.padEnd(400, '\x01'))
    const { loseMajority, recover } = await startCluster('many', splitKeys)
    await loseMajority()
    expect((await recover()).spans).toHaveLength(68)
  })

  it('uses the last copy of a range even if it was being removed', async () => {
    const cluster = new SimCluster({ seed: 'removal', nodes: 2, replicas: 1 })
    await cluster.start()
    const written = await fill(cluster, 'a', 3)
    const db = cluster.client()
    await cluster.run(() => db.cluster.decommission(1))
    const { raft } = cluster.node(1).store!.replica(DATA)!
    await cluster.runWhile(() => raft.configuration.outgoing.length === 0, 30_000)
    cluster.node(2).store!.replica(DATA)!.setDraining()
    await cluster.runFor(2_000)
    cluster.crash(2)
    await cluster.runFor(3_000)
    await cluster.run(() => db.cluster.recover({ lost: [2] }))
    await expectValues(cluster, written)
  })

  it.each([false, true])(
    'keeps a replication factor that was raised from one to three (settings lost too: %s)',
    async (areSettingsLost) => {
      const cluster = new SimCluster({ seed: 'grown', replicas: 1 })
      await cluster.start()
      const db = cluster.client()
      await cluster.run(() => db.cluster.configure({ replicas: 3, deadAfter: 7_000 }))
      await cluster.runFor(5_000)
      await stop(cluster, 1)
      for (const id of [1, 2, 3]) cluster.crash(id)
      if (areSettingsLost) cluster.node(1).loseState()
      cluster.restart(1)
      await cluster.runFor(3_000)
      await cluster.run(() => db.cluster.recover({ lost: [2, 3] }))
      const { settings } = await cluster.run(() => db.cluster.placement({ timeout: 20_000 }))
      expect(settings).toMatchObject({ replicas: 3, deadAfterMs: areSettingsLost ? 300_000 : 7_000 })
    },
  )

  it('re-replicates intact ranges even though corrupt ranges can never be sent', async () => {
    const { cluster, db, survivor, lost, loseMajority, recover } = await startCluster('unsendable', ['b', 'c'])
    for (const prefix of ['akey', 'bkey', 'ckey']) await fill(cluster, prefix, 9)
    await cluster.runFor(500)
    await stop(cluster, survivor)
    cluster.crash(survivor)
    for (const name of ['akey4', 'bkey4'])
      cluster.node(survivor).disk.db.hide(cluster.random, (key) => Buffer.from(key).includes(name))
    await loseMajority()
    await recover()
    await cluster.run(() => cluster.rejoin(lost[0]!))
    await cluster.runFor(40_000)
    const { ranges } = await cluster.run(() => db.cluster.status())
    expect(ranges.map(({ states }) => states.filter(({ hasState }) => hasState).length)).toEqual([2, 1, 1, 2])
  })

  it('also declares a node lost that was decommissioned while it was down', async () => {
    const cluster = new SimCluster({ seed: 'left', nodes: 4, replicas: 3 })
    await cluster.start()
    const db = cluster.client()
    await cluster.runFor(2_000)
    cluster.crash(3)
    await cluster.run(() => db.cluster.decommission(3, { timeout: 20_000 }))
    await cluster.runFor(8_000)
    for (const id of [2, 4]) cluster.crash(id)
    await cluster.runFor(3_000)
    await cluster.run(() => db.cluster.recover({ lost: [2, 4] }))
    expect(await cluster.run(() => db.cluster.recoveries())).toMatchObject([{ lost: [2, 4, 3] }])
  })

  it('records the additional loss if the survivor loses its state during the recovery', async () => {
    const { cluster, db, survivor, lost, loseMajority } = await startCluster('worse')
    const { version } = await cluster.run(() => db.put('old', 1))
    await cluster.runFor(500)
    await stop(cluster, survivor)
    cluster.crash(survivor)
    await loseMajority()
    const recovered = db.cluster.recover({ lost })
    await cluster.runWhile(() => cluster.node(survivor).recoveries.length === 0, 30_000)
    cluster.crash(survivor)
    cluster.node(survivor).loseState()
    cluster.restart(survivor)
    expect((await cluster.run(() => recovered)).spans[1]!.after).toBeLessThan(version)
    expect(await cluster.run(() => db.get('old'))).toBeUndefined()
    const reports = await cluster.run(() => db.cluster.recoveries())
    expect(reports.at(-1)!.missing[1]!.after).toBeLessThan(version)
  })

  it('stops lost nodes that had only been paused', async () => {
    const { cluster, lost, recover } = await startCluster('paused')
    const reasons: string[] = []
    cluster.onRejected = (_, reason) => reasons.push(reason)
    for (const id of lost) cluster.pause(id)
    await cluster.runFor(3_000)
    await recover()
    for (const id of lost) cluster.resume(id)
    await cluster.runFor(1_000)
    expect(reasons).toEqual(lost.map(() => expect.stringContaining('was declared lost')))
  })

  it('needs no list of lost nodes if they have already rejoined with empty disks', async () => {
    const { cluster, lost, recover } = await startCluster('rejoined')
    const written = await fill(cluster, 'a', 3)
    await cluster.runFor(500)
    for (const id of lost) cluster.wipe(id)
    for (const id of lost) cluster.restart(id)
    await cluster.runFor(3_000)
    await recover([])
    await expectValues(cluster, written)
  })

  it('makes a host that is ahead of the store reload its entities before their next commit', async () => {
    const Counter = entity(
      'counter',
      { shards: 1, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
      {
        commands: {
          add(ctx) {
            ctx.emit('added')
            return ctx.state.count
          },
        },
      },
    )
    const { cluster, survivor, loseMajority, recover } = await startCluster('host')
    const host = await cluster.run(() => new SimHosts(cluster).add('host', { name: 'test', modules: [Counter] }))
    const add = () => cluster.run(() => host.entity(Counter, 'a').add())
    await add()
    await cluster.runFor(500)
    cluster.kill(survivor)
    expect([await add(), await add()]).toEqual([2, 3])
    await loseMajority()
    await recover()
    expect(await add()).toBe(2)
    expect(cluster.violations).toEqual([])
  })
})
