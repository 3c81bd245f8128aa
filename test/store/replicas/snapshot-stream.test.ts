import { describe, expect, it } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type {
  IncarnationId,
  LogIndex,
  NodeId,
  RangeId,
  ReplicaId,
  StorageId,
  Term,
} from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { neverBuggify, silentLogger } from '../../../src/common/base/ports.js'
import { TransactionTable } from '../../../src/store/kv/transactions/table.js'
import type { ChangeLogRecord, StateRecord } from '../../../src/store/kv/types.js'
import { SnapshotReceiver } from '../../../src/store/replicas/background/snapshots/receiver.js'
import { SnapshotSender } from '../../../src/store/replicas/background/snapshots/sender.js'
import { SnapshotThrottle } from '../../../src/store/replicas/background/snapshots/throttle.js'
import { hasSlot } from '../../../src/store/replicas/background/snapshots/urgency.js'
import type {
  PeerMessage,
  SnapshotChunkMessage,
  SnapshotOfferMessage,
  SnapshotProgress,
} from '../../../src/store/replicas/base/ports.js'
import { URGENCY } from '../../../src/store/replicas/base/ports.js'
import { NO_PROGRESS } from '../../../src/store/replicas/base/state/slices.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { RecordId, StateBatch, StateStore } from '../../../src/store/storage/types.js'
import { previous } from '../../support/change-log.js'
import { k, v } from './requests.js'

const range = 2 as RangeId
const [leader, learner] = [1 as ReplicaId, 4 as ReplicaId]
const [from, to] = [1 as NodeId, 3 as NodeId]
const storage = 5 as StorageId

const records = Array.from(
  { length: 10 },
  (_, at): StateRecord => ({ key: k(`k${at}`), version: v(at + 1), codec: 'bytes', value: Uint8Array.of(at) }),
)

/** Returns three records per page. Can hold back its answers until they are released. */
class FakeState {
  reads = 0
  isCorrupt = false
  hasChangeLog = false
  /** Records removed by a deletion that was started before the snapshot. */
  gone = new Set<string>()
  /** Reads that are held back, or null if reads are answered immediately. */
  slow: (() => void)[] | null = null

  readSnapshot(
    page: { after: { key: string } | null },
    done: (records: readonly StateRecord[] | null, more: boolean) => void,
  ) {
    this.reads++
    if (this.isCorrupt) return done(null, false)
    const rest = records.filter(({ key }) => key > (page.after?.key ?? '') && !this.gone.has(key))
    const answer = () => done(rest.slice(0, 3), rest.length > 3)
    if (this.slow === null) answer()
    else this.slow.push(answer)
  }

  /** One change log record for each data record, two per page. */
  readChangeLog(
    { from: above, to: upTo }: { from: number; to: number },
    done: (found: readonly ChangeLogRecord[], more: boolean) => void,
  ) {
    if (!this.hasChangeLog) return done([], false)
    const rest = records.filter(({ version }) => version > above && version <= upTo)
    const found = rest.slice(0, 2).map(({ key, version }) => ({
      timestamp: version,
      outcomes: [],
      previous,
      changes: [{ key, version }],
    }))
    done(found, rest.length > 2)
  }

  /** Returns one record, as if there were no room for more. */
  readRecordsById(names: readonly RecordId[], _: unknown, done: (found: readonly StateRecord[]) => void) {
    done(records.filter(({ key }) => key === names[0]!.key))
  }
}

const bookkeeping = {
  descriptor: { range, span: { start: k('a'), end: k('z') }, generation: 1, replicas: [] },
  clock: v(10),
  expiryThreshold: v(0),
  gcThreshold: v(3),
  lineage: null,
  expiring: null,
  open: [],
  lastLogged: 0 as never,
  splits: [],
  digest: 6,
}

/** Sums by metric name and labels. */
function counting() {
  const counted: Record<string, number> = {}
  const metrics = {
    count(name: string, by: number, label = '') {
      const sum = `${name} ${label}`
      counted[sum] = (counted[sum] ?? 0) + by
    },
  }
  return { counted, metrics }
}

function throttleOf(monotonicMs: () => number, load = { pauseMs: 0, writeBufferBytes: 0 }): SnapshotThrottle {
  const overload = Object.assign(load, { backOff: () => void Object.assign(load, { pauseMs: 1_000 }) })
  const writeBufferBytes = () => load.writeBufferBytes
  return new SnapshotThrottle({
    limits,
    overload,
    writeBufferBytes,
    bytesPerSecond: () => 10_000,
    tick: () => 0,
    monotonicMs,
  })
}

