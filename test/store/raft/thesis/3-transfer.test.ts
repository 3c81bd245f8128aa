import { expect, test } from 'vitest'
import { Cluster } from '../cluster.js'
import { configuration, replica, voters } from '../configuration.js'
import { testConfig } from '../node.js'
import { index, ofType, Replica, type TestMessage, term } from '../replica.js'

const three = voters(1, 2, 3)

function leader(configuration = three): Replica {
  const raft = new Replica({ configuration })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.drain()
  return raft
}

const heartbeat = (from: number, inTerm: number): TestMessage => {
  return { type: 'heartbeat', from, term: term(inTerm), commit: index(0), allPersisted: index(0), round: 1 }
}
const vote = (from: number, inTerm: number, transfer: boolean): TestMessage => {
  return { type: 'vote', from, term: term(inTerm), lastIndex: index(99), lastTerm: term(inTerm - 1), transfer }
}

test('3.10: TimeoutNow is sent as soon as the transfer target has caught up', () => {
  const raft = leader()
  raft.propose()
  raft.drain()
  expect(raft.raft.transferLeadership(replica(2))).toBe(true)
  expect(ofType(raft.drain(), 'timeoutNow')).toEqual([])
  raft.receiveAck(2, 2)
  expect(ofType(raft.drain(), 'timeoutNow').map(({ to }) => to)).toEqual([2])
  const ready = leader()
  ready.raft.transferLeadership(replica(2))
  expect(ofType(ready.drain(), 'timeoutNow')).toHaveLength(1)
})

test('3.10: during a transfer no proposals are accepted, and no other transfer begins', () => {
  const raft = leader()
  raft.raft.transferLeadership(replica(2))
  expect([raft.raft.isTransferring, raft.raft.canPropose(), raft.raft.canChangeConfiguration()]).toEqual([
    true,
    false,
    false,
  ])
  expect(() => raft.propose()).toThrow('during a leadership transfer')
  expect(raft.raft.transferLeadership(replica(3))).toBe(false)
  expect(raft.raft.transferLeadership(replica(2))).toBe(true)
})

test('3.10: a transfer is aborted after an election timeout', () => {
  const raft = leader()
  raft.raft.transferLeadership(replica(2))
  raft.drain()
  let timeoutNowCount = 0
  for (let n = 0; n < testConfig.electionTicksMin + testConfig.heartbeatTicks; n += 1) {
    raft.tick(1)
    raft.receive({ type: 'heartbeatReply', from: 3, term: term(1), round: 0, lastIndex: index(1) })
    timeoutNowCount += ofType(raft.drain(), 'timeoutNow').length
  }
  expect(timeoutNowCount, 'TimeoutNow is resent').toBeGreaterThan(0)
  expect([raft.raft.role, raft.raft.isTransferring, raft.raft.canPropose()]).toEqual(['leader', false, true])
})

test('3.10: leadership is transferred to voters only', () => {
  const raft = leader(configuration({ voters: [1, 2, 3], learners: [4] }))
  raft.receiveAck(4, 1)
  for (const id of [1, 4, 9]) expect(raft.raft.transferLeadership(replica(id))).toBe(false)
  const follower = new Replica({ configuration: three })
  expect(follower.raft.transferLeadership(replica(2))).toBe(false)
})

test('3.10: TimeoutNow starts an election immediately, without pre-vote', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.receive(heartbeat(2, 4), { type: 'timeoutNow', from: 2, term: term(4) })
  expect([raft.raft.role, raft.raft.term]).toEqual(['candidate', 5])
  expect(ofType(raft.drain(), 'vote').every(({ transfer }) => transfer)).toBe(true)
})

test('3.10: TimeoutNow is ignored unless it comes from the current leader and the replica may campaign', () => {
  const stranger = new Replica({ configuration: three, term: 4 })
  stranger.receive(heartbeat(2, 4), { type: 'timeoutNow', from: 3, term: term(4) })
  stranger.receive({ type: 'timeoutNow', from: 2, term: term(3) })
  expect(stranger.raft.role).toBe('follower')
  const ineligible = new Replica({ configuration: three, term: 4 })
  ineligible.raft.setEligibility({ mayCampaign: false, needsSnapshot: false })
  ineligible.receive(heartbeat(2, 4), { type: 'timeoutNow', from: 2, term: term(4) })
  expect(ineligible.raft.role).toBe('follower')
})

test('3.10: a transfer does not wait for an election timeout', () => {
  const cluster = new Cluster({ configuration: three, seed: 6 })
  const old = cluster.elect(1)
  old.raft.transferLeadership(replica(3))
  cluster.settle()
  expect(cluster.leaders.map(({ id }) => id)).toEqual([3])
  expect(cluster.node(3).raft.isReadyToServe()).toBe(true)
})

test('6.4.1: a leader that has started a transfer has no lease for the rest of its term', () => {
  const raft = leader()
  expect(raft.raft.mayLease).toBe(true)
  raft.raft.transferLeadership(replica(2))
  expect(raft.raft.mayLease).toBe(false)
  for (let n = 0; n < 3 * testConfig.electionTicksMin; n += 1) {
    raft.tick(1)
    raft.receive({ type: 'heartbeatReply', from: 3, term: term(1), round: 0, lastIndex: index(1) })
  }
  expect([raft.raft.role, raft.raft.isTransferring, raft.raft.mayLease]).toEqual(['leader', false, false])
})

