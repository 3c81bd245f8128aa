import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { IncarnationId } from '../../../src/common/base/ids.js'
import type { Role } from '../../../src/store/raft/types.js'
import { times } from '../../support/property.js'
import { Cluster } from './cluster.js'
import { replica, voters } from './configuration.js'
import { testConfig } from './node.js'
import { index, ofType, Replica, type TestMessage, term } from './replica.js'

const three = voters(1, 2, 3)
const heartbeat = (from: number, inTerm: number): TestMessage => ({
  type: 'heartbeat',
  from,
  term: term(inTerm),
  commit: index(0),
  allPersisted: index(0),
  round: 1,
})
const vote = (from: number, inTerm: number, transfer = false): TestMessage => ({
  type: 'vote',
  from,
  term: term(inTerm),
  lastIndex: index(99),
  lastTerm: term(inTerm - 1),
  transfer,
})
const preVote = (from: number, inTerm: number): TestMessage => ({
  type: 'preVote',
  from,
  term: term(inTerm),
  lastIndex: index(99),
  lastTerm: term(inTerm - 1),
})

test('9.6: a follower whose election timeout has ended asks for pre-votes, without raising any term', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.expireElectionTimeout()
  expect(raft.raft.role).toBe('preCandidate')
  expect(raft.raft.term).toBe(4)
  expect(ofType(raft.drain(), 'preVote').map(({ to, term }) => [to, term])).toEqual([
    [2, 5],
    [3, 5],
  ])
})

test('3.4: each election timeout is random in [min, max)', () => {
  const waits = new Set<number>()
  const raft = new Replica({ configuration: three, term: 1 })
  for (let n = 0; n < 200; n += 1) {
    raft.receive(heartbeat(2, 1))
    let wait = 0
    for (; raft.raft.role === 'follower'; wait += 1) raft.raft.tick()
    waits.add(wait)
  }
  expect([...waits].sort((a, b) => a - b)).toEqual([6, 7, 8, 9, 10, 11])
})

test('3.4: a vote request is sent only after the candidate has written its own vote', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.expireElectionTimeout()
  raft.drain()
  raft.receive({ type: 'preVoteReply', from: 2, term: term(5), granted: true })
  expect(raft.raft.role).toBe('candidate')
  const ready = raft.take()
  expect(ready?.hardState).toEqual({ term: 5, vote: 1, commit: 0 })
  expect(ready?.mustSync).toBe(true)
  expect(ready?.sendNow).toEqual([])
  expect(raft.persist().map(({ type, to }) => [type, to])).toEqual([
    ['vote', 2],
    ['vote', 3],
  ])
})

test('3.4: a single voter leads only once its vote is on disk, and commits only after its own fsync', () => {
  const raft = new Replica({ configuration: voters(1) })
  raft.expireElectionTimeout()
  expect(raft.raft.role).toBe('candidate')
  raft.take()
  raft.persist()
  expect(raft.raft.role).toBe('leader')
  raft.take()
  expect(raft.raft.commit).toBe(0)
  raft.persist()
  expect(raft.raft.commit).toBe(1)
  expect(raft.raft.isReadyToServe()).toBe(true)
})

test('3.4: a granted vote is sent only after it is written', () => {
  const raft = new Replica({ configuration: three })
  raft.receive(vote(2, 1))
  const ready = raft.take()
  expect(ready?.sendNow).toEqual([])
  expect(ofType(ready!.sendAfterPersist, 'voteReply')[0]?.granted).toBe(true)
})

test('3.4: one vote per term, also after a restart; it can be repeated for the same candidate', () => {
  const raft = new Replica({ configuration: three, term: 5, vote: 2 })
  raft.receive(vote(3, 5), vote(2, 5))
  expect(ofType(raft.drain(), 'voteReply').map(({ to, granted }) => [to, granted])).toEqual([
    [3, false],
    [2, true],
  ])
})

