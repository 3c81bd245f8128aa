import { expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimNode } from '../../../src/testing/simulator/node.js'
import { Client, split } from '../../store/replicas/requests.js'
import { expectValues, fill } from '../helpers.js'

const DATA = 2 as RangeId

it.each(Array.from({ length: 20 }, (_, at) => at + 1))(
  'a child range created while a snapshot of its parent arrives survives a power cut (seed %i)',
  async (seed) => {
    const cluster = new SimCluster({
      seed: `young ${seed}`,
      limits: { logRetainedForFollowersBytes: 16 * 1024, stateSyncEveryBytes: 32 * 1024 },
      syncMsMax: 2,
    })
    await cluster.start()
    const db = cluster.client()
    const fillSome = (count: number) =>
      cluster.run(async () => {
        for (let at = 0; at < count; at++) await db.put(`a${at % 10}`, `${at}/${'x'.repeat(500)}`)
      })
    const rangesOf = (id: number) => [...cluster.node(id).store!.replicas].map(({ range }) => range)
    await fillSome(10)
    const leader = cluster.leaderOf(DATA)!
    const follower = cluster.nodes.find(({ id }) => id !== leader)!
    const replica = follower.store!.replica(DATA)!
    // The follower appends and acknowledges the split, but learns that it is committed only from the snapshot offer.
    const before = replica.raft.lastIndex
    cluster.node(leader).store!.submit([split('k')], new Client())
    expect(await cluster.runWhile(() => replica.raft.lastIndex === before, 5_000)).toBe(true)
    const others = cluster.nodes.filter((node) => node !== follower)
    for (const { endpoint } of others) cluster.network.block(endpoint, follower.endpoint)
    expect(await cluster.runWhile(() => rangesOf(leader).length < 3, 5_000)).toBe(true)
    const child = rangesOf(leader).at(-1)!
    await fillSome(120)
    await cluster.runFor(1_000)
    cluster.network.healAll()
    expect(await cluster.runWhile(() => replica.stateEpoch === 0, 10_000)).toBe(true)
    const childReplicaId = follower.store!.replica(child)?.id
    // Vary the delay, so that the power fails either before or after the switch to the snapshot is durable.
    await cluster.runFor(seed % 8)
    cluster.crash(follower.id)
    cluster.restart(follower.id)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    if (childReplicaId !== undefined) expect(follower.store!.replica(child)!.id).toBe(childReplicaId)
    expect(cluster.violations).toEqual([])
  },
)

it.each(['its state', 'its disk'])(
  'a new child range recovers when one node loses its state and another loses %s',
  async (lost) => {
    const cluster = new SimCluster({ syncMsMax: 2, seed: `lost ${lost}`, limits: { stateSyncEveryBytes: 1 << 20 } })
    await cluster.start()
    const written = await fill(cluster, 'a', 150, 100)
    for (const [key, value] of await fill(cluster, 't', 150, 100)) written.set(key, value)
    const child = (await cluster.run(() => cluster.client().cluster.split('m'))).range
    for (const [key, value] of await fill(cluster, 'u', 5, 100)) written.set(key, value)
    // Too little has been written to trigger a state sync by size, so the split itself must cause one.
    await cluster.runFor(30_000)
    const [one, other] = cluster.nodes.filter(({ id }) => id !== cluster.leaderOf(child)) as [SimNode, SimNode]
    for (const { id } of [one, other]) cluster.crash(id)
    one.loseState()
    if (lost === 'its state') other.loseState()
    else cluster.wipe(other.id)
    for (const { id } of [one, other]) cluster.restart(id)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 60_000)).toBe(true)
    await expectValues(cluster, written)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  },
)
