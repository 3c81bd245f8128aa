import { expect, test } from 'vitest'
import type { Message, Ready } from '../../../src/store/raft/types.js'
import { Cluster } from './cluster.js'
import { replica, voters } from './configuration.js'
import { type Node, testConfig } from './node.js'
import { index, ofType, Replica, term } from './replica.js'

const three = voters(1, 2, 3)

function leader(): Replica {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.drain()
  return raft
}

const rounds = (messages: readonly Message[]) => ofType(messages, 'heartbeat').map(({ to, round }) => [to, round])
const answer = (raft: Replica, from: number, round: number) =>
  raft.receive({ type: 'heartbeatReply', from, term: raft.raft.term, round, lastIndex: raft.raft.lastIndex })
const reads = (raft: Replica): Ready['reads'] => raft.take()?.reads ?? []

test('only a leader accepts reads', () => {
  const raft = new Replica({ configuration: three })
  expect(raft.raft.readIndex(1)).toBe(false)
})

test('6.4: a leader confirms no read before it has committed in its own term', () => {
  const raft = new Replica({ configuration: three, log: [1], commit: 1 })
  raft.becomeLeader(2)
  expect(raft.raft.isReadyToServe()).toBe(false)
  expect(raft.raft.readIndex(7)).toBe(true)
  raft.tick(testConfig.heartbeatTicks)
  expect(rounds(raft.drain())).toEqual([
    [2, 1],
    [3, 1],
  ])
  answer(raft, 2, 1)
  answer(raft, 3, 1)
  expect(reads(raft)).toEqual([])
  raft.receiveAck(2, 2)
  expect(raft.raft.isReadyToServe()).toBe(true)
  raft.drain()
  answer(raft, 2, 2)
  expect(reads(raft)).toEqual([{ context: 7, index: 2 }])
})

test('6.4: a read does not join a round whose heartbeats were already sent', () => {
  const raft = leader()
  raft.raft.readIndex(1)
  expect(rounds(raft.drain())).toContainEqual([2, 1])
  raft.raft.readIndex(2)
  answer(raft, 2, 1)
  expect(reads(raft)).toEqual([{ context: 1, index: 1 }])
  answer(raft, 2, 1)
  expect(reads(raft)).toEqual([])
  answer(raft, 2, 2)
  expect(reads(raft)).toEqual([{ context: 2, index: 1 }])
})

test('6.4: reads share a round, and an answer confirms earlier rounds too', () => {
  const raft = leader()
  for (const context of [1, 2, 3]) raft.raft.readIndex(context)
  expect(rounds(raft.drain())).toHaveLength(2)
  raft.raft.readIndex(4)
  raft.drain()
  answer(raft, 3, 2)
  expect(reads(raft).map(({ context }) => context)).toEqual([1, 2, 3, 4])
})

test('6.4: the read index is the commit index when the round begins', () => {
  const raft = leader()
  raft.raft.readIndex(1)
  raft.propose()
  raft.drain()
  raft.receiveAck(2, 2)
  expect(raft.raft.commit).toBe(2)
  answer(raft, 3, 1)
  expect(reads(raft)).toEqual([{ context: 1, index: 1 }])
})

test('a later heartbeat round confirms the reads of a lost one', () => {
  const raft = leader()
  raft.raft.readIndex(1)
  raft.drain()
  raft.tick(testConfig.heartbeatTicks)
  expect(rounds(raft.drain())).toContainEqual([3, 2])
  answer(raft, 3, 2)
  expect(reads(raft)).toEqual([{ context: 1, index: 1 }])
})

test('6.4: no read is confirmed by a minority, learners, unknown replicas or ones that lost entries', () => {
  const raft = new Replica({ configuration: { ...voters(1, 2, 3, 4, 5), learners: [replica(6)] } })
  raft.becomeLeader(2, 3)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  raft.drain()
  raft.raft.readIndex(1)
  raft.drain()
  for (const from of [4, 4, 6, 9]) answer(raft, from, 1)
  raft.receive({ type: 'heartbeatReply', from: 2, term: term(1), round: 1, lastIndex: index(0) })
  expect(reads(raft)).toEqual([])
  answer(raft, 5, 1)
  expect(reads(raft)).toEqual([{ context: 1, index: 1 }])
})

