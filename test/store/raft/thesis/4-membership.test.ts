import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Version } from '../../../../src/common/base/ids.js'
import { isValidTransition } from '../../../../src/store/raft/configurations.js'
import type { Configuration, Entry } from '../../../../src/store/raft/types.js'
import { Cluster } from '../cluster.js'
import { configuration, encodeConfiguration, replica, voters } from '../configuration.js'
import { entry, index, ofType, Replica, type TestMessage, term } from '../replica.js'

const three = voters(1, 2, 3)

function configurationEntry(at: { index: number; term: number }, next: Configuration): Entry {
  return { ...entry(at), kind: 'configuration', payload: encodeConfiguration(next) }
}

function append(
  previous: readonly [number, number],
  inTerm: number,
  entries: readonly Entry[],
  commit = 0,
): TestMessage {
  const [previousIndex, previousTerm] = [index(previous[0]), term(previous[1])]
  const place = { previousIndex, previousTerm, commit: index(commit), allPersisted: index(0) }
  return { type: 'append', from: 2, term: term(inTerm), ...place, entries }
}

/** A leader that has committed its no-op, and so may propose configuration changes. */
class Leader extends Replica {
  constructor(configuration: Configuration, log: readonly number[] = []) {
    super({ configuration, log })
    const others = [...configuration.voters, ...configuration.outgoing].filter((id) => id !== 1)
    this.becomeLeader(...others)
    for (const id of others) this.receiveAck(id, this.raft.lastIndex)
    this.drain()
  }

  change(next: Configuration): boolean {
    const timestamp = (this.raft.lastTimestamp + 1) as Version
    return this.raft.propose({ kind: 'configuration', timestamp, payload: encodeConfiguration(next) }) !== null
  }
}

test('4.1: a configuration takes effect when it is appended, and ends when its entry is truncated', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  const four = configuration({ voters: [1, 2, 3], learners: [4] })
  raft.receive(append([0, 0], 1, [entry({ index: 1, term: 1 }), configurationEntry({ index: 2, term: 1 }, four)]))
  expect(raft.raft.commit).toBe(0)
  expect(raft.raft.configuration).toEqual(four)
  raft.receive(append([1, 1], 2, [entry({ index: 2, term: 2 })]))
  expect(raft.raft.configuration).toEqual(three)
})

test('4.1: after a restart the last configuration of the log is in effect, committed or not', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  const changes = [configuration({ voters: [1, 2, 3], learners: [4] }), configuration({ voters: [1, 2] })]
  raft.receive(append([0, 0], 1, [configurationEntry({ index: 1, term: 1 }, changes[0]!)], 1))
  raft.receive(append([1, 1], 1, [configurationEntry({ index: 2, term: 1 }, changes[1]!)], 1))
  raft.drain()
  raft.crash()
  raft.start()
  expect(raft.raft.configuration).toEqual(changes[1])
  raft.receive(append([1, 1], 2, [entry({ index: 2, term: 2 })]))
  expect(raft.raft.configuration).toEqual(changes[0])
})

test("4.1: no change before an entry of the leader's term is committed", () => {
  const raft = new Replica({ configuration: three, log: [1] })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  expect(raft.raft.canChangeConfiguration()).toBe(false)
  const payload = encodeConfiguration(configuration({ voters: [1, 2] }))
  expect(raft.raft.propose({ kind: 'configuration', timestamp: 99_999 as Version, payload })).toBe(null)
  raft.receiveAck(2, 2)
  expect(raft.raft.canChangeConfiguration()).toBe(true)
})

test('4.1: only one change at a time', () => {
  const raft = new Leader(three)
  expect(raft.change(configuration({ voters: [1, 2, 3], learners: [4] }))).toBe(true)
  expect(raft.raft.canChangeConfiguration()).toBe(false)
  expect(raft.change(configuration({ voters: [1, 2, 3] }))).toBe(false)
  raft.drain()
  raft.receiveAck(3, 2)
  expect(raft.raft.canChangeConfiguration()).toBe(true)
})

test('4.1: the majorities of a configuration and its successor always overlap', async () => {
  const ids = fc.uniqueArray(fc.integer({ min: 1, max: 5 }).map(replica), { minLength: 1, maxLength: 4 })
  const sets = fc.record({ voters: ids, outgoing: fc.oneof(fc.constant([]), ids), learners: fc.constant([]) })
  const pairs = fc.tuple(sets, sets, fc.constantFrom('any', 'into', 'out of')).map(([current, next, kind]) => {
    if (kind === 'into') return { current: { ...current, outgoing: [] }, next: { ...next, outgoing: current.voters } }
    return { current, next: kind === 'out of' ? { ...current, outgoing: [] } : next }
  })
  let followed = 0
  await fc.assert(
    fc.property(pairs, ({ current, next }) => {
      if (!isValidTransition(current, next)) return true
      followed += 1
      return quorums(current).every((one) => quorums(next).every((other) => (one & other) !== 0))
    }),
    { seed: 41, numRuns: 3_000 },
  )
  expect(followed).toBeGreaterThan(1_000)
})

