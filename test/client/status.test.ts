import { describe, expect, it } from 'vitest'
import type { StatusAnswer } from '../../src/client/status.js'
import { locateRange, mergeStatus } from '../../src/client/status.js'
import type { Key, LogIndex, RangeId, Term } from '../../src/common/base/ids.js'
import { type ReplicaStatus, status } from '../../src/common/protocol/status.js'
import { Reader } from '../../src/common/protocol/wire/reader.js'
import { Writer } from '../../src/common/protocol/wire/writer.js'
import { placeholderBookkeeping } from '../../src/store/replicas/node/state/factory.js'
import {
  addressOf,
  CLUSTER,
  descriptor,
  FakeCluster,
  flushMicrotasks,
  nodeInfo,
  nodeStatus,
  outcomeOf,
  type RangeShape,
  raw,
  replicaStatus,
} from './fake-cluster.js'

function replica(shape: RangeShape, role: ReplicaStatus['role'], term: number): ReplicaStatus {
  return { ...replicaStatus(descriptor(shape)), role, term: term as Term }
}

function answer(node: number, replicas: readonly ReplicaStatus[] | null): StatusAnswer {
  return { info: nodeInfo(node), status: replicas === null ? null : nodeStatus(node, replicas) }
}

const meta = { range: 1, end: raw('') }

describe('the combined status', () => {
  it('has the documented shape, and is JSON', () => {
    const data = { range: 2, start: raw(''), end: raw('m') }
    const merged = mergeStatus(CLUSTER, [
      answer(2, [replica(data, 'follower', 3)]),
      answer(1, [replica(data, 'leader', 3), replica(meta, 'leader', 1)]),
      answer(3, null),
    ])
    expect(merged).toEqual(JSON.parse(JSON.stringify(merged)))
    expect(merged).toMatchObject({
      cluster: CLUSTER,
      nodes: [
        {
          id: 1,
          address: addressOf(1),
          peerAddress: 'node-1:7500',
          pid: 101,
          up: true,
          replicas: 2,
          leaders: 2,
          uptimeMs: 5,
          softwareVersion: '1.2.3',
          diskFreeBytes: 9,
        },
        { id: 2, up: true, replicas: 2, leaders: 0 },
        { id: 3, up: false, replicas: 2, leaders: 0, uptimeMs: null },
      ],
      ranges: [
        {
          id: 1,
          start: null,
          end: '',
          generation: 1,
          leader: 1,
          replicas: [1, 2, 3],
          members: [1, 2, 3].map((node) => ({ node, replica: node, role: 'voter' })),
        },
        {
          id: 2,
          start: '',
          end: 'm',
          leader: 1,
          states: [
            { node: 1, role: 'leader' },
            { node: 2, applied: 7, digest: 99 },
          ],
        },
      ],
    })
  })

  it('includes a node on which a replica waits for its first snapshot', () => {
    const waiting = { ...replicaStatus(placeholderBookkeeping(2 as RangeId).descriptor), hasState: false }
    const writer = new Writer()
    status.writeReply(writer, { kind: 'status', status: nodeStatus(2, [waiting]) })
    const received = answer(2, status.readReply(new Reader(writer.take())).status.replicas)
    const { ranges } = mergeStatus(CLUSTER, [received, answer(1, [replica({ range: 2 }, 'leader', 1)])])
    expect(ranges).toMatchObject([{ generation: 1, states: [{ hasState: true }, { hasState: false }] }])
    expect(mergeStatus(CLUSTER, [received]).ranges).toEqual([])
  })

  it('a range is led by the node that claims so in the highest term', () => {
    const shape = { range: 2 }
    const cutOff = answer(1, [replica(shape, 'leader', 3)])
    const present = answer(2, [replica(shape, 'leader', 4)])
    expect(mergeStatus(CLUSTER, [cutOff, present]).ranges[0]!.leader).toBe(2)
    expect(mergeStatus(CLUSTER, [present, cutOff]).ranges[0]!.leader).toBe(2)
    expect(mergeStatus(CLUSTER, [answer(1, [replica(shape, 'candidate', 9)])]).ranges[0]!.leader).toBeNull()
  })

  it('the newest descriptor of a range is used, whichever node reports it', () => {
    const old = answer(1, [replica({ range: 2 }, 'follower', 3)])
    const split = answer(2, [replica({ range: 2, generation: 2, end: 'm' as Key }, 'follower', 3)])
    for (const answers of [
      [old, split],
      [split, old],
    ])
      expect(mergeStatus(CLUSTER, answers).ranges[0]!.generation).toBe(2)
  })
})