test('3.4: a candidate that becomes a follower in the same term keeps its vote', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.expireElectionTimeout()
  raft.receive({ type: 'preVoteReply', from: 2, term: term(5), granted: true })
  raft.receive({ type: 'voteReply', from: 2, term: term(5), granted: false })
  raft.receive({ type: 'voteReply', from: 3, term: term(5), granted: false })
  expect(raft.raft.role).toBe('follower')
  raft.drain()
  raft.receive(vote(3, 5))
  expect(ofType(raft.drain(), 'voteReply')[0]?.granted).toBe(false)
})

test('a follower that rejects a pre-vote for a shorter log campaigns immediately, except during a lease', () => {
  const shorter = { ...preVote(2, 5), lastIndex: index(1), lastTerm: term(4) } as TestMessage
  for (const [ticks, role] of [
    [testConfig.electionTicksMin, 'preCandidate'],
    [testConfig.electionTicksMin - 1, 'follower'],
  ] as const) {
    const raft = new Replica({ configuration: three, log: [4, 4] })
    raft.receive(heartbeat(3, 4))
    raft.tick(ticks)
    expect(raft.raft.role).toBe('follower')
    raft.receive(shorter)
    raft.tick(1)
    expect(raft.raft.role).toBe(role)
  }
})

test('a follower that rejects a vote for a shorter log campaigns after a heartbeat interval, except during a lease', () => {
  for (const isInLease of [false, true]) {
    const raft = new Replica({ configuration: three, log: [4, 4] })
    raft.receive(heartbeat(3, 4))
    raft.tick(isInLease ? 0 : testConfig.electionTicksMin)
    raft.receive({ ...vote(2, 5, isInLease), lastIndex: index(1), lastTerm: term(4) } as TestMessage)
    raft.tick(testConfig.heartbeatTicks)
    expect([raft.raft.role, raft.raft.term]).toEqual(['follower', 5])
    raft.tick(1)
    expect(raft.raft.role).toBe(isInLease ? 'follower' : 'preCandidate')
  }
})

test('9.6: a granted pre-vote changes neither the term nor the vote nor the election timeout', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.tick(testConfig.electionTicksMin - 1)
  raft.receive(preVote(2, 5), preVote(3, 5))
  expect(ofType(raft.drain(), 'preVoteReply').map(({ granted, term }) => [granted, term])).toEqual([
    [true, 5],
    [true, 5],
  ])
  expect(raft.raft.term).toBe(4)
  raft.tick(testConfig.electionTicksMax - testConfig.electionTicksMin)
  expect(raft.raft.role).toBe('preCandidate')
})

test.each([
  { lastTerm: 2, lastIndex: 9, granted: false, why: 'an older last term' },
  { lastTerm: 3, lastIndex: 2, granted: false, why: 'a shorter log' },
  { lastTerm: 3, lastIndex: 3, granted: true, why: 'an equal log' },
  { lastTerm: 4, lastIndex: 1, granted: true, why: 'a later last term' },
])('3.6.1: a candidate with $why gets the vote: $granted', ({ lastTerm, lastIndex, granted }) => {
  const position = { lastTerm: term(lastTerm), lastIndex: index(lastIndex) }
  for (const request of [preVote(2, 6), vote(2, 6)]) {
    const raft = new Replica({ configuration: three, log: [1, 3, 3] })
    raft.receive({ ...request, ...position } as TestMessage)
    const [reply] = raft.drain()
    expect(reply).toMatchObject({ granted })
  }
})

test('4.2.3: a replica that hears from a leader ignores votes and pre-votes, and their terms', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.receive(heartbeat(2, 4))
  raft.drain()
  raft.tick(testConfig.electionTicksMin - 1)
  raft.receive(vote(3, 9), preVote(3, 9))
  expect(raft.drain()).toEqual([])
  expect(raft.raft.term).toBe(4)
  raft.receive(vote(3, 9, true))
  expect(raft.raft.term).toBe(9)
  expect(ofType(raft.drain(), 'voteReply')[0]?.granted).toBe(true)
})

