import { expect, test } from 'vitest'
import type { Version } from '../../../../src/common/base/ids.js'
import type { Entry, Message, SnapshotPoint } from '../../../../src/store/raft/types.js'
import { Cluster } from '../cluster.js'
import { configuration, EMPTY_CONFIGURATION, encodeConfiguration, replica, voters } from '../configuration.js'
import { testConfig } from '../node.js'
import { entries, entry, index, ofType, Replica, type TestMessage, term } from '../replica.js'

const three = voters(1, 2, 3)

const append = (
  previous: readonly [number, number],
  inTerm: number,
  sent: readonly Entry[],
  commit = 0,
): TestMessage => ({
  type: 'append',
  from: 2,
  term: term(inTerm),
  previousIndex: index(previous[0]),
  previousTerm: term(previous[1]),
  entries: sent,
  commit: index(commit),
  allPersisted: index(0),
})
const reply = (
  from: number,
  fields: { round?: number; last: number; needs?: boolean; incarnation?: number },
): TestMessage => ({
  type: 'heartbeatReply',
  from,
  incarnation: fields.incarnation ?? from,
  term: term(1),
  round: fields.round ?? 0,
  lastIndex: index(fields.last),
  needsSnapshot: fields.needs ?? false,
})
const rejection = (rejected: number, hint: readonly [number, number], needsSnapshot = false): TestMessage => ({
  type: 'appendRejected',
  from: 2,
  term: term(1),
  rejectedIndex: index(rejected),
  hintIndex: index(hint[0]),
  hintTerm: term(hint[1]),
  needsSnapshot,
})

function point(at: number, inTerm: number, config = three): SnapshotPoint {
  return { index: index(at), term: term(inTerm), timestamp: (inTerm * 1_000 + at) as Version, configuration: config }
}

/** Restores a staged snapshot at this position. */
function restore(raft: Replica, at: SnapshotPoint): boolean {
  const applied = entries(
    1,
    Array.from({ length: at.index }, () => at.term),
  )
  return raft.restore({ point: at, state: { initialConfiguration: at.configuration, applied } })
}

/** The leader of replicas 2 and 3 in term 1, with six entries that 3 has and 2 lacks, and a log truncated after the fourth. */
function leaderOfTruncated(): Replica {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(3)
  raft.receiveAck(3, 1)
  for (let n = 0; n < 5; n += 1) raft.propose()
  raft.drain()
  raft.receiveAck(3, 6)
  raft.apply()
  raft.checkpoint(2)
  return raft
}

const appends = (messages: readonly Message[], to: number) =>
  ofType(messages, 'append')
    .filter((message) => message.to === to)
    .map(({ previousIndex, entries }) => [previousIndex, entries.length])
const state = (raft: Replica) => raft.raft.status().progress.find(({ replica }) => replica === 2)
const snapshotRequests = (raft: Replica) => {
  const snapshotRequests: number[] = []
  for (let ready = raft.take(); ready !== null; ready = raft.take()) snapshotRequests.push(...ready.snapshots)
  while (raft.inFlight.length > 0) raft.persist()
  return snapshotRequests
}

test('5: for a replica that needs truncated entries a snapshot is requested once, and it gets no appends meanwhile', () => {
  const raft = leaderOfTruncated()
  raft.receive(reply(2, { last: 0 }))
  raft.drain()
  raft.receive(rejection(4, [0, 0]))
  expect(state(raft)).toMatchObject({ state: 'snapshot', match: 0 })
  expect(snapshotRequests(raft)).toEqual([2])
  raft.receive(reply(2, { last: 0 }))
  raft.propose()
  expect(snapshotRequests(raft)).toEqual([])
  expect(appends(raft.drain(), 2)).toEqual([])
})

test("5: a replica whose log differs before the leader's log begins needs a snapshot", () => {
  const raft = leaderOfTruncated()
  raft.receive(rejection(0, [0, 0]))
  // Its match index was unknown when the log was truncated, so it is probed where the log begins.
  for (let n = 0; n < 2; n += 1) {
    raft.tick(testConfig.heartbeatTicks)
    raft.drain()
    raft.receive(reply(2, { last: 9 }))
  }
  expect(appends(raft.drain(), 2)).toEqual([[4, 2]])
  raft.receive(rejection(4, [3, 1]))
  expect(state(raft)).toMatchObject({ state: 'snapshot' })
})

