import { expect, test } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import type { Message } from '../../../src/store/raft/types.js'
import { Cluster } from './cluster.js'
import { replica, voters } from './configuration.js'
import { testConfig } from './node.js'
import { entries, index, ofType, Replica, type TestMessage, term } from './replica.js'

const three = voters(1, 2, 3)

interface AppendFields {
  readonly term: number
  readonly previous: readonly [index: number, term: number]
  readonly terms?: readonly number[]
  readonly commit?: number
  readonly allPersisted?: number
}

const append = (from: number, { previous, ...fields }: AppendFields): TestMessage => ({
  type: 'append',
  from,
  term: term(fields.term),
  previousIndex: index(previous[0]),
  previousTerm: term(previous[1]),
  entries: entries(previous[0] + 1, fields.terms ?? []),
  commit: index(fields.commit ?? 0),
  allPersisted: index(fields.allPersisted ?? 0),
})

/** [to, previous index, number of entries] of each append. */
const sent = (messages: readonly Message[], to?: number) =>
  ofType(messages, 'append')
    .filter((message) => to === undefined || message.to === to)
    .map((message) => [message.to, message.previousIndex, message.entries.length])

/** Lets a peer answer heartbeats for `intervals`, and returns the messages sent to it. */
function heartbeats(raft: Replica, from: number, intervals: number): readonly Message[] {
  const messages: Message[] = []
  for (let n = 0; n < intervals; n += 1) {
    raft.tick(testConfig.heartbeatTicks)
    for (const { to, round } of ofType(raft.drain(), 'heartbeat')) {
      if (to !== from) continue
      raft.receive({ type: 'heartbeatReply', from, term: raft.raft.term, round, lastIndex: raft.raft.lastIndex })
    }
    messages.push(...raft.drain())
  }
  return messages
}

test("3.6.2: a new leader's first entry has its own term and a higher timestamp than the whole log", () => {
  const raft = new Replica({ configuration: three, log: [1, 2] })
  const [first] = ofType(raft.becomeLeader(2), 'append')
  expect(first?.previousIndex).toBe(2)
  expect(first?.entries).toMatchObject([{ index: 3, term: 3, kind: 'noop', timestamp: 2_003 }])
})

test("3.6.2: an entry of an earlier term is committed only together with one of the leader's term (figure 3.7)", () => {
  const raft = new Replica({ configuration: voters(1, 2, 3, 4, 5), log: [1, 2] })
  raft.becomeLeader(2, 3)
  raft.receiveAck(2, 2)
  raft.receiveAck(3, 2)
  expect(raft.raft.commit).toBe(0)
  raft.receiveAck(2, 3)
  expect(raft.raft.commit).toBe(0)
  raft.receiveAck(3, 3)
  expect(raft.raft.commit).toBe(3)
})

test('10.2.1: a leader sends before its own write, and counts itself only afterwards', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  expect(raft.raft.commit).toBe(1)
  raft.drain()
  raft.propose()
  const ready = raft.take()
  expect(sent(ready!.sendNow)).toEqual([[2, 1, 1]])
  raft.receiveAck(2, 2)
  expect(raft.raft.commit).toBe(1)
  raft.persist()
  expect(raft.raft.commit).toBe(2)
})

test('10.2.1: a majority of followers commits without the leader having written', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  raft.propose()
  raft.take()
  raft.receiveAck(2, 2)
  raft.receiveAck(3, 2)
  expect(raft.raft.commit).toBe(2)
  expect(raft.raft.status().persisted).toBe(1)
})

test('3.8: a follower acknowledges only written entries', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1, 1] }))
  const ready = raft.take()
  expect(ready?.sendNow).toEqual([])
  expect(ready?.sendAfterPersist).toMatchObject([{ type: 'appendAccepted', matchIndex: 2 }])
  raft.persist()
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1, 1] }))
  expect(raft.take()?.sendNow).toMatchObject([{ type: 'appendAccepted', matchIndex: 2 }])
})

test('appends received before one Ready share an acknowledgement', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(
    append(2, { term: 1, previous: [0, 0], terms: [1] }),
    append(2, { term: 1, previous: [1, 1], terms: [1] }),
  )
  expect(raft.drain()).toMatchObject([{ type: 'appendAccepted', matchIndex: 2 }])
})