test('4.2.3: a leader is not deposed by a candidate that was not asked to campaign', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receive(vote(3, 9), preVote(3, 9))
  expect(raft.raft.role).toBe('leader')
})

test('6.2: a leader without answers from a majority for an election timeout steps down in its term', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.tick(testConfig.electionTicksMin + testConfig.heartbeatTicks)
  expect(raft.raft.role).toBe('follower')
  expect(raft.raft.term).toBe(1)
  expect(raft.take()?.leadership).toEqual({ role: 'follower', term: 1, leader: null })
})

test('6.2: a leader remains leader while a majority of voters responds', () => {
  const raft = new Replica({ configuration: { ...three, learners: [replica(4)] } })
  raft.becomeLeader(2)
  const answer = (from: number) =>
    raft.receive({ type: 'heartbeatReply', from, term: term(1), round: 0, lastIndex: index(1) })
  for (let n = 0; n < 50; n += 1) {
    raft.tick(1)
    answer(3)
  }
  expect(raft.raft.role).toBe('leader')
  for (let n = 0; n < 8; n += 1) {
    raft.tick(1)
    answer(4)
  }
  expect(raft.raft.role).toBe('follower')
})

test('3.4: votes of other terms, learners and unknown replicas do not count', () => {
  const raft = new Replica({ configuration: { ...voters(1, 2, 3, 4, 5), learners: [replica(6)] }, term: 4 })
  raft.expireElectionTimeout()
  raft.receive({ type: 'preVoteReply', from: 2, term: term(4), granted: true })
  raft.receive({ type: 'preVoteReply', from: 3, term: term(7), granted: true })
  raft.receive({ type: 'preVoteReply', from: 6, term: term(5), granted: true })
  raft.receive({ type: 'preVoteReply', from: 9, term: term(5), granted: true })
  expect(raft.raft.role).toBe('preCandidate')
  raft.receive({ type: 'preVoteReply', from: 2, term: term(5), granted: true })
  raft.receive({ type: 'preVoteReply', from: 2, term: term(5), granted: true })
  expect(raft.raft.role).toBe('preCandidate')
  raft.receive({ type: 'preVoteReply', from: 3, term: term(5), granted: true })
  expect(raft.raft.role).toBe('candidate')
  raft.drain()
  raft.receive({ type: 'voteReply', from: 2, term: term(4), granted: true })
  raft.receive({ type: 'voteReply', from: 6, term: term(5), granted: true })
  raft.receive({ type: 'voteReply', from: 3, term: term(5), granted: true })
  raft.receive({ type: 'voteReply', from: 3, term: term(5), granted: true })
  expect(raft.raft.role).toBe('candidate')
  raft.receive({ type: 'voteReply', from: 2, term: term(5), granted: true })
  expect(raft.raft.role).toBe('leader')
})

test('4.2.1: a learner never campaigns but may vote, as its configuration may be outdated', () => {
  const raft = new Replica({ configuration: { ...voters(2, 3), learners: [replica(1)] } })
  raft.tick(200)
  expect(raft.raft.role).toBe('follower')
  raft.receive(vote(2, 1))
  expect(ofType(raft.drain(), 'voteReply')[0]?.granted).toBe(true)
})

test('3.4: a vote request is repeated every heartbeat interval to replicas that have not answered', () => {
  const raft = new Replica({ configuration: three, config: { electionTicksMax: 7 } })
  raft.tick(6)
  raft.receive({ type: 'preVoteReply', from: 3, term: term(0), granted: false })
  raft.drain()
  raft.tick(testConfig.heartbeatTicks)
  expect(raft.drain().map(({ type, to }) => [type, to])).toEqual([['preVote', 2]])
})

test('3.3: any message of a later term makes candidates and leaders followers', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receive({
    type: 'appendRejected',
    from: 3,
    term: term(8),
    rejectedIndex: index(1),
    hintIndex: index(0),
    hintTerm: term(0),
  })
  expect(raft.raft.role).toBe('follower')
  expect(raft.raft.term).toBe(8)
  expect(raft.take()?.hardState).toMatchObject({ term: 8, vote: null })
})