describe('locating a range', () => {
  const newer = replica({ range: 3, generation: 2 }, 'follower', 1)
  const old = replica({ range: 3, generation: 1 }, 'leader', 1)
  const empty = { ...replica({ range: 3, generation: 0 }, 'follower', 1), hasState: false }
  const leads = replica({ range: 2 }, 'leader', 2)
  const follows = replica({ range: 2 }, 'follower', 2)
  const isBehind = { ...leads, lastIndex: (leads.lastIndex + 1) as LogIndex }
  const newTerm = replica({ range: 2 }, 'follower', 3)

  it.each<[string, StatusAnswer[], number | null, boolean]>([
    ['returns the newest descriptor', [answer(1, [old]), answer(2, [newer])], 2, false],
    ['reports it absent if every leader has applied its log', [answer(1, [leads]), answer(2, [follows])], null, true],
    ['is inconclusive if a node does not answer', [answer(1, [leads]), answer(2, null)], null, false],
    ['is inconclusive if a leaderless range may have committed the split', [answer(1, [follows])], null, false],
    ['is inconclusive if a leader has not applied its log', [answer(1, [isBehind]), answer(2, [follows])], null, false],
    ['is inconclusive if there is a newer term than the leader knows', [answer(1, [leads, newTerm])], null, false],
    ['is inconclusive if its only replica is waiting for a snapshot', [answer(1, [leads, empty])], null, false],
  ])('%s', (_, answers, generation, isAbsent) => {
    const location = locateRange(answers, 3 as RangeId)
    expect([location.newest?.generation ?? null, location.isAbsent]).toEqual([generation, isAbsent])
  })
})

describe('status', () => {
  it('asks every node; one that refuses connections or does not answer within two seconds is down', async () => {
    const cluster = new FakeCluster()
    cluster.node(3).mode = 'refuse'
    const result = outcomeOf(cluster.core.status())
    cluster.runDeferred()
    await flushMicrotasks()
    cluster.runDeferred()
    const incoming = cluster.node(1).takeOne('status')
    const replicas = [replica({ range: 2 }, 'leader', 1)]
    incoming.reply({ id: incoming.request.id, version: 0 as never, kind: 'status', status: nodeStatus(1, replicas) })
    cluster.clock.advance(2_100)
    await flushMicrotasks()
    expect(result.value?.nodes.map(({ id, up }) => [id, up])).toEqual([
      [1, true],
      [2, false],
      [3, false],
    ])
    expect(result.value?.ranges.map(({ id }) => id)).toEqual([2 as RangeId])
  })

  it('also asks nodes that only another node knows', async () => {
    const cluster = new FakeCluster({ endpoints: [addressOf(1)] })
    for (const node of cluster.nodes) {
      node.hello = { ...node.hello, nodes: [nodeInfo(1)] }
      node.answer = ({ request, reply }) => {
        void reply
        return request.kind === 'routes'
      }
    }
    const result = outcomeOf(cluster.core.status())
    for (let step = 0; step < 20; step++) {
      await flushMicrotasks()
      cluster.clock.advance(10)
      for (const node of cluster.nodes) {
        for (const incoming of node.arrived.splice(0)) {
          const reported = nodeStatus(Number(node.info.node), [])
          incoming.reply({ id: incoming.request.id, version: 0 as never, kind: 'status', status: reported })
        }
      }
    }
    expect(result.value?.nodes.map(({ id, up }) => [id, up])).toEqual([
      [1, true],
      [2, true],
      [3, true],
    ])
  })

  it('fails with UNAVAILABLE if no node answers', async () => {
    const cluster = new FakeCluster()
    const result = outcomeOf(cluster.core.status())
    cluster.runDeferred()
    await flushMicrotasks()
    cluster.clock.advance(3_000)
    await flushMicrotasks()
    expect(result.error).toMatchObject({ code: 'UNAVAILABLE' })
  })
})