test('an acknowledgement is dropped if the term has changed during the fsync', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1] }))
  const [message] = raft.take()!.sendAfterPersist
  expect(raft.raft.stillValid(message!)).toBe(true)
  raft.receive(append(3, { term: 2, previous: [0, 0], terms: [2] }))
  expect(raft.raft.stillValid(message!)).toBe(false)
  expect(raft.persist()).toEqual([])
})

test('a queued acknowledgement is dropped if the term changes', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1] }), append(3, { term: 2, previous: [5, 2] }))
  expect(raft.drain().map(({ type }) => type)).toEqual(['appendRejected'])
})

test('an entry that was replaced and appended again counts as written only after the last write', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1, 1, 1] }))
  raft.take()
  raft.receive(append(3, { term: 2, previous: [1, 1], terms: [2] }))
  raft.take()
  raft.receive(append(2, { term: 3, previous: [1, 1], terms: [1, 1] }))
  raft.take()
  raft.persist()
  expect(raft.raft.status().persisted).toBe(1)
  expect(raft.persist()).toEqual([])
  expect(raft.raft.status().persisted).toBe(1)
  expect(raft.persist()).toMatchObject([{ type: 'appendAccepted', matchIndex: 3 }])
  expect(raft.raft.status().persisted).toBe(3)
})

test("3.5: a follower commits only up to where its log is known to match the leader's", () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1] })
  raft.receive(append(2, { term: 2, previous: [1, 1], commit: 3 }))
  expect(raft.raft.commit).toBe(1)
})

test('the commit index in a heartbeat is at most what the follower has acknowledged', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.propose()
  raft.drain()
  raft.receiveAck(2, 2)
  raft.drain()
  raft.receiveAck(3, 1)
  raft.tick(testConfig.heartbeatTicks)
  expect(ofType(raft.drain(), 'heartbeat').map(({ to, commit }) => [to, commit])).toEqual([
    [2, 2],
    [3, 1],
  ])
})

test('a commit index after the end of the log is ignored', () => {
  const raft = new Replica({ configuration: three, log: [1] })
  const fields = { type: 'heartbeat', from: 2, term: term(1), allPersisted: index(0), round: 1 } as const
  raft.receive({ ...fields, commit: index(3) })
  expect(raft.raft.commit).toBe(0)
  raft.receive({ ...fields, commit: index(1) })
  expect(raft.raft.commit).toBe(1)
})

test('3.5: a late or repeated append truncates nothing', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1, 1] })
  raft.receive(append(2, { term: 1, previous: [0, 0], terms: [1, 1] }))
  expect(raft.raft.lastIndex).toBe(4)
  expect(raft.drain()).toMatchObject([{ type: 'appendAccepted', matchIndex: 2 }])
})

test('3.5: a conflict replaces the log from there on', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1, 1] })
  raft.receive(append(2, { term: 3, previous: [1, 1], terms: [1, 3] }))
  expect(raft.raft.lastIndex).toBe(3)
  raft.drain()
  expect(raft.disk.log.map(({ term }) => term)).toEqual([1, 1, 3])
})

test('an append that ends before the commit index is acknowledged up to the commit index', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 1], commit: 3, applied: 2 })
  raft.disk.truncateTo(index(2))
  raft.receive(append(2, { term: 2, previous: [0, 0], terms: [1] }))
  expect(raft.drain()).toMatchObject([{ type: 'appendAccepted', matchIndex: 3 }])
})

test('3.5: a rejection names the last entry whose term is not later than that of the rejected one', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 2, 4, 4, 4] })
  raft.receive(append(2, { term: 5, previous: [6, 3] }))
  expect(raft.drain()).toMatchObject([{ type: 'appendRejected', rejectedIndex: 6, hintIndex: 3, hintTerm: 2 }])
  raft.receive(append(2, { term: 5, previous: [9, 5] }))
  expect(raft.drain()).toMatchObject([{ type: 'appendRejected', rejectedIndex: 9, hintIndex: 6, hintTerm: 4 }])
})