test('6.4.1: a voter honours the lease for an election timeout, even after learning of a later term', () => {
  const raft = new Replica({ configuration: three, term: 4 })
  raft.receive(heartbeat(2, 4))
  raft.receive({ type: 'preVoteReply', from: 3, term: term(5), granted: false })
  raft.drain()
  expect([raft.raft.term, raft.raft.leader]).toEqual([5, null])
  raft.receive(vote(3, 5, false), vote(3, 6, false))
  expect(raft.drain()).toEqual([])
  raft.tick(testConfig.electionTicksMin)
  raft.receive(vote(3, 6, false))
  expect(ofType(raft.drain(), 'voteReply').map(({ granted }) => granted)).toEqual([true])
})

test('6.4.1: a restarted replica does not vote for one election timeout, except in a leadership transfer', () => {
  const raft = new Replica({ configuration: three, term: 4, fresh: true })
  raft.tick(testConfig.electionTicksMin - 1)
  raft.receive(vote(3, 5, false))
  expect(ofType(raft.drain(), 'voteReply')).toEqual([])
  raft.receive(vote(3, 5, true))
  expect(ofType(raft.drain(), 'voteReply').map(({ granted }) => granted)).toEqual([true])
})

test('6.4.1: readRounds reports the latest round that a quorum has acknowledged', () => {
  const raft = leader()
  expect(raft.raft.readRounds).toEqual({ last: 0, confirmed: 0 })
  raft.tick(testConfig.heartbeatTicks)
  raft.drain()
  expect(raft.raft.readRounds).toEqual({ last: 1, confirmed: 0 })
  raft.receive({ type: 'heartbeatReply', from: 3, term: term(1), round: 1, lastIndex: index(1) })
  expect(raft.raft.readRounds).toEqual({ last: 1, confirmed: 1 })
  raft.raft.stepDown()
  expect(raft.raft.readRounds).toEqual({ last: 0, confirmed: 0 })
})

test('a replica that may not campaign steps down but still votes', () => {
  const raft = leader()
  raft.raft.setEligibility({ mayCampaign: false, needsSnapshot: false })
  expect(raft.raft.role).toBe('follower')
  for (let n = 0; n < 100; n += 1) raft.tick(1)
  expect(raft.raft.role).toBe('follower')
  raft.receive(vote(3, 7, false))
  expect(ofType(raft.drain(), 'voteReply').map(({ granted }) => granted)).toEqual([true])
})

test('a replica without a state leads only to bring a voter with fewer entries up to date', () => {
  const cluster = new Cluster({ configuration: three, seed: 6 })
  const old = cluster.elect(1)
  cluster.node(3).crash()
  cluster.partitioned = new Set([replica(1)])
  cluster.propose(old)
  cluster.run(1)
  old.isStateLost = true
  old.raft.setEligibility({ mayCampaign: false, needsSnapshot: true })
  cluster.partitioned = new Set()
  let led = 0
  for (let n = 0; n < 200 && cluster.leaders[0]?.id !== 2; n += 1) {
    cluster.run(1)
    if (old.raft.role === 'leader') led += 1
  }
  expect(cluster.leaders.map(({ id }) => id)).toEqual([2])
  expect(cluster.node(2).raft.lastIndex).toBeGreaterThanOrEqual(old.raft.lastIndex)
  expect(led).toBeLessThan(testConfig.electionTicksMin)
})

test('a replica stops assisting another voter once it regains its state or hears from a leader', () => {
  const assisting = (): Replica => {
    const raft = new Replica({ configuration: three, log: [1], term: 1 })
    raft.receive(heartbeat(2, 1))
    raft.raft.setEligibility({ mayCampaign: false })
    raft.tick(testConfig.electionTicksMin)
    raft.receive({ type: 'preVote', from: 3, term: term(2), lastIndex: index(0), lastTerm: term(0) })
    return raft
  }
  const repaired = assisting()
  repaired.raft.setEligibility({ mayCampaign: true })
  repaired.drain()
  repaired.becomeLeader(3)
  expect([repaired.raft.role, repaired.raft.isTransferring]).toEqual(['leader', false])
  const led = assisting()
  led.receive(heartbeat(2, 1))
  for (let n = 0; n < 100; n += 1) led.tick(1)
  expect(led.raft.role).toBe('follower')
})

test('the uncommitted bytes are limited; the last command may exceed the limit', () => {
  const raft = new Replica({ configuration: three, config: { uncommittedBytesMax: 20 } })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.propose(15)
  expect(raft.raft.canPropose()).toBe(true)
  raft.propose(15)
  expect(raft.raft.canPropose()).toBe(false)
  expect(() => raft.propose(1)).toThrow('above the uncommitted limit')
  raft.drain()
  raft.receiveAck(2, 2)
  expect(raft.raft.canPropose()).toBe(true)
})