test('5: a replica that matches where the log begins needs no snapshot', () => {
  const raft = leaderOfTruncated()
  for (let n = 0; n < 2; n += 1) {
    raft.tick(testConfig.heartbeatTicks)
    raft.drain()
    raft.receive(reply(2, { last: 5 }))
  }
  expect(appends(raft.drain(), 2)).toEqual([[4, 2]])
  raft.receiveAck(2, 6)
  expect(state(raft)).toMatchObject({ state: 'replicate', match: 6 })
})

test('5: a replica that does not answer appends needs a snapshot if its next entry is truncated meanwhile', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(3)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  // More than the window: entries up to 5 were sent.
  for (let n = 0; n < 6; n += 1) {
    raft.propose()
    raft.drain()
    raft.receiveAck(3, n + 2)
  }
  expect(state(raft)).toMatchObject({ state: 'replicate', match: 1, next: 6 })
  raft.apply()
  raft.checkpoint(1)
  for (let n = 0; n < 2; n += 1) {
    raft.tick(testConfig.heartbeatTicks)
    raft.receive(reply(2, { last: 5 }), reply(3, { last: 7 }))
  }
  expect(snapshotRequests(raft)).toEqual([2])
  expect(state(raft)).toMatchObject({ state: 'snapshot', match: 1 })
})

test('5: after a snapshot appends continue; after a failed one the replica is probed again an election timeout later', () => {
  const raft = leaderOfTruncated()
  raft.receive(rejection(0, [0, 0], true))
  expect(snapshotRequests(raft)).toEqual([2])
  raft.raft.reportSnapshot(replica(2), { index: index(6) })
  expect(state(raft)).toMatchObject({ state: 'probe', next: 7 })
  raft.receiveAck(2, 6)
  expect(state(raft)).toMatchObject({ state: 'replicate', match: 6, next: 7 })

  const failed = leaderOfTruncated()
  failed.receive(rejection(0, [0, 0], true))
  snapshotRequests(failed)
  failed.raft.reportSnapshot(replica(2), null)
  failed.receive(reply(2, { last: 0, needs: true }), reply(3, { last: 6 }))
  expect(snapshotRequests(failed)).toEqual([])
  for (let n = 0; n < testConfig.electionTicksMin; n += 1) {
    failed.tick(1)
    failed.receive(reply(3, { last: 6 }))
  }
  failed.drain()
  failed.receive(reply(2, { last: 0, needs: true }))
  expect(appends(failed.drain(), 2)).toEqual([[4, 2]])
  failed.receive(rejection(4, [0, 0], true))
  expect(snapshotRequests(failed)).toEqual([2])
})

test('5: only one snapshot at a time is sent to a replica, even if it restarts', () => {
  const raft = leaderOfTruncated()
  raft.receive(rejection(0, [0, 0], true))
  expect(snapshotRequests(raft)).toEqual([2])
  raft.receive(reply(2, { last: 0, needs: true, incarnation: 77 }))
  expect(snapshotRequests(raft)).toEqual([])
  raft.receive({ ...rejection(4, [0, 0], true), incarnation: 77 })
  expect(snapshotRequests(raft)).toEqual([])
})

test('5: no snapshot is sent to an unresponsive replica', () => {
  const raft = leaderOfTruncated()
  raft.receiveAck(2, 1)
  for (let n = 0; n < 20; n += 1) {
    raft.tick(1)
    raft.receive(reply(3, { last: 6 }))
    expect(snapshotRequests(raft)).toEqual([])
  }
})

test('5: a replica that has lost its state reports that, continues to acknowledge, and does not campaign', () => {
  const raft = new Replica({ configuration: three, log: [1], term: 1 })
  raft.raft.setEligibility({ mayCampaign: false, needsSnapshot: true })
  raft.receive(append([1, 1], 1, [entry({ index: 2, term: 1 })]))
  expect(ofType(raft.drain(), 'appendAccepted').map(({ matchIndex }) => matchIndex)).toEqual([2])
  raft.receive({ type: 'heartbeat', from: 2, term: term(1), commit: index(2), allPersisted: index(0), round: 1 })
  expect(ofType(raft.drain(), 'heartbeatReply').map(({ needsSnapshot }) => needsSnapshot)).toEqual([true])
  const leader = leaderOfTruncated()
  leader.receiveAck(2, 6)
  leader.receive(reply(2, { last: 6, needs: true }))
  expect(snapshotRequests(leader)).toEqual([2])
  expect(state(leader)).toMatchObject({ state: 'replicate', match: 6 })
  leader.propose()
  expect(appends(leader.drain(), 2)).toEqual([[6, 1]])
})