function senderFixture({
  bytesPerSecond = 1e9,
  incarnation = 0,
  snapshotMsMax = limits.snapshotMsMax,
  progress = [] as object[],
  voters = [] as number[],
} = {}) {
  const { counted, metrics } = counting()
  const state = new FakeState()
  const sent: PeerMessage[] = []
  const results: (number | null)[] = []
  let nowMs = 0
  const replica = {
    range,
    id: leader,
    hasState: true,
    applied: 7,
    appliedTerm: 2,
    machine: { bookkeeping },
    storages: [{ span: bookkeeping.descriptor.span, storage: 1 }],
    nodeOf: () => to,
    syncTicks: () => {},
    raft: {
      term: 3,
      status: () => ({ progress, configuration: { voters, outgoing: [] } }),
      reportSnapshot: (_: ReplicaId, done: { index: LogIndex } | null) => results.push(done?.index ?? null),
    },
  } as unknown as Replica
  const sender = new SnapshotSender({
    bytesOf: () => null,
    throttle: throttleOf(() => nowMs),
    incarnation: incarnation as IncarnationId,
    state: state as unknown as StateStore,
    encodeChunk: (chunk) => Uint8Array.from(Buffer.from(JSON.stringify(chunk.records.map(({ key }) => key)))),
    send: (_, message) => sent.push(message),
    monotonicMs: () => nowMs,
    markActive: () => {},
    logger: silentLogger,
    metrics,
    limits: { ...limits, snapshotChunkBytes: 1_000, snapshotMsMax, snapshotBytesPerSecondMax: bytesPerSecond },
  })
  const pull = (sequence: number, id = 1, progress: SnapshotProgress | null = null) =>
    sender.onPull(to, { type: 'snapshotPull', range, from: learner, to: leader, id, sequence, progress })
  const chunks = () => sent.filter((message): message is SnapshotChunkMessage => message.type === 'snapshotChunk')
  const advance = (ms: number) => {
    nowMs += ms
    sender.poll()
  }
  return { state, sent, results, replica, sender, pull, chunks, advance, counted }
}

describe('snapshots are counted', () => {
  it('when sent, by result and with the size of their chunks', () => {
    const { sender, replica, pull, counted, advance, chunks } = senderFixture()
    sender.start(replica, learner)
    for (let sequence = 1; sequence <= 5; sequence++) pull(sequence)
    sender.start(replica, learner)
    sender.onRejected(to, { type: 'snapshotRejected', range, from: learner, to: leader, id: 2, reason: 'has it' })
    sender.start(replica, learner)
    advance(limits.snapshotIdleMs + 1)
    expect(counted).toEqual({
      'snapshot_bytes_total out': chunks().reduce((sum, { bytes }) => sum + bytes.length, 0),
      'snapshots_total out done': 1,
      'snapshots_total out rejected': 1,
      'snapshots_total out failed': 1,
    })
  })

  it('when received, too', () => {
    const { offer, allocated, chunk, written, installs, counted, advance } = receiverFixture()
    offer()
    allocated()
    chunk(1, true)
    written()
    installs[0]!(true)
    offer({ to: 5 as ReplicaId })
    offer({ id: 2 })
    allocated()
    advance(limits.snapshotIdleMs + 1)
    expect(counted).toEqual({
      'snapshot_bytes_total in': 1,
      'snapshots_total in done': 1,
      'snapshots_total in rejected': 1,
      'snapshots_total in failed': 1,
    })
  })
})