/** Every subset of the five replicas, as bits, that has more than half of each voter set. */
function quorums({ voters, outgoing }: Configuration): number[] {
  const sets = [voters, outgoing].filter((set) => set.length > 0)
  const has = (bits: number, id: number) => ((bits >> id) & 1) === 1
  const isQuorum = (bits: number) => sets.every((set) => set.filter((id) => has(bits, id)).length * 2 > set.length)
  return Array.from({ length: 64 }, (_, bits) => bits).filter(isQuorum)
}

test.each([
  ['allows adding one voter', three, voters(1, 2, 3, 4), true],
  ['allows removing one voter', three, voters(1, 2), true],
  ['rejects swapping a voter in one step', three, voters(1, 2, 4), false],
  ['rejects an empty voter set', three, voters(), false],
  ['rejects a duplicate voter', three, voters(1, 2, 2), false],
  ['rejects a voter that is also a learner', three, configuration({ voters: [1, 2, 3], learners: [3] }), false],
  ['allows entering a joint configuration', three, configuration({ voters: [1, 4], outgoing: [1, 2, 3] }), true],
  [
    'rejects a joint configuration with the wrong outgoing voters',
    three,
    configuration({ voters: [1, 2], outgoing: [1, 2] }),
    false,
  ],
  ['allows leaving a joint configuration', configuration({ voters: [1, 4], outgoing: [1, 2, 3] }), voters(1, 4), true],
  ['rejects reverting to the outgoing voters', configuration({ voters: [1, 4], outgoing: [1, 2, 3] }), three, false],
  [
    'rejects going from one joint configuration to another',
    configuration({ voters: [1, 4], outgoing: [1, 2, 3] }),
    configuration({ voters: [1], outgoing: [1, 4] }),
    false,
  ],
])('4.1, 4.3: %s', (_, current, next, may) => {
  expect(isValidTransition(current, next)).toBe(may)
})

test('4.2.1: a new replica is a learner first, gets the log, and votes after it has acknowledged some of it', () => {
  const raft = new Leader(three)
  expect(raft.change(voters(1, 2, 3, 4))).toBe(false)
  raft.change(configuration({ voters: [1, 2, 3], learners: [4] }))
  expect(ofType(raft.drain(), 'append').some(({ to }) => to === 4)).toBe(true)
  raft.receiveAck(2, 2)
  expect(raft.raft.commit).toBe(2)
  expect(raft.change(voters(1, 2, 3, 4))).toBe(false)
  raft.receiveAck(4, 2)
  expect(raft.change(voters(1, 2, 3, 4))).toBe(true)
})

test('4.2.1: a learner does not count towards majorities, neither for commits nor for votes nor for reads', () => {
  const raft = new Leader(configuration({ voters: [1, 2, 3], learners: [4, 5, 6] }))
  raft.propose()
  raft.raft.readIndex(1)
  raft.drain()
  for (const from of [4, 5, 6]) {
    raft.receiveAck(from, 2)
    raft.receive({ type: 'heartbeatReply', from, term: term(1), round: 1, lastIndex: index(2) })
  }
  expect(raft.raft.commit).toBe(1)
  expect(raft.take()?.reads ?? []).toEqual([])
})

test('4.2.2: a removed leader leads until that is committed, without counting itself, and transfers leadership', () => {
  const raft = new Leader(three)
  expect(raft.change(configuration({ voters: [2, 3] }))).toBe(true)
  raft.drain()
  raft.receiveAck(2, 2)
  expect([raft.raft.role, raft.raft.commit]).toEqual(['leader', 1])
  raft.receiveAck(3, 2)
  expect([raft.raft.role, raft.raft.commit]).toEqual(['follower', 2])
  expect(ofType(raft.drain(), 'timeoutNow').map(({ to }) => to)).toEqual([2])
})

test('4.2.2: a replica removed by a change that may not be committed campaigns, and leads to commit it', () => {
  const cluster = new Cluster({ configuration: voters(1, 2), seed: 7 })
  const leader = cluster.elect(1)
  expect(cluster.change(leader, configuration({ voters: [2] }))).toBe(true)
  cluster.collect(leader)
  cluster.persist(leader)
  cluster.wire = []
  leader.crash()
  leader.start()
  cluster.run(60)
  expect(cluster.node(2).raft.role).toBe('leader')
  expect(cluster.node(2).raft.configuration).toEqual(voters(2))
})

test('4.2.2: a replica removed by a committed change never campaigns', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append([0, 0], 1, [configurationEntry({ index: 1, term: 1 }, voters(2, 3))], 1))
  raft.tick(1)
  for (let n = 0; n < 100; n += 1) raft.tick(1)
  expect(raft.raft.role).toBe('follower')
})