test('5: a restored snapshot is acknowledged only when the switch is on disk', () => {
  const raft = new Replica({ configuration: three, term: 3 })
  raft.receive(append([9, 3], 3, []))
  raft.drain()
  expect(restore(raft, point(8, 2))).toBe(true)
  const ready = raft.take()
  expect(ready).toMatchObject({
    restored: { index: 8, term: 2 },
    mustSync: true,
    hardState: { commit: 8 },
    entries: [],
  })
  expect(ofType(ready!.sendNow, 'appendAccepted')).toEqual([])
  expect(raft.raft.status().persisted).toBe(0)
  expect(ofType(raft.persist(), 'appendAccepted').map(({ matchIndex }) => matchIndex)).toEqual([8])
  expect(raft.raft.status()).toMatchObject({ persisted: 8, commit: 8, lastIndex: 8 })
})

test('5: entries appended directly after a restored snapshot are acknowledged after both are written', () => {
  const raft = new Replica({ configuration: three, term: 3 })
  raft.receive(append([9, 3], 3, []))
  raft.drain()
  restore(raft, point(8, 3))
  raft.take()
  raft.receive(append([8, 3], 3, entries(9, [3])))
  expect(raft.take()).toMatchObject({ restored: null, sendNow: [], entries: [{ index: 9 }] })
  expect(ofType(raft.persist(), 'appendAccepted').map(({ matchIndex }) => matchIndex)).toEqual([8])
  expect(ofType(raft.persist(), 'appendAccepted').map(({ matchIndex }) => matchIndex)).toEqual([9])
})

test("5: a log that has the snapshot's last entry keeps the later ones; another log is replaced", () => {
  const within = new Replica({ configuration: three, log: [1, 1, 2, 2, 2], commit: 1 })
  expect(restore(within, point(3, 2))).toBe(true)
  expect(within.raft.lastIndex).toBe(5)
  within.drain()
  expect(within.disk.lastIndex).toBe(5)
  const other = new Replica({ configuration: three, log: [1, 1, 1, 1, 1], commit: 1, term: 2 })
  expect(restore(other, point(3, 2))).toBe(true)
  expect(other.raft.lastIndex).toBe(3)
  other.drain()
  expect([other.disk.lastIndex, other.disk.truncated]).toEqual([3, { index: 3, term: 2 }])
})

test('5: unwritten entries covered by the snapshot are never written, later ones are', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append([0, 0], 1, entries(1, [1, 1, 1, 1])))
  expect(restore(raft, point(3, 1))).toBe(true)
  const ready = raft.take()
  expect(ready).toMatchObject({ restored: { index: 3 }, entries: [{ index: 4 }] })
  raft.persist()
  expect(raft.raft.status().persisted).toBe(4)
  expect(raft.disk.lastIndex).toBe(4)
})

test('5: a write of the replaced log that ends after the restore does not count', () => {
  const raft = new Replica({ configuration: three, term: 2 })
  raft.receive({ ...append([0, 0], 2, entries(1, [1, 1, 1, 1, 1])) })
  raft.take()
  restore(raft, point(3, 2))
  raft.take()
  raft.persist()
  expect(raft.raft.status().persisted).toBe(0)
  raft.persist()
  expect(raft.raft.status().persisted).toBe(3)
})

test('5: a snapshot without anything new is discarded, and so is any that a leader gets', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1], commit: 3 })
  expect(restore(raft, point(3, 1))).toBe(false)
  raft.raft.setEligibility({ mayCampaign: false, needsSnapshot: true })
  expect(restore(raft, point(3, 1))).toBe(true)
  const leader = new Replica({ configuration: three })
  leader.becomeLeader(2)
  expect(restore(leader, point(9, 1))).toBe(false)
})