describe('a snapshot being sent', () => {
  it.each([
    ['all voters are healthy', {}, URGENCY.move],
    ['a voter does not answer', { silentTicks: limits.electionTicksMin }, URGENCY.repair],
    ['a voter is being probed', { state: 'probe' }, URGENCY.repair],
    ['a voter has its log but no state', { needsSnapshot: true }, URGENCY.repair],
    ['a voter is gone, and a learner is there', { replica: 14 }, URGENCY.repair],
  ])('is a repair only if the range is under-replicated: %s', (_, third, urgency) => {
    const healthy = { replica: 12, state: 'replicate', silentTicks: 0, needsSnapshot: false }
    const progress = [healthy, { ...healthy, replica: 13, ...third }]
    const { sender, replica, pull, chunks } = senderFixture({ progress, voters: [leader, 12, 13] })
    sender.start(replica, learner)
    pull(1)
    expect(chunks()[0]!.urgency).toBe(urgency)
  })

  it('is read only when it is pulled, chunk by chunk, and is done when the chunk after the last is requested', () => {
    const { sender, replica, state, pull, chunks, results } = senderFixture()
    sender.start(replica, learner)
    expect(state.reads).toBe(0)
    for (let sequence = 1; sequence <= 4; sequence++) pull(sequence)
    expect(chunks().map(({ sequence, last }) => [sequence, last])).toEqual([
      [1, false],
      [2, false],
      [3, false],
      [4, true],
    ])
    expect(chunks().flatMap(({ bytes }) => JSON.parse(Buffer.from(bytes).toString()))).toEqual(
      records.map(({ key }) => key),
    )
    expect([results, sender.pinnedStates]).toEqual([[], [bookkeeping]])
    pull(5)
    expect([results, sender.pinnedStates, sender.activeCount]).toEqual([[7], [], 0])
  })

  it('repeats a lost chunk unchanged, but not one that is too early or too late', () => {
    const { sender, replica, pull, chunks } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    pull(2)
    pull(2)
    expect(chunks()[2]).toEqual(chunks()[1])
    pull(1)
    pull(4)
    expect(chunks()).toHaveLength(3)
  })

  it('repeats the same chunk even if records were deleted meanwhile', () => {
    const { sender, replica, state, pull, chunks } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    pull(2)
    state.gone = new Set([k('k4')])
    pull(2)
    expect(chunks()[2]).toEqual(chunks()[1])
    pull(3)
    expect(JSON.parse(Buffer.from(chunks()[3]!.bytes).toString())[0]).toBe(k('k6'))
  })

  it('does not answer a repeated pull with the following chunk', () => {
    const { sender, replica, state, pull, chunks, advance } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    state.slow = []
    pull(2)
    pull(1)
    state.slow.shift()!()
    state.slow = null
    advance(100)
    for (let sequence = 3; sequence <= 5; sequence++) pull(sequence)
    const keys = chunks().flatMap(({ bytes }) => JSON.parse(Buffer.from(bytes).toString()) as string[])
    expect(chunks().map(({ sequence }) => sequence)).toEqual([1, 2, 3, 4])
    expect(keys).toEqual(records.map(({ key }) => key))
  })

  it.each([
    ['within its time limit', 2_000],
    ['beyond its time limit', limits.snapshotMsMax + 2_000],
  ])('sends a slowly read chunk exactly once, although its pull is repeated %s', (_, readMs) => {
    const { sender, replica, state, pull, chunks, advance } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    state.slow = []
    for (let ms = 0; ms < readMs; ms += 1_000) {
      pull(2)
      advance(1_000)
    }
    state.slow.shift()!()
    advance(100)
    expect(chunks().map(({ sequence }) => sequence)).toEqual([1, 2])
  })

  it('delivers a chunk before it is renewed, however late the first pull is', () => {
    const { sender, replica, pull, chunks, advance } = senderFixture({ snapshotMsMax: 1_000 })
    sender.start(replica, learner)
    advance(2_000)
    pull(1)
    expect(chunks()).toHaveLength(1)
  })

  it('is not kept alive by pulls that it cannot answer', () => {
    const { sender, replica, pull, advance, results } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    pull(2)
    advance(limits.snapshotIdleMs)
    pull(1)
    advance(1)
    expect(results).toEqual([null])
  })

  it('waits for the common rate limit', () => {
    const { sender, replica, pull, chunks, advance } = senderFixture({ bytesPerSecond: 40 })
    sender.start(replica, learner)
    for (let sequence = 1; sequence <= 3; sequence++) pull(sequence)
    expect(chunks().length).toBeLessThan(3)
    advance(5_000)
    pull(3)
    advance(5_000)
    expect(chunks().length).toBe(3)
  })

  it('is offered again if there is no reply, and aborted if there is no progress', () => {
    const { sender, replica, sent, results, advance } = senderFixture()
    sender.start(replica, learner)
    advance(1_000)
    expect(sent.filter(({ type }) => type === 'snapshotOffer')).toHaveLength(2)
    advance(limits.snapshotIdleMs)
    expect([results, sender.activeCount]).toEqual([[null], 0])
  })

  it("is offered again after its last chunk, as the receiver's final message may be lost", () => {
    const { sender, replica, pull, sent, advance, results } = senderFixture()
    sender.start(replica, learner)
    for (let sequence = 1; sequence <= 3; sequence++) pull(sequence)
    const offers = () => sent.filter(({ type }) => type === 'snapshotOffer').length
    advance(1_500)
    expect(offers()).toBe(1)
    pull(4)
    advance(500)
    expect(offers()).toBe(1)
    advance(1_000)
    expect(offers()).toBe(2)
    sender.onRejected(to, { type: 'snapshotRejected', range, from: learner, to: leader, id: 1, reason: 'has it' })
    expect(results).toEqual([null])
  })

  it('starts over for a receiver that has restarted and has none of it', () => {
    const all = senderFixture()
    all.sender.start(all.replica, learner)
    for (let sequence = 1; sequence <= 4; sequence++) all.pull(sequence)
    all.pull(1)
    expect([all.results, all.sender.activeCount]).toEqual([[null], 0])
    expect(all.sent.at(-1)).toMatchObject({ type: 'snapshotRejected', id: 1 })

    const broken = senderFixture()
    broken.sender.start(broken.replica, learner)
    broken.pull(1)
    broken.sender.peerDown(2 as NodeId)
    expect(broken.results).toEqual([])
    broken.sender.peerDown(to)
    expect([broken.results, broken.sender.activeCount]).toEqual([[null], 0])
  })

  it('sends a receiver with part of the state what was written since, and then the rest', () => {
    const { sender, replica, state, pull, chunks } = senderFixture()
    state.hasChangeLog = true
    sender.start(replica, learner)
    const held = { upTo: v(3), after: { key: k('k4'), version: v(5) } }
    for (let sequence = 1; sequence <= 4; sequence++) pull(sequence, 1, sequence === 1 ? held : null)
    const keys = chunks().map(({ bytes }) => JSON.parse(Buffer.from(bytes).toString()))
    expect(keys.slice(0, 3)).toEqual([[k('k3')], [k('k4')], []])
    expect(chunks().map((each) => each.progress)).toEqual([
      { upTo: v(4), after: held.after },
      { upTo: v(6), after: held.after },
      { upTo: v(8), after: held.after },
      { upTo: v(10), after: held.after },
    ])
    for (let sequence = 5; sequence <= 6; sequence++) pull(sequence)
    const rest = chunks().slice(4)
    expect(rest.flatMap(({ bytes }) => JSON.parse(Buffer.from(bytes).toString()))).toEqual(
      records.slice(5).map(({ key }) => key),
    )
    expect(rest.map((each) => each.progress)).toEqual([
      { upTo: v(10), after: { key: k('k7'), version: v(8) } },
      { upTo: v(10), after: null },
    ])
  })

  it('is aborted if a repeated first pull reports different progress', () => {
    const { sender, replica, state, pull, sent, results, chunks } = senderFixture()
    state.hasChangeLog = true
    sender.start(replica, learner)
    const held = { upTo: v(9), after: null }
    pull(1, 1, held)
    pull(1, 1, { ...held })
    expect(chunks().map(({ sequence, last, since }) => [sequence, last, since])).toEqual([
      [1, true, held],
      [1, true, held],
    ])
    pull(1, 1, NO_PROGRESS)
    expect([chunks().length, sent.at(-1)!.type, results]).toEqual([2, 'snapshotRejected', [null]])
  })

  it('keeps its storages until the last read is done, even if it has ended', () => {
    const { sender, replica, state, pull } = senderFixture()
    sender.start(replica, learner)
    state.slow = []
    pull(1)
    sender.drop(replica)
    expect([sender.activeCount, sender.pinnedStates, sender.storages]).toEqual([0, [bookkeeping], replica.storages])
    state.slow[0]!()
    expect([sender.pinnedStates, sender.storages]).toEqual([[], []])
  })

  it("is rejected if the receiver's state is too old for it", () => {
    const { sender, replica, pull, sent, results } = senderFixture()
    sender.start(replica, learner)
    pull(1, 1, { upTo: v(2), after: null })
    expect([sent.at(-1)!.type, results]).toEqual(['snapshotRejected', [null]])
  })

  it('ends if it takes long and its sender no longer leads, unless it is being installed', () => {
    const { sender, replica, pull, advance, results } = senderFixture()
    sender.start(replica, learner)
    const pullFor = (ms: number, sequence: number) => {
      for (let passed = 0; passed < ms; passed += 5_000) {
        pull(sequence)
        advance(5_000)
      }
    }
    pullFor(limits.snapshotMsMax, 1)
    expect(results).toEqual([])
    // A repeated pull may have crossed its chunk, which the receiver is writing now.
    pullFor(10_000, 1)
    expect(results).toEqual([])
    pull(2)
    expect(results).toEqual([null])
    sender.start(replica, learner)
    for (let sequence = 1; sequence <= 4; sequence++) pull(sequence, 2)
    for (let passed = 0; passed < limits.snapshotMsMax + 10_000; passed += 5_000) {
      pull(4, 2)
      advance(5_000)
    }
    expect(results).toEqual([null])
  })

  it('is limited in number: more are rejected, and the Raft core asks again later', () => {
    const { sender, replica, results } = senderFixture()
    for (let at = 0; at < limits.snapshotsOutMax + 1; at++) sender.start(replica, (learner + at) as ReplicaId)
    expect([sender.activeCount, results]).toEqual([limits.snapshotsOutMax, [null]])
  })

  it('replaces an earlier snapshot to the same follower without reporting that one to Raft', () => {
    const { sender, replica, sent, results, pull, advance } = senderFixture()
    sender.start(replica, learner)
    pull(1)
    sender.start(replica, learner)
    expect([sender.activeCount, results]).toEqual([1, []])
    pull(2)
    expect(sent.at(-1)).toMatchObject({ type: 'snapshotRejected', id: 1 })
    pull(1, 2)
    advance(limits.snapshotIdleMs)
    expect(results).toEqual([])
    advance(1)
    expect(results).toEqual([null])
  })

  it('has an id that no earlier start of the node has used', () => {
    const ids = [11, 12].flatMap((incarnation) => {
      const { sender, replica, sent } = senderFixture({ incarnation })
      for (let n = 0; n < 3; n++) sender.start(replica, learner)
      return sent.map((message) => (message as SnapshotOfferMessage).id)
    })
    expect(new Set(ids).size).toBe(ids.length)
  })

  it('ends if its state is corrupt or its replica is gone, and nothing more is sent', () => {
    const { sender, replica, state, pull, chunks, results } = senderFixture()
    sender.start(replica, learner)
    state.isCorrupt = true
    pull(1)
    sender.start(replica, learner)
    sender.drop(replica)
    expect([chunks(), results]).toEqual([[], [null, null]])
  })

  it('is rejected if the requested one does not exist', () => {
    const { pull, sent } = senderFixture()
    pull(1, 99)
    expect(sent).toMatchObject([{ type: 'snapshotRejected', id: 99 }])
  })
})