test('3.5: both sides skip a whole term per round trip', () => {
  const terms = (...lengths: readonly [term: number, length: number][]) =>
    lengths.flatMap(([term, length]) => Array.from({ length }, () => term))
  const cluster = new Cluster({ configuration: three, seed: 5 })
  const write = (id: number, log: readonly number[]) => {
    const node = cluster.node(id)
    node.disk.write({
      hardState: { term: term(9), vote: null, commit: index(0) },
      restored: null,
      entries: entries(1, log),
    })
    node.crash()
    node.start({ kind: 'follow' }, true)
  }
  write(1, terms([1, 10], [4, 20], [6, 20]))
  write(2, terms([1, 10], [4, 20], [6, 20]))
  write(3, terms([1, 10], [2, 30], [3, 30]))
  let rejections = 0
  const leader = cluster.elect(1)
  for (let n = 0; n < 100 && cluster.node(3).raft.lastIndex !== leader.raft.lastIndex; n += 1) {
    cluster.collect(leader)
    cluster.round()
    rejections += ofType(cluster.wire, 'appendRejected').length
  }
  expect(cluster.node(3).disk.log.map(({ term }) => term)).toEqual([...terms([1, 10], [4, 20], [6, 20]), 10])
  expect(rejections).toBeLessThanOrEqual(2)
})

test('10.2.1: a probe is a single append; afterwards appends are pipelined within the window of messages', () => {
  const raft = new Replica({ configuration: three, config: { appendBytesMax: 1 } })
  expect(sent(raft.becomeLeader(2), 2)).toEqual([[2, 0, 1]])
  for (let n = 0; n < 6; n += 1) raft.propose()
  expect(sent(raft.drain(), 2)).toEqual([])
  raft.receiveAck(2, 1)
  expect(sent(raft.drain(), 2)).toEqual([1, 2, 3, 4].map((previous) => [2, previous, 1]))
  raft.receiveAck(2, 3)
  expect(sent(raft.drain(), 2)).toEqual([5, 6].map((previous) => [2, previous, 1]))
})

test('10.2.1: appends are pipelined within the window of bytes; a single large entry is sent alone', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  for (const bytes of [40, 30, 8, 8]) raft.propose(bytes)
  expect(sent(raft.drain(), 2)).toEqual([
    [2, 1, 1],
    [2, 2, 1],
  ])
  raft.receiveAck(2, 2)
  expect(sent(raft.drain(), 2)).toEqual([[2, 3, 2]])
})

test('lost appends and acknowledgements are detected without a timer, from the answers to heartbeats', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.propose()
  expect(sent(raft.drain(), 2)).toEqual([[2, 1, 1]])
  expect(sent(heartbeats(raft, 2, 2), 2)).toEqual([[2, 2, 0]])
  raft.receive({
    type: 'appendRejected',
    from: 2,
    term: term(1),
    rejectedIndex: index(2),
    hintIndex: index(1),
    hintTerm: term(1),
  })
  expect(sent(raft.drain(), 2)).toEqual([[2, 1, 1]])
  expect(sent(heartbeats(raft, 2, 2), 2)).toEqual([[2, 1, 1]])
})

test('rejections that are late, or concern an index known to match, have no effect', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.propose()
  raft.drain()
  const before = raft.raft.status().progress
  const reject = (rejected: number) => {
    const hint = { hintIndex: index(0), hintTerm: term(0) }
    raft.receive({ type: 'appendRejected', from: 2, term: term(1), rejectedIndex: index(rejected), ...hint })
  }
  for (const rejected of [0, 1, 7]) reject(rejected)
  expect(raft.raft.status().progress).toEqual(before)
  reject(2)
  expect(raft.raft.status().progress[0]).toMatchObject({
    replica: 2,
    match: 1,
    next: 2,
    state: 'probe',
    hasLostEntries: false,
  })
})

test('an unreachable peer is probed again when it answers heartbeats', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.drain()
  raft.raft.reportUnreachable(replica(2))
  raft.propose()
  expect(sent(raft.drain(), 2)).toEqual([])
  expect(raft.raft.status().progress[0]?.state).toBe('probe')
  expect(sent(heartbeats(raft, 2, 1), 2)).toEqual([[2, 1, 1]])
})

test("a peer's match index is reset when its incarnation changes", () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.drain()
  raft.receive({ type: 'heartbeatReply', from: 2, incarnation: 77, term: term(1), round: 0, lastIndex: index(1) })
  expect(raft.raft.status().progress[0]).toMatchObject({ match: 0, next: 2, state: 'probe' })
  expect(sent(raft.drain(), 2)).toEqual([[2, 1, 0]])
  raft.receive({ type: 'appendAccepted', from: 2, incarnation: 77, term: term(1), matchIndex: index(1) })
  expect(raft.raft.status().progress[0]).toMatchObject({ match: 1, state: 'replicate', hasLostEntries: false })
})