test('3.4: a candidate that hears from the leader of its term becomes its follower', () => {
  const raft = new Replica({ configuration: three })
  raft.expireElectionTimeout()
  raft.receive({ type: 'preVoteReply', from: 2, term: term(1), granted: true })
  raft.receive(heartbeat(3, 1))
  expect(raft.raft.role).toBe('follower')
  expect(raft.raft.leader).toBe(3)
})

test('9.6: a partitioned replica rejoins without deposing the leader', () => {
  const cluster = new Cluster({ configuration: three, seed: 3 })
  const leader = cluster.elect(1)
  for (let n = 0; n < 100; n += 1) {
    cluster.tick()
    cluster.collect(cluster.node(3))
    cluster.wire = cluster.wire.filter(({ from, to }) => from !== 3 && to !== 3)
    for (const id of [1, 2]) {
      cluster.collect(cluster.node(id))
      cluster.persist(cluster.node(id))
    }
    for (const message of cluster.wire.splice(0)) if (message.to !== 3) cluster.deliver(message)
  }
  expect(cluster.node(3).raft.role).toBe('preCandidate')
  cluster.settle()
  cluster.tick(2)
  cluster.settle()
  expect(leader.raft.role).toBe('leader')
  expect(leader.raft.term).toBe(1)
  expect(cluster.node(3).raft.leader).toBe(1)
})

test('9.6: a replica with a higher term than its leader reports it instead of ignoring the leader for ever', () => {
  const cluster = new Cluster({ configuration: three, seed: 4 })
  cluster.elect(1)
  cluster
    .node(3)
    .disk.write({ hardState: { term: term(7), vote: null, commit: index(1) }, restored: null, entries: [] })
  cluster.node(3).crash()
  cluster.node(3).start()
  for (let n = 0; n < 60; n += 1) {
    cluster.tick()
    cluster.round()
  }
  expect(cluster.leaders).toHaveLength(1)
  expect(cluster.leaders[0]!.raft.term).toBeGreaterThan(7)
  expect(cluster.node(3).raft.leader).toBe(cluster.leaders[0]!.id)
})

test('messages to another range, to another replica id or from itself are ignored', () => {
  const raft = new Replica({ configuration: three })
  raft.receive(
    { ...vote(2, 3), range: 99 } as unknown as TestMessage,
    { ...vote(2, 3), to: 2 } as unknown as TestMessage,
    vote(1, 3),
  )
  expect(raft.raft.term).toBe(0)
  expect(raft.drain()).toEqual([])
})

test("after a split, the new replica on the parent leader's node campaigns immediately, overriding leases", () => {
  const raft = new Replica({ configuration: three, start: { kind: 'campaign' } })
  expect(raft.raft.role).toBe('candidate')
  expect(ofType(raft.drain(), 'vote').map(({ term, transfer }) => [term, transfer])).toEqual([
    [1, true],
    [1, true],
  ])
})

test("after a split, the other new replicas vote only for the parent leader's node for one election timeout", () => {
  const raft = new Replica({ configuration: three, start: { kind: 'yield', to: replica(2) } })
  raft.receive(preVote(3, 1), vote(3, 1, true))
  expect(raft.drain().map((message) => 'granted' in message && message.granted)).toEqual([false, false])
  raft.receive(vote(2, 1, true))
  expect(ofType(raft.drain(), 'voteReply')[0]?.granted).toBe(true)
  const late = new Replica({ configuration: three, start: { kind: 'yield', to: null } })
  late.tick(testConfig.electionTicksMin)
  late.receive(vote(3, 5))
  expect(ofType(late.drain(), 'voteReply')[0]?.granted).toBe(true)
})

