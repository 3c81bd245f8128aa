import { expect, it, onTestFinished, vi } from 'vitest'
import { META_RANGE, type RangeId } from '../../../src/common/base/ids.js'
import { Neighbours } from '../../../src/store/replicas/node/quiescence/neighbours.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { idleTraffic, startNodes, upTo } from './fleets.js'

const NODES = 12
const RANGES = upTo(NODES + 1).map((at) => META_RANGE + at)

/** Makes nodes send heartbeats to all their peers, as if their configurations were outdated. */
function forceFullMesh(nodes: number): void {
  const { rebuild } = Neighbours.prototype
  const forced = new Set<Neighbours>()
  const spy = vi.spyOn(Neighbours.prototype, 'rebuild').mockImplementation(function (this: Neighbours, replicas) {
    if (forced.size < nodes) forced.add(this)
    if (!forced.has(this)) rebuild.call(this, replicas)
  })
  onTestFinished(() => spy.mockRestore())
}

/** Returns the senders and receivers of heartbeats, as `FROM>TO`. */
async function heartbeatLinks(cluster: SimCluster): Promise<Set<string>> {
  const links = new Set<string>()
  cluster.network.onSend = (from, to, payload) => {
    if (payload.kind === 'peer' && payload.frame.messages.some(({ type }) => type === 'nodeHeartbeat'))
      links.add(`${from}>${to}`)
  }
  await cluster.runFor(300)
  cluster.network.onSend = null
  return links
}

function neededLinks(cluster: SimCluster): Set<string> {
  const links = new Set<string>()
  for (const range of RANGES) {
    const { replicas } = cluster.node(cluster.leaderOf(range)!).store!.replica(range as RangeId)!.descriptor
    for (const a of replicas)
      for (const b of replicas)
        if (a !== b && (a.role === 'voter' || b.role === 'voter')) links.add(`node ${a.node}>node ${b.node}`)
  }
  return links
}

it('an idle node sends about as many messages of each type among 28 nodes as among 14', async () => {
  const perNode = async (nodes: number) => {
    const { byType } = await idleTraffic((await startNodes(nodes, 1)).cluster)
    return new Map(Object.entries(byType).map(([type, count]) => [type, count / nodes]))
  }
  const [few, many] = [await perNode(14), await perNode(28)]
  const growing = [...many].filter(([type, count]) => count > 1.5 * (few.get(type) ?? 0))
  expect(growing.map(([type]) => type)).toEqual(['keepalive'])
})

it('heartbeats follow the ranges when a node is decommissioned', async () => {
  const { cluster, db } = await startNodes(NODES, 1)
  const before = neededLinks(cluster)
  expect(await heartbeatLinks(cluster)).toEqual(before)
  await cluster.run(() => db.cluster.configure({ paused: false }))
  await cluster.run(() => db.cluster.decommission(1))
  await cluster.runFor(30_000)
  expect(neededLinks(cluster)).not.toEqual(before)
  expect(await heartbeatLinks(cluster)).toEqual(neededLinks(cluster))
})

it('nodes that send heartbeats to all peers get heartbeats from all of them', async () => {
  forceFullMesh(NODES / 2)
  const { cluster } = await startNodes(NODES, 1)
  const links = await heartbeatLinks(cluster)
  expect(links.size).toBeGreaterThan(neededLinks(cluster).size)
  expect(new Set([...links].map((link) => link.split('>').reverse().join('>')))).toEqual(links)
})

it.each(['switchOff', 'kill'] as const)('ranges fail over after a %s as fast as in a full mesh', async (fault) => {
  const slowestFailoverMs = async () => {
    const { cluster } = await startNodes(NODES, 1)
    let slowestMs = 0
    for (const range of [META_RANGE, ...RANGES.slice(-2)]) {
      const leader = cluster.leaderOf(range)!
      // Between two membership probes, all ranges are quiescent.
      await cluster.runFor(12_550 - (cluster.nowMs % 5_000))
      const startMs = cluster.nowMs
      cluster[fault](leader)
      expect(await cluster.runWhile(() => RANGES.some((each) => cluster.leaderOf(each) === null), 2_000)).toBe(true)
      slowestMs = Math.max(slowestMs, cluster.nowMs - startMs)
      await cluster.runFor(5_000 - (cluster.nowMs % 5_000))
      cluster.restart(leader)
    }
    return slowestMs
  }
  const sparseMs = await slowestFailoverMs()
  forceFullMesh(Number.POSITIVE_INFINITY)
  expect(sparseMs).toBeLessThan((await slowestFailoverMs()) + 20)
})

it('a transaction is resolved at once between nodes that share no range', async () => {
  const { cluster, db, keys } = await startNodes(NODES, 1)
  for (const first of keys) {
    await cluster.run(() => db.batch([first, keys.at(keys.indexOf(first) - 1)!].map((put) => ({ put, value: first }))))
    expect(await cluster.run(() => db.getMany(keys), 100)).toContain(first)
  }
  await cluster.runFor(10_000)
  expect([cluster.openTransaction, cluster.violations]).toEqual([null, []])
})