test('a peer that loses acknowledged entries without restarting no longer counts towards quorums', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.tick(testConfig.heartbeatTicks)
  const { round } = ofType(raft.drain(), 'heartbeat')[0]!
  raft.receive({ type: 'heartbeatReply', from: 2, term: term(1), round, lastIndex: index(0) })
  expect(raft.raft.status().progress[0]).toMatchObject({ replica: 2, match: 0, hasLostEntries: true })
  raft.propose()
  expect(sent(raft.drain(), 2)).toEqual([])
  raft.receiveAck(2, 2)
  expect(raft.raft.commit).toBe(1)
  raft.receiveAck(3, 2)
  expect(raft.raft.commit).toBe(2)
})

test('a reordered heartbeat reply is not mistaken for lost entries', () => {
  const raft = new Replica({ configuration: three })
  raft.becomeLeader(2)
  raft.tick(testConfig.heartbeatTicks)
  const { round } = ofType(raft.drain(), 'heartbeat')[0]!
  raft.receiveAck(2, 1)
  raft.receive({ type: 'heartbeatReply', from: 2, term: term(1), round, lastIndex: index(0) })
  expect(raft.raft.status().progress[0]).toMatchObject({ match: 1, hasLostEntries: false })
})

test('the leader knows the lowest index that all replicas have on disk, and followers remember it', () => {
  const raft = new Replica({ configuration: { ...three, learners: [replica(4)] } })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  expect(raft.raft.allPersisted).toBe(0)
  raft.receiveAck(4, 1)
  expect(raft.raft.allPersisted).toBe(1)
  const follower = new Replica({ configuration: three, log: [1, 1] })
  follower.receive(append(2, { term: 1, previous: [2, 1], allPersisted: 2 }))
  follower.receive(append(2, { term: 1, previous: [2, 1], allPersisted: 1 }))
  expect(follower.raft.allPersisted).toBe(2)
  follower.receive(append(2, { term: 1, previous: [2, 1], allPersisted: 9 }))
  expect(follower.raft.allPersisted).toBe(2)
})

test('4.2.1: learners get every entry but do not count towards majorities', () => {
  const raft = new Replica({ configuration: { ...three, learners: [replica(4)] } })
  expect(sent(raft.becomeLeader(2), 4)).toEqual([[4, 0, 1]])
  raft.receiveAck(4, 1)
  expect(raft.raft.commit).toBe(0)
})

test('4.3: in a joint configuration both majorities must have an entry', () => {
  const joint = { voters: [1, 2, 3].map(replica), outgoing: [1, 4, 5].map(replica), learners: [] }
  const raft = new Replica({ configuration: joint })
  raft.becomeLeader(2, 4)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  expect(raft.raft.commit).toBe(0)
  raft.receiveAck(5, 1)
  expect(raft.raft.commit).toBe(1)
})

test('acknowledgements of unknown replicas and of other terms are ignored', () => {
  const raft = new Replica({ configuration: three, log: [1], term: 3 })
  raft.becomeLeader(2)
  raft.receiveAck(9, 2)
  raft.receive({ type: 'appendAccepted', from: 2, term: term(1), matchIndex: index(2) })
  expect(raft.raft.commit).toBe(0)
})

test('only a leader accepts proposals, each with a higher timestamp than the last', () => {
  const raft = new Replica({ configuration: three })
  const payload = new Uint8Array(1)
  expect(raft.raft.propose({ kind: 'commands', timestamp: 5 as Version, payload })).toBe(null)
  raft.becomeLeader(2)
  expect(raft.raft.propose({ kind: 'commands', timestamp: 5 as Version, payload })).toEqual({ index: 2, term: 1 })
  expect(raft.raft.lastTimestamp).toBe(5)
  expect(() => raft.raft.propose({ kind: 'commands', timestamp: 5 as Version, payload })).toThrow(
    'timestamps must increase',
  )
})

test('committed entries are returned in bounded batches, from disk and then from memory', () => {
  const raft = new Replica({
    configuration: voters(1),
    log: [1, 1, 1],
    applied: 1,
    commit: 1,
    config: { tailBytesMax: 900 },
  })
  raft.becomeLeader()
  raft.propose(30)
  raft.propose(30)
  raft.drain()
  expect(raft.raft.commit).toBe(6)
  const pieces: number[][] = []
  for (let from = 2; from <= 6;) {
    const piece = raft.raft.committedEntries({ from: index(from), bytesMax: 2 }).map(({ index }) => index)
    pieces.push(piece)
    from += piece.length
  }
  expect(pieces).toEqual([[2, 3], [4], [5], [6]])
  expect(raft.raft.committedEntries({ from: index(7), bytesMax: 2 })).toEqual([])
})