function receiverFixture() {
  const { counted, metrics } = counting()
  const sent: PeerMessage[] = []
  const ingested: StateBatch[] = []
  const dropped: StorageId[] = []
  const droppedSpans: Span[] = []
  const installs: ((installed: boolean) => void)[] = []
  const allocations: (() => void)[] = []
  let ingest: (() => void)[] = []
  let nowMs = 0
  let other: Replica | null = null
  const disk = { isFull: false }
  const next = { urgency: 0, pauseMs: 0, writeBufferBytes: 0 }
  const throttle = throttleOf(() => nowMs, next)
  const logged = {
    timestamp: v(10),
    previous: { version: v(0), digest: 0 },
    outcomes: [],
    changes: records.slice(0, 1),
  }
  const fake = {
    range,
    id: learner,
    machine: { transactions: new TransactionTable([]) },
    hasState: false,
    referencedStorages: [],
    applied: 0,
    mustApplyLogBefore: () => false,
  }
  const replica = { ...fake, descriptor: bookkeeping.descriptor } as unknown as Replica
  const replicas = new Map([[range, replica]])
  const diverged: Replica[] = []
  const receiver = new SnapshotReceiver({
    silentMs: () => Number.POSITIVE_INFINITY,
    throttle,
    limits,
    replicas,
    state: {
      ingest: (chunk, done) => {
        ingested.push(chunk)
        ingest.push(done)
      },
      dropStorage: (id, span) => void (span === undefined ? dropped.push(id) : droppedSpans.push(span)),
      hasChangeLogGap: () => false,
    },
    decodeChunk: (bytes) =>
      bytes.length === 0 ? null : { records: logged.changes, changeLogs: [{ range, record: logged }] },
    rangeVersion: 1,
    recordDigest: ({ version }) => version,
    onDivergence: (of) => diverged.push(of),
    allocateStorage: (done) => allocations.push(() => done(storage)),
    overlapping: () => other,
    hasSpaceFor: () => !disk.isFull,
    install: (_, __, ___, done) => installs.push(done),
    send: (_, message) => sent.push(message),
    monotonicMs: () => nowMs,
    markActive: () => {},
    buggify: neverBuggify,
    logger: silentLogger,
    metrics,
  })
  const offer = (options: Partial<SnapshotOfferMessage> = {}) =>
    receiver.onOffer(from, {
      type: 'snapshotOffer',
      range,
      from: leader,
      to: learner,
      id: 1,
      term: 3 as Term,
      index: 7 as LogIndex,
      entryTerm: 2 as Term,
      timestamp: v(10),
      bookkeeping,
      urgency: 0,
      ...options,
    } as unknown as SnapshotOfferMessage)
  const chunk = (sequence: number, last = false, bytes = Uint8Array.of(1), id = 1, since = pulledWith()!) =>
    receiver.chunk(from, {
      ...{
        type: 'snapshotChunk',
        range,
        from: leader,
        to: learner,
        id,
        sequence,
        last,
        since,
        urgency: next.urgency,
        bytes,
      },
      progress: { upTo: v(10), after: last ? null : { key: k('k3'), version: v(4) } },
    })
  const written = () => {
    const done = ingest
    ingest = []
    for (const each of done) each()
  }
  const pulls = () => sent.flatMap((message) => (message.type === 'snapshotPull' ? [message.sequence] : []))
  const pulledWith = () => sent.flatMap((message) => (message.type === 'snapshotPull' && message.progress) || []).at(-1)
  const rejections = () => sent.filter(({ type }) => type === 'snapshotRejected').length
  const advance = (ms: number) => {
    nowMs += ms
    receiver.poll()
  }
  const allocated = () => {
    for (const each of allocations.splice(0)) each()
  }
  const overlap = (by: Replica | null) => {
    other = by
  }
  return {
    receiver,
    disk,
    next,
    throttle,
    replica,
    replicas,
    ingested,
    dropped,
    droppedSpans,
    installs,
    offer,
    chunk,
    written,
    pulls,
    rejections,
    advance,
    allocated,
    overlap,
    counted,
    pulledWith,
    diverged,
  }
}