test('a replica whose disk has not finished a write for an election timeout neither leads nor campaigns', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.propose()
  raft.take()
  for (let n = 0; n < testConfig.electionTicksMin + testConfig.heartbeatTicks; n += 1) {
    raft.tick(1)
    for (const from of [2, 3]) {
      raft.receive({ type: 'heartbeatReply', from, term: term(1), round: 0, lastIndex: index(1) })
    }
  }
  expect(raft.raft.role).toBe('follower')
  raft.tick(100)
  expect(raft.raft.role).toBe('follower')
  while (raft.inFlight.length > 0) raft.persist()
  raft.expireElectionTimeout()
  expect(raft.raft.role).toBe('preCandidate')
})

test('batched ticks have the same effect as single ticks', async () => {
  const ticks = fc.integer({ min: 1, max: 9 }).map((count) => ({ ticks: count, from: 0 }))
  const heard = fc.constantFrom(2, 3).map((from) => ({ ticks: 0, from }))
  const run = (steps: readonly { ticks: number; from: number }[]) => {
    const [punctual, late] = [new Replica({ configuration: three }), new Replica({ configuration: three })]
    let unreported = 0
    const reportTicks = () => {
      if (unreported > 0) late.raft.tick(unreported)
      unreported = 0
    }
    for (const step of steps) {
      for (let count = 0; count < step.ticks; count++) {
        punctual.tick(1)
        unreported++
        if (unreported === late.raft.ticksUntilDue) reportTicks()
        expect(late.drain()).toEqual(punctual.drain())
      }
      if (step.from === 0) continue
      reportTicks()
      const said = awaitedMessage(punctual.raft.role, punctual.raft.term, step.from)
      for (const raft of [punctual, late]) raft.receive(said)
      expect(late.drain()).toEqual(punctual.drain())
    }
    reportTicks()
    expect([late.raft.role, late.raft.term]).toEqual([punctual.raft.role, punctual.raft.term])
  }
  await fc.assert(fc.property(fc.array(fc.oneof(ticks, heard), { maxLength: 80 }), run), times(500, 17))
})

/** The message that a replica in this role waits for. */
function awaitedMessage(role: Role, inTerm: number, from: number): TestMessage {
  if (role === 'preCandidate') return { type: 'preVoteReply', from, term: term(inTerm + 1), granted: true }
  if (role === 'candidate') return { type: 'voteReply', from, term: term(inTerm), granted: true }
  if (role === 'leader') return { type: 'appendAccepted', from, term: term(inTerm), matchIndex: index(1) }
  return heartbeat(from, inTerm + 1)
}

function preCandidateInContact(): Replica {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.liveness.incarnationOf = (id) => (id === 2 ? (2 as IncarnationId) : null)
  raft.expireElectionTimeout()
  raft.drain()
  return raft
}

test('a candidate keeps its term while waiting for a slow, reachable voter, until another voter rejects it', () => {
  const raft = preCandidateInContact()
  raft.receive({ type: 'preVoteReply', from: 2, term: term(5), granted: true })
  raft.drain()
  raft.tick(3 * testConfig.electionTicksMax)
  expect([raft.raft.role, raft.raft.term]).toEqual(['candidate', 5])
  expect(ofType(raft.drain(), 'vote').length).toBeGreaterThan(0)
  raft.receive({ type: 'voteReply', from: 3, term: term(5), granted: false })
  raft.tick(testConfig.electionTicksMax)
  expect(raft.raft.role).toBe('preCandidate')
})

test('the lower id wins a tie between pre-candidates, for half an election timeout', () => {
  const raft = preCandidateInContact()
  const answersTo = (said: TestMessage) => {
    raft.receive(said)
    return ofType(raft.drain(), 'preVoteReply').map(({ granted }) => granted)
  }
  const equal: TestMessage = { type: 'preVote', from: 2, term: term(5), lastIndex: index(0), lastTerm: term(0) }
  expect([answersTo(equal), answersTo(preVote(2, 5))]).toEqual([[], [true]])
  raft.tick(Math.ceil(testConfig.electionTicksMin / 2))
  expect(answersTo(equal)).toEqual([true])
})