test('5: the configuration of the snapshot takes effect, but that of later entries remains', () => {
  const next = configuration({ voters: [1, 2, 3], learners: [4] })
  const raft = new Replica({ configuration: three, term: 1 })
  const change = { ...entry({ index: 3, term: 1 }), kind: 'configuration' as const, payload: encodeConfiguration(next) }
  raft.receive(append([0, 0], 1, [...entries(1, [1, 1]), change]))
  restore(raft, point(2, 1, voters(1, 2)))
  expect(raft.raft.configuration).toEqual(next)
  raft.receive(append([2, 1], 2, entries(3, [2])))
  expect(raft.raft.configuration).toEqual(voters(1, 2))
})

test('5: an append that begins before the truncation point is accepted from there on', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1, 1], commit: 4, applied: 4 })
  raft.truncateTo(4)
  raft.receive(append([1, 1], 1, entries(2, [1, 1, 1, 1]), 5))
  expect([raft.raft.lastIndex, raft.raft.commit]).toEqual([5, 5])
})

test('4.2.1: an uninitialized replica rejects appends, requests a snapshot, and neither votes nor campaigns', () => {
  const raft = new Replica({ configuration: EMPTY_CONFIGURATION })
  raft.receive(append([0, 0], 1, entries(1, [1])))
  expect(raft.drain()).toMatchObject([{ type: 'appendRejected', needsSnapshot: true }])
  const place = { lastIndex: index(9), lastTerm: term(9) }
  raft.tick(testConfig.electionTicksMin)
  raft.receive({ type: 'vote', from: 3, term: term(9), ...place, transfer: true })
  raft.receive({ type: 'preVote', from: 3, term: term(9), ...place })
  expect(raft.drain()).toEqual([])
  for (let n = 0; n < 100; n += 1) raft.tick(1)
  expect([raft.raft.role, raft.raft.term]).toEqual(['follower', 1])
})

test('4.2.1: an uninitialized replica with votesKnown votes once per term, but still rejects appends', () => {
  const raft = new Replica({ configuration: EMPTY_CONFIGURATION, votesKnown: true })
  const place = { lastIndex: index(9), lastTerm: term(8) }
  raft.receive({ type: 'preVote', from: 3, term: term(9), ...place })
  raft.receive({ type: 'vote', from: 3, term: term(9), ...place, transfer: false })
  raft.receive({ type: 'vote', from: 2, term: term(9), ...place, transfer: false })
  expect(raft.drain()).toMatchObject([
    { type: 'preVoteReply', to: 3, granted: true },
    { type: 'voteReply', to: 3, granted: true },
    { type: 'voteReply', to: 2, granted: false },
  ])
  raft.receive(append([0, 0], 9, entries(1, [9])))
  expect(raft.drain()).toMatchObject([{ type: 'appendRejected', needsSnapshot: true }])
  for (let n = 0; n < 100; n += 1) raft.tick(1)
  expect([raft.raft.role, raft.raft.term]).toEqual(['follower', 9])
})

test('4.2.1: a rejection from before the snapshot does not request a second one', () => {
  const raft = leaderOfTruncated()
  raft.receiveAck(2, 6)
  raft.receive(rejection(6, [0, 0], true))
  expect([state(raft)?.state, snapshotRequests(raft)]).toEqual(['replicate', []])
})

test('5: a replica that was down while the log was truncated catches up with a snapshot', () => {
  const cluster = new Cluster({ configuration: three, seed: 12 })
  const leader = cluster.elect(1)
  cluster.node(3).crash()
  for (let n = 0; n < 9; n += 1) {
    cluster.propose(leader)
    cluster.settle()
  }
  leader.checkpoint(1)
  cluster.node(3).start()
  cluster.run(40)
  expect(cluster.node(3).appliedIndex).toBe(leader.raft.lastIndex)
  expect(cluster.node(3).disk.truncated.index).toBeGreaterThan(5)
})

test('a corrupt configuration entry takes effect once it is repaired', () => {
  const next = configuration({ voters: [1, 2, 3], learners: [4] })
  const raft = new Replica({ configuration: three, log: [1, 1], term: 1 })
  expect(raft.raft.configuration).toEqual(three)
  const lost = { ...entry({ index: 2, term: 1 }), kind: 'configuration' as const, payload: encodeConfiguration(next) }
  raft.raft.repaired({ ...lost, term: term(2) })
  expect(raft.raft.configuration).toEqual(three)
  raft.raft.repaired(lost)
  expect(raft.raft.configuration).toEqual(next)
})