describe('a snapshot being received', () => {
  it('is throttled for at most a second per chunk, and delays other snapshots no longer', () => {
    const { offer, allocated, chunk, written, pulls, advance, throttle } = receiverFixture()
    offer()
    allocated()
    chunk(1, false, new Uint8Array(600_000))
    written()
    advance(999)
    const move = { urgency: 0, previousMs: 0 }
    expect([pulls(), throttle.admits('out', move)]).toEqual([[1], true])
    advance(2)
    expect([pulls(), throttle.admits('in', move)]).toEqual([[1, 2], true])
  })

  it.each([
    ['a move on a healthy node', 0, true, {}],
    ['a move on a lagging node without clients', 0, false, { pauseMs: 1_000 }],
    ['a move on a lagging node', 1_000, true, { pauseMs: 1_000 }],
    ['a move on a node whose disk is behind', 1_000, true, { writeBufferBytes: limits.writeBufferBytesMax }],
    ['a repair on a lagging node', 100, true, { pauseMs: 1_000, urgency: URGENCY.repair }],
    ['an outage on a lagging node', 0, true, { pauseMs: 1_000, urgency: URGENCY.outage }],
  ])('for %s pauses %i ms between chunks', (_, expectedMs, hasClients, load) => {
    const { offer, allocated, chunk, written, pulls, next, throttle, advance, receiver } = receiverFixture()
    offer()
    allocated()
    Object.assign(next, load)
    if (hasClients) throttle.onRequest()
    chunk(1)
    written()
    let waitedMs = 0
    for (; pulls().length === 1; waitedMs += 20) {
      advance(20)
      receiver.resumeThrottled()
    }
    expect(waitedMs).toBe(expectedMs)
  })

  it('pulls nothing before its storage id is durable in the WAL, and the next chunk only when the last is written', () => {
    const { offer, allocated, chunk, written, pulls, ingested, installs } = receiverFixture()
    offer()
    expect(pulls()).toEqual([])
    allocated()
    chunk(1)
    chunk(1)
    chunk(2)
    expect([pulls(), ingested.length]).toEqual([[1], 1])
    written()
    chunk(2, true)
    expect([pulls(), installs.length]).toEqual([[1, 2], 0])
    written()
    expect(installs).toHaveLength(1)
    // A pull after the last chunk means that everything is durable.
    expect(pulls()).toEqual([1, 2])
    installs[0]!(true)
    expect(pulls()).toEqual([1, 2, 3])
  })

  it('leaves nothing if it fails or its replica is gone, even while a chunk is being written', () => {
    const removed = receiverFixture()
    removed.offer()
    removed.allocated()
    removed.chunk(1)
    removed.replicas.clear()
    removed.receiver.drop(removed.replica)
    expect(removed.dropped).toEqual([])
    removed.written()
    expect(removed.dropped).toEqual([storage])

    const overtaken = receiverFixture()
    overtaken.offer()
    overtaken.allocated()
    overtaken.chunk(1, true)
    overtaken.written()
    overtaken.installs[0]!(false)
    expect([overtaken.dropped, overtaken.rejections(), overtaken.receiver.activeCount]).toEqual([[storage], 1, 0])
  })

  it('that ended early is continued by the next one, whichever node sends it', () => {
    const { offer, allocated, chunk, written, receiver, pulledWith, dropped, installs, ingested } = receiverFixture()
    offer()
    allocated()
    expect(pulledWith()).toEqual(NO_PROGRESS)
    chunk(1)
    receiver.onRejected(from, { type: 'snapshotRejected', range, from: leader, to: learner, id: 1, reason: '' })
    // A chunk that is being written is finished first.
    offer({ id: 2 })
    expect(receiver.activeCount).toBe(1)
    written()
    expect([receiver.activeCount, receiver.pinnedStates]).toEqual([0, [bookkeeping]])
    offer({ id: 2, timestamp: v(20), bookkeeping: { ...bookkeeping, clock: v(20) } as never })
    expect(pulledWith()).toEqual({ upTo: v(10), after: { key: k('k3'), version: v(4) } })
    chunk(1, true, Uint8Array.of(1), 2)
    written()
    expect(ingested.map(({ records: [first] }) => first!.storage)).toEqual([storage, storage])
    installs[0]!(true)
    expect([dropped, receiver.pinnedStates]).toEqual([[], []])
  })

  it("that ended early is deleted if the next one can't continue it; an older one is rejected", () => {
    const interrupted = () => {
      const all = receiverFixture()
      all.offer()
      all.allocated()
      all.chunk(1)
      all.written()
      all.advance(limits.snapshotIdleMs + 1)
      expect([all.receiver.activeCount, all.dropped]).toEqual([0, []])
      return all
    }
    const behind = interrupted()
    behind.offer({ id: 2, bookkeeping: { ...bookkeeping, clock: v(9) } as never })
    expect([behind.rejections(), behind.dropped]).toEqual([1, []])
    behind.offer({ id: 3 })
    behind.offer({ id: 2, bookkeeping: { ...bookkeeping, clock: v(9) } as never })
    expect([behind.rejections(), behind.receiver.activeCount]).toEqual([2, 1])
    const collected = interrupted()
    collected.offer({ id: 2, bookkeeping: { ...bookkeeping, gcThreshold: v(11), clock: v(20) } as never })
    collected.allocated()
    expect([collected.dropped, collected.pulledWith()]).toEqual([[storage], NO_PROGRESS])
    const late = interrupted()
    late.advance(limits.historyRetentionMs)
    expect([late.dropped, late.receiver.isWaiting]).toEqual([[storage], false])
    const caughtUp = interrupted()
    Object.assign(caughtUp.replica, { hasState: true, clock: v(10) })
    caughtUp.advance(0)
    expect(caughtUp.dropped).toEqual([storage])
  })

  it('that ended early is continued after a split of the range, without the keys that are in another one now', () => {
    const { offer, allocated, chunk, written, advance, pulledWith, dropped, droppedSpans } = receiverFixture()
    offer()
    allocated()
    chunk(1)
    written()
    advance(limits.snapshotIdleMs + 1)
    const descriptor = { ...bookkeeping.descriptor, span: { start: k('a'), end: k('k2') }, generation: 2 }
    offer({ id: 2, bookkeeping: { ...bookkeeping, clock: v(20), descriptor } as never })
    expect(pulledWith()).toEqual({ upTo: v(10), after: { key: k('k3'), version: v(4) } })
    expect([dropped, droppedSpans]).toEqual([[], [{ start: k('k2'), end: k('z') }]])
  })

  it('is aborted for an overlapping snapshot from after a split, and rejected if offered again', () => {
    const { offer, allocated, chunk, written, replicas, replica, receiver, rejections, dropped } = receiverFixture()
    const child = 9 as RangeId
    replicas.set(child, { ...replica, range: child } as unknown as Replica)
    const descriptor = { range: child, span: { start: k('m'), end: k('z') }, generation: 2, replicas: [] }
    const offerChild = () => offer({ range: child, id: 2, bookkeeping: { ...bookkeeping, descriptor } as never })
    offer()
    allocated()
    chunk(1)
    offerChild()
    // A chunk that is being written is finished first.
    expect([receiver.pinnedStates[0]!.descriptor.range, rejections()]).toEqual([range, 1])
    written()
    offerChild()
    expect([receiver.activeCount, rejections(), dropped]).toEqual([1, 1, []])
    offer({ id: 3 })
    expect([receiver.activeCount, rejections()]).toEqual([1, 2])
  })

  it('is not resumed by an older snapshot, which may need outcomes that the first had expired', () => {
    const { offer, allocated, chunk, written, advance, rejections, receiver } = receiverFixture()
    offer({ bookkeeping: { ...bookkeeping, clock: v(20) } as never })
    allocated()
    chunk(1)
    written()
    advance(limits.snapshotIdleMs + 1)
    offer({ id: 2, bookkeeping: { ...bookkeeping, clock: v(19) } as never })
    expect([rejections(), receiver.activeCount]).toEqual([1, 0])
    offer({ id: 3, bookkeeping: { ...bookkeeping, clock: v(20) } as never })
    expect([rejections(), receiver.activeCount]).toEqual([1, 1])
  })

  it('reuses local ancestor change logs, unless the replica had a state that may have diverged', () => {
    const lineage = { range: 7 as RangeId, to: v(5), before: null }
    const pulled = (referencedStorages: Replica['referencedStorages']) => {
      const { offer, allocated, replicas, replica, pulledWith } = receiverFixture()
      const machine = { bookkeeping: { ...bookkeeping, descriptor: { range: 7 } } }
      replicas.set(7 as RangeId, { hasState: true, machine } as unknown as Replica)
      Object.assign(replica, { referencedStorages })
      offer({ bookkeeping: { ...bookkeeping, lineage } as never })
      allocated()
      return pulledWith()
    }
    expect(pulled([])).toEqual({ ...NO_PROGRESS, upTo: v(5) })
    expect(pulled([{ span: bookkeeping.descriptor.span, storage }])).toEqual(NO_PROGRESS)
  })

  it('is incremental for a replica with a state, and is aborted if that state moves on', () => {
    const own = { span: bookkeeping.descriptor.span, storage: 3 as StorageId }
    const state = {
      machine: { bookkeeping: { digest: 5 }, transactions: new TransactionTable([]) },
      hasState: true,
      applied: 4,
      clock: v(6),
      stateEpoch: 1,
      storages: [own],
    }
    const follower = () => {
      const all = receiverFixture()
      Object.assign(all.replica, state)
      return all
    }
    const { offer, chunk, written, pulledWith, ingested, installs, dropped } = follower()
    offer()
    expect(pulledWith()).toEqual({ upTo: v(6), after: null })
    chunk(1, true)
    written()
    expect(ingested[0]!.records.map((each) => each.storage)).toEqual([3])
    installs[0]!(false)
    expect(dropped).toEqual([])

    for (const change of [{ clock: v(7) }, { stateEpoch: 2 }]) {
      const all = follower()
      all.offer()
      Object.assign(all.replica, change)
      all.chunk(1)
      expect([all.ingested, all.rejections(), all.receiver.activeCount]).toEqual([[], 1, 0])
    }
    const other = follower()
    Object.assign(other.replica, { machine: { bookkeeping: { digest: 4 }, transactions: new TransactionTable([]) } })
    other.offer()
    other.chunk(1, true)
    other.written()
    expect([other.installs, other.rejections(), other.diverged]).toEqual([[], 1, [other.replica]])

    const past = follower()
    past.offer({ bookkeeping: { ...bookkeeping, gcThreshold: v(7) } as never })
    past.allocated()
    expect(past.pulledWith()).toEqual(NO_PROGRESS)
  })

  it('rejects a chunk that continues from an earlier state, as the same snapshot may have started over', () => {
    const { offer, allocated, chunk, ingested } = receiverFixture()
    offer()
    allocated()
    chunk(1, true, Uint8Array.of(1), 1, { upTo: v(6), after: null })
    expect(ingested).toEqual([])
    chunk(1, true)
    expect(ingested).toHaveLength(1)
  })

  it('requests a chunk again that is lost or corrupt', () => {
    const { offer, allocated, chunk, pulls, advance, ingested } = receiverFixture()
    offer()
    allocated()
    chunk(1, false, new Uint8Array(0))
    advance(1_000)
    expect([pulls(), ingested]).toEqual([[1, 1], []])
  })

  it('is rejected while the disk is full, so that it does not hold a slot at the sender', () => {
    const { offer, disk, rejections, receiver } = receiverFixture()
    disk.isFull = true
    offer()
    expect([rejections(), receiver.activeCount]).toEqual([1, 0])
    disk.isFull = false
    offer()
    expect([rejections(), receiver.activeCount]).toEqual([1, 1])
  })

  it('is rejected if the replica is missing, caught up or has entries to apply, a range overlaps, or no slot is free', () => {
    const { offer, replica, replicas, rejections, overlap, receiver } = receiverFixture()
    offer({ to: 5 as ReplicaId })
    offer({ range: 9 as RangeId })
    overlap({ range: 8 } as unknown as Replica)
    offer()
    overlap(null)
    Object.assign(replica, { hasState: true, applied: 7 })
    offer()
    expect([rejections(), receiver.activeCount]).toEqual([4, 0])
    Object.assign(replica, { hasState: true, applied: 3, mustApplyLogBefore: () => true })
    offer()
    expect([rejections(), receiver.activeCount]).toEqual([5, 0])
    for (let at = 0; at < limits.snapshotsInMax + 1; at++) {
      const other = (10 + at) as RangeId
      replicas.set(other, { ...replica, range: other, mustApplyLogBefore: () => false } as unknown as Replica)
      const descriptor = { ...bookkeeping.descriptor, range: other, span: { start: k(`m${at}`), end: k(`m${at + 1}`) } }
      offer({ range: other, id: at, bookkeeping: { ...bookkeeping, descriptor } as never })
    }
    expect([rejections(), receiver.activeCount]).toEqual([6, limits.snapshotsInMax])
  })
})

it.each([
  ['move', 'move repair outage'],
  ['move move', 'repair outage'],
  ['move repair', 'outage'],
  ['move move move', 'outage'],
  ['move outage', ''],
  ['move move move repair', ''],
  ['endless endless move', 'move repair outage'],
  ['endless endless endless endless', 'outage'],
])('a node that receives "%s" has a slot for "%s"', (open, expected) => {
  const offers = open.split(' ').map((name) => ({
    offer: { urgency: URGENCY[name as 'move'] ?? URGENCY.repair } as SnapshotOfferMessage,
    admittedMs: name === 'endless' ? -2 * limits.snapshotSlotMs : 0,
  }))
  const admitted = Object.entries(URGENCY).filter(([, urgency]) =>
    hasSlot(urgency, offers, { nowMs: 0, limits, limit: 'snapshotsInMax' }),
  )
  expect(admitted.map(([name]) => name).join(' ')).toBe(expected)
})