test('4.2.3: a voter that is unaware of its removal does not disrupt the group', () => {
  const cluster = new Cluster({ configuration: three, seed: 9 })
  const leader = cluster.elect(1)
  cluster.change(leader, voters(1, 2))
  const isFor3 = ({ to }: { to: number }) => to === 3
  for (let n = 0; n < 100; n += 1) {
    cluster.tick()
    for (const node of cluster.runningNodes) cluster.collect(node)
    for (const node of cluster.runningNodes) while (node.inFlight.length > 0) cluster.persist(node)
    for (const message of cluster.wire.splice(0)) if (!isFor3(message) || message.from === 2) cluster.deliver(message)
  }
  expect(cluster.node(3).raft.configuration).toEqual(three)
  expect(cluster.node(3).raft.role).toBe('preCandidate')
  expect([leader.raft.role, leader.raft.term]).toEqual(['leader', 1])
})

test.each([1, 2, 3, 4])(
  '4.2.4: at every step of a replacement, replica %i may go down with the change in some logs only',
  (down) => {
    const cluster = new Cluster({ configuration: three, seed: 40 + down })
    cluster.elect(1)
    cluster.addNode(4, null).start({ kind: 'follow' }, true)
    const steps = [
      configuration({ voters: [1, 2, 3], learners: [4] }),
      configuration({ voters: [1, 2, 4], outgoing: [1, 2, 3] }),
      voters(1, 2, 4),
    ]
    for (const step of steps) {
      expect(cluster.change(cluster.leaders[0]!, step)).toBe(true)
      cluster.collect(cluster.leaders[0]!)
      cluster.node(down).crash()
      cluster.run(60)
      expect(cluster.leaders).toHaveLength(1)
      const leader = cluster.leaders[0]!
      expect(cluster.propose(leader)).toBe(true)
      cluster.settle()
      expect(leader.raft.commit).toBe(leader.raft.lastIndex)
      // If the old leader was the only one with this change and has crashed, the change is lost and must be proposed
      // again.
      if (JSON.stringify(leader.raft.configuration) !== JSON.stringify(step)) cluster.change(leader, step)
      cluster.node(down).start()
      cluster.run(30)
      expect(cluster.leaders[0]!.raft.configuration).toEqual(step)
    }
  },
)

test('4.3: in a joint configuration elections need both majorities', () => {
  const raft = new Replica({ configuration: configuration({ voters: [1, 4, 5], outgoing: [1, 2, 3] }) })
  raft.expireElectionTimeout()
  const grant = (from: number) => raft.receive({ type: 'preVoteReply', from, term: term(1), granted: true })
  grant(4)
  grant(5)
  expect(raft.raft.role).toBe('preCandidate')
  grant(2)
  expect(raft.raft.role).toBe('candidate')
})

test('4.3: a joint configuration can only be left, by any leader, once it is committed', () => {
  const joint = configuration({ voters: [1, 4, 5], outgoing: [1, 2, 3] })
  const raft = new Leader(joint)
  expect(raft.change(three)).toBe(false)
  expect(raft.change(configuration({ voters: [1, 4], outgoing: [1, 4, 5] }))).toBe(false)
  expect(raft.change(voters(1, 4, 5))).toBe(true)
  expect(raft.raft.status().progress.map(({ replica }) => replica)).toEqual([4, 5])
})

test('4.3: a follower that has appended the entry leaving a joint configuration cannot be elected by the old voters', () => {
  // The voters change from 1, 2, 3 to 1, 4, 5. Replica 1 has the entry that leaves the joint configuration, but does
  // not know whether it is committed.
  const raft = new Replica({ configuration: configuration({ voters: [1, 4, 5], outgoing: [1, 2, 3] }), log: [1] })
  raft.receive(append([1, 1], 1, [configurationEntry({ index: 2, term: 1 }, voters(1, 4, 5))]))
  raft.drain()
  raft.expireElectionTimeout()
  for (const from of [2, 3]) raft.receive({ type: 'preVoteReply', from, term: term(2), granted: true })
  expect(raft.raft.role).toBe('preCandidate')
  expect(new Set(ofType(raft.drain(), 'preVote').map(({ to }) => to))).toEqual(new Set([4, 5]))
})

test('6.4: a read whose round is open during a membership change is confirmed by majorities of the current configuration', () => {
  const raft = new Leader(configuration({ voters: [1, 2, 3], learners: [4, 5] }))
  raft.receiveAck(4, 1)
  raft.receiveAck(5, 1)
  raft.raft.readIndex(1)
  raft.drain()
  raft.change(configuration({ voters: [1, 4, 5], outgoing: [1, 2, 3] }))
  const answer = (from: number) =>
    raft.receive({ type: 'heartbeatReply', from, term: term(1), round: 1, lastIndex: index(2) })
  answer(2)
  expect(raft.take()?.reads).toEqual([])
  answer(4)
  expect(raft.take()?.reads).toEqual([{ context: 1, index: 1 }])
})

test('a rejected change has no effect', () => {
  const raft = new Leader(three)
  const before = [raft.raft.lastIndex, raft.raft.status().progress.length]
  expect(raft.change(voters(1, 8, 9))).toBe(false)
  expect([raft.raft.lastIndex, raft.raft.status().progress.length]).toEqual(before)
})