test('a full entry cache evicts stable entries even before they are applied, and they are read back from disk', () => {
  const raft = new Replica({ configuration: three, config: { tailBytesMax: 500, appendBytesMax: 100 } })
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  const reads: number[] = []
  const fromDisk = raft.disk.entries.bind(raft.disk)
  raft.disk.entries = (bounds) => {
    reads.push(bounds.from)
    return fromDisk(bounds)
  }
  for (let n = 0; n < 5; n += 1) {
    raft.propose(6)
    raft.drain()
    raft.receiveAck(2, 2 + n)
    expect(raft.raft.evictableBytes).toBeLessThanOrEqual(500)
  }
  expect([raft.raft.commit, raft.appliedIndex, reads]).toEqual([6, 0, []])
  expect(raft.apply().map(({ index }) => index)).toEqual([1, 2, 3, 4, 5, 6])
  expect(reads[0]).toBe(1)
  raft.receive({ type: 'heartbeatReply', from: 3, incarnation: 9, term: term(1), round: 0, lastIndex: index(0) })
  raft.receiveAck(3, 1)
  expect(raft.drain().some(({ type, to }) => type === 'append' && to === 3)).toBe(true)
})

test('entries that all replicas have on disk are dropped from memory when they are applied', () => {
  const raft = new Replica({ configuration: three, config: { tailBytesMax: 5_000 } })
  raft.becomeLeader(2)
  raft.propose(6)
  raft.drain()
  raft.receiveAck(2, 2)
  raft.apply()
  expect(raft.raft.evictableBytes).toBeGreaterThan(0)
  raft.receiveAck(3, 2)
  expect(raft.raft.evictableBytes).toBe(0)
})

test('3.4: two leaders in one term fail an assertion', () => {
  const raft = new Replica({ configuration: three, term: 1 })
  raft.receive(append(2, { term: 1, previous: [0, 0] }))
  expect(() => raft.receive(append(3, { term: 1, previous: [0, 0] }))).toThrow('two leaders in one term')
})

test('an entry that does not follow the last one in index, term and timestamp fails an assertion', () => {
  const raft = new Replica({ configuration: three, log: [3] })
  expect(() => raft.receive(append(2, { term: 3, previous: [1, 3], terms: [2] }))).toThrow(
    'log terms must not decrease',
  )
  const gap = { ...append(2, { term: 3, previous: [1, 3] }), entries: entries(3, [3]) } as TestMessage
  expect(() => raft.receive(gap)).toThrow('a gap in the log')
})

test('a replica with nothing to do returns no Ready, whatever its role', () => {
  const raft = new Replica({ configuration: three })
  expect(raft.take()).toBe(null)
  raft.becomeLeader(2)
  raft.receiveAck(2, 1)
  raft.receiveAck(3, 1)
  raft.drain()
  if (raft.raft.ticksUntilDue > 1) raft.raft.tick(raft.raft.ticksUntilDue - 1)
  expect(raft.take()).toBe(null)
  raft.tick(1)
  expect(raft.take()).not.toBe(null)
})

test('a change of only the commit index needs no fsync', () => {
  const raft = new Replica({ configuration: three, log: [1] })
  raft.receive(append(2, { term: 1, previous: [1, 1], commit: 1 }))
  const ready = raft.take()
  expect(ready?.hardState).toEqual({ term: 1, vote: null, commit: 1 })
  expect(ready?.mustSync).toBe(false)
  raft.raft.persisted({ hardState: ready!.hardState, restored: null, lastEntry: null })
  expect(() =>
    raft.raft.persisted({ hardState: null, restored: null, lastEntry: { index: index(1), term: term(1) } }),
  ).toThrow('no write is in flight')
})

test('5.3: learnCommitted advances the commit index only to positions that are in the log', () => {
  const raft = new Replica({ configuration: three, log: [1, 1, 2, 2] })
  raft.raft.learnCommitted([
    { index: index(4), term: term(3) },
    { index: index(5), term: term(2) },
  ])
  expect(raft.raft.commit).toBe(0)
  raft.raft.learnCommitted([
    { index: index(4), term: term(3) },
    { index: index(3), term: term(2) },
    { index: index(1), term: term(1) },
  ])
  expect(raft.raft.commit).toBe(3)
  raft.raft.learnCommitted([{ index: index(2), term: term(1) }])
  expect(raft.raft.commit).toBe(3)
})