test('a learner gets periodic heartbeats, but not rounds sent only for reads', () => {
  const raft = new Replica({ configuration: { ...three, learners: [replica(4)] } })
  const heartbeatTargets = () => ofType(raft.drain(), 'heartbeat').map(({ to }) => to)
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.drain()
  raft.raft.readIndex(1)
  expect(heartbeatTargets()).toEqual([2, 3])
  raft.raft.readIndex(2)
  raft.tick(testConfig.heartbeatTicks)
  expect(heartbeatTargets()).toEqual([2, 3, 4])
})

test('answers of an earlier term confirm nothing, as rounds are numbered per term', () => {
  const raft = new Replica({ configuration: three, term: 6 })
  const heartbeat = { type: 'heartbeat', from: 2, term: term(4), commit: index(0), allPersisted: index(0) } as const
  raft.receive({ ...heartbeat, round: 31 })
  expect(raft.drain()).toMatchObject([{ type: 'heartbeatReply', term: 6, round: 0 }])
  const late = leader()
  late.raft.readIndex(1)
  late.drain()
  late.receive({ type: 'heartbeatReply', from: 2, term: term(0), round: 1, lastIndex: index(1) })
  expect(reads(late)).toEqual([])
})

test('6.4: a leader that loses its role fails all its reads, whether in a round or waiting', () => {
  const raft = leader()
  raft.raft.readIndex(1)
  raft.drain()
  raft.raft.readIndex(2)
  raft.receive({ type: 'heartbeatReply', from: 3, term: term(5), round: 0, lastIndex: index(1) })
  expect(raft.take()?.failedReads).toEqual([1, 2])
})

test('a single voter confirms reads immediately', () => {
  const raft = new Replica({ configuration: voters(1) })
  raft.becomeLeader()
  raft.drain()
  raft.raft.readIndex(1)
  const ready = raft.take()
  expect(ready?.reads).toEqual([{ context: 1, index: 1 }])
  expect(ready?.sendNow).toEqual([])
})

test('4.3: in a joint configuration both majorities must confirm', () => {
  const configuration = { voters: [1, 2, 3].map(replica), outgoing: [1, 4, 5].map(replica), learners: [] }
  const raft = new Replica({ configuration })
  raft.becomeLeader(2, 4)
  raft.receiveAck(2, 1)
  raft.receiveAck(4, 1)
  raft.drain()
  raft.raft.readIndex(1)
  raft.drain()
  answer(raft, 2, 1)
  answer(raft, 3, 1)
  expect(reads(raft)).toEqual([])
  answer(raft, 4, 1)
  expect(reads(raft)).toEqual([{ context: 1, index: 1 }])
})

test('6.4: a deposed leader that does not know it confirms no reads', () => {
  const answers: string[] = []
  const ready = (_: Node, { reads, failedReads }: Ready) => {
    for (const { context } of reads) answers.push(`read ${context}`)
    for (const context of failedReads) answers.push(`failed ${context}`)
  }
  const cluster = new Cluster({ configuration: three, seed: 8, events: { ready } })
  const old = cluster.elect(1)
  old.raft.readIndex(1)
  cluster.collect(old)
  const late = cluster.wire.splice(0)
  for (let n = 0; n < 30 && cluster.leaders.length < 2; n += 1) {
    for (const id of [2, 3]) {
      const node = cluster.node(id)
      node.raft.tick()
      cluster.collect(node)
      while (node.inFlight.length > 0) cluster.persist(node)
    }
    for (const message of cluster.wire.splice(0)) if (message.to !== old.id) cluster.deliver(message)
  }
  expect(cluster.leaders).toHaveLength(2)
  for (const message of late) cluster.deliver(message)
  cluster.settle()
  expect(answers).toEqual(['failed 1'])
})

test('a follower answers a heartbeat only when its term is on disk', () => {
  const raft = new Replica({ configuration: three })
  raft.receive({ type: 'heartbeat', from: 2, term: term(3), commit: index(0), allPersisted: index(0), round: 4 })
  const ready = raft.take()
  expect(ready?.sendNow).toEqual([])
  expect(ready?.sendAfterPersist).toMatchObject([{ type: 'heartbeatReply', round: 4 }])
})
