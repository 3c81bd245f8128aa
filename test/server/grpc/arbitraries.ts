import * as fc from 'fast-check'
import type { Descriptor, NodeInfo } from '../../../src/common/base/descriptor.js'
import { errorCodes } from '../../../src/common/base/errors.js'
import type { ClusterId, IncarnationId, Key, SessionId, Version } from '../../../src/common/base/ids.js'
import { codecs } from '../../../src/common/protocol/codecs.js'
import type { Condition, FailedCondition } from '../../../src/common/protocol/conditions.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type { Reply, ReplyError, Request } from '../../../src/common/protocol/requests.js'
import type { Route } from '../../../src/common/protocol/routes.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { NodeStatus } from '../../../src/common/protocol/status.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import type { Lineage, RangeMetadata } from '../../../src/store/kv/types.js'
import type { Entry } from '../../../src/store/raft/types.js'
import type { PeerMessage, SnapshotProgress } from '../../../src/store/replicas/base/ports.js'

/** Random messages of every kind, with integers up to 2^53 - 1. */

const count = fc.oneof(fc.nat(300), fc.maxSafeNat())
const id = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }))
const binary = fc.uint8Array({ maxLength: 200 }).map((bytes) => Buffer.from(bytes).toString('latin1') as Key)
const bytes = fc.uint8Array({ maxLength: 300 }).map((each) => Buffer.from(each))
const codec = fc.constantFrom(...codecs)
const version = count as fc.Arbitrary<Version>
const nullable = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | null> => fc.option(arbitrary, { nil: null })
const optional = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.option(arbitrary, { nil: undefined })
const listOf = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(arbitrary, { maxLength: 4 })
const record = <T>(fields: { [Field in keyof T]: fc.Arbitrary<T[Field]> }): fc.Arbitrary<T> =>
  fc.record(fields as never) as fc.Arbitrary<T>
/** Branded ids are plain numbers here. */
const branded = <T>(arbitrary: fc.Arbitrary<number>): fc.Arbitrary<T> => arbitrary as unknown as fc.Arbitrary<T>

const optionalMs = fc.option(fc.integer({ min: 1, max: 2 ** 41 }), { nil: undefined })

export const cluster = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((each) => Buffer.from(each).toString('hex') as ClusterId)
export const node = record<NodeInfo>({
  node: branded(id),
  clientAddress: fc.nat(65_535).map((port) => `10.0.0.1:${port}`),
  peerAddress: fc.nat(65_535).map((port) => `[::1]:${port}`),
  pid: count,
})
export const descriptor: fc.Arbitrary<Descriptor> = record<Descriptor>({
  range: branded(id),
  span: fc.tuple(binary, nullable(binary)).map(([a, b]) => {
    if (b === null || a === b) return { start: a, end: null }
    return a < b ? { start: a, end: b } : { start: b, end: a }
  }),
  generation: branded(count),
  epoch: count,
  replicas: listOf(
    record({
      replica: branded(id),
      node: branded(id),
      role: fc.constantFrom('voter', 'learner', 'incoming', 'outgoing'),
    }),
  ),
  nextReplica: branded(id),
  lastMerge: optional(record({ range: branded(id), generation: branded(id) })),
})

const resolverFields = {
  id: record({ session: fc.stringMatching(/^[\w-]{22}$/) as fc.Arbitrary<never>, sequence: id, firstSent: version }),
  anchor: binary,
  span: descriptor.map(({ span }) => span),
  hops: count,
}

const origin = nullable(
  record<RequestOrigin>({
    session: fc.constantFrom('AAAAAAAAAAAAAAAAAAAAAA', 'b_-3456789012345678901') as unknown as fc.Arbitrary<SessionId>,
    sequence: count,
    firstSent: version,
    lowestPending: count,
  }),
)
const condition: fc.Arbitrary<Condition> = fc.oneof(
  record({ kind: fc.constant('version' as const), key: binary, version }),
  record({ kind: fc.constant('absent' as const), key: binary }),
  record({ kind: fc.constant('value' as const), key: binary, codec, value: bytes }),
)
const write: fc.Arbitrary<Write> = fc.oneof(
  record({ kind: fc.constant('put' as const), key: binary, codec, value: bytes, ttlMs: optionalMs }),
  record({ kind: fc.constantFrom('delete' as const, 'blindDelete' as const), key: binary }),
  record({ kind: fc.constant('expire' as const), key: binary, ttlMs: optionalMs }),
  record({ kind: fc.constant('increment' as const), key: binary, by: fc.maxSafeInteger(), codec, ttlMs: optionalMs }),
)
const membership = fc.constantFrom('active', 'draining', 'decommissioning', 'decommissioned')
const operationFields = {
  range: branded<never>(id),
  kind: fc.constantFrom('move', 'transfer', 'split'),
  to: nullable(branded<never>(id)),
  rule: fc.constantFrom('dead', 'spread', 'bytes'),
}
const few = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 2 })
const operations = few(record({ ...operationFields, from: nullable(id), bytes: count, reason: fc.string() }))
const placementReport = record({
  allocator: id,
  settings: record({
    replicas: id,
    deadAfterMs: count,
    paused: fc.boolean(),
    leaderPreference: few(fc.string()),
    snapshotBytesPerSecond: count,
    mergeRanges: fc.boolean(),
  }),
  progress: nullable(record({ remainingReplicas: count, remainingBytes: count, remainingMs: nullable(count) })),
  balanced: fc.boolean(),
  nodes: few(
    record({
      id,
      health: fc.constantFrom('up', 'dead'),
      membership,
      locality: few(fc.string()),
      replicas: count,
      bytes: count,
      leaders: count,
      load: count,
      busyPercent: count,
    }),
  ),
  running: operations,
  completed: operations,
  planned: operations,
  problems: few(record({ range: id, reason: fc.string() })),
})

const common = {
  id: count,
  range: branded<never>(count),
  generation: branded<never>(count),
  timeoutMs: count,
  seen: version,
}
const weak = fc.oneof(
  fc.constant(undefined),
  record({ kind: fc.constantFrom('leaderLease' as const, 'follower' as const) }),
  record({ kind: fc.constant('stale' as const), maxStaleMs: count }),
)
const smallId = branded<never>(fc.integer({ min: 1, max: 2 ** 31 - 1 }))
const span = descriptor.map((range) => range.span)
const recoveryRecord = record({
  atMs: count,
  lost: few(record({ node: smallId, rejoins: few(branded<never>(count)) })),
  losses: few(record({ span, after: version })),
})
const replayLimit = record({ index: branded<never>(count), term: branded<never>(count) })
const source = record({ range: smallId, replica: smallId, replayLimit })
const recoveryStep = fc.oneof(
  record({ kind: fc.constantFrom('replay' as const, 'discard' as const), source }),
  record({ kind: fc.constant('forceQuorum' as const), source: nullable(source), spans: few(span) }),
)
const recoveryCommand = fc.oneof(
  record({ kind: fc.constant('inventory' as const), reader: count, offset: count }),
  record({ kind: fc.constant('record' as const), record: recoveryRecord }),
  record({
    kind: fc.constant('steps' as const),
    steps: few(recoveryStep),
    next: record({ node: smallId, range: smallId, generation: smallId, metaReplica: smallId }),
  }),
)

export const request: fc.Arbitrary<Request> = fc.oneof(
  record({ kind: fc.constant('get' as const), ...common, keys: listOf(binary), weak }),
  record({
    kind: fc.constant('scan' as const),
    ...common,
    start: binary,
    end: nullable(binary),
    reverse: fc.boolean(),
    limit: count,
    bytesMax: count,
    at: nullable(version),
    keysOnly: fc.boolean(),
    weak,
  }),
  record({
    kind: fc.constant('changes' as const),
    history: nullable(record({ version, digest: count })),
    ...common,
    start: binary,
    end: nullable(binary),
    after: version,
    bytesMax: count,
    waitMs: count,
    keysOnly: fc.boolean(),
  }),
  record({
    kind: fc.constant('write' as const),
    ...common,
    origin,
    // Without any sequences there is no order information.
    order: fc
      .record({ after: fc.array(count, { minLength: 1, maxLength: 3 }), abandoned: fc.array(count, { maxLength: 3 }) })
      .chain((order) => fc.constantFrom(undefined, order)),
    conditions: listOf(condition),
    writes: listOf(write),
    returnCurrent: fc.boolean(),
  }),
  record({ kind: fc.constant('split' as const), ...common, origin, at: binary }),
  record({ kind: fc.constant('placement' as const), ...common, dryRun: fc.boolean(), explain: nullable(count) }),
  record({
    kind: fc.constant('configure' as const),
    ...common,
    replicas: nullable(count),
    deadAfterMs: nullable(count),
    snapshotBytesPerSecond: nullable(count),
    leaderPreference: nullable(record({ entries: listOf(fc.string()) })),
    mergeRanges: nullable(fc.boolean()),
    paused: nullable(fc.boolean()),
    finalizeUpgrade: nullable(fc.boolean()),
    node: nullable(record({ id, membership })),
  }),
  record({ kind: fc.constant('transfer' as const), ...common, to: branded<never>(count) }),
  record({ kind: fc.constant('compact' as const), id: count, timeoutMs: count, start: fc.boolean() }),
  record({ kind: fc.constant('recover' as const), id: count, timeoutMs: count, command: recoveryCommand }),
  record({ kind: fc.constant('routes' as const), id: count, timeoutMs: count, from: binary, limit: count }),
  record({ kind: fc.constant('status' as const), id: count, timeoutMs: count }),
)

const row = record<Row>({ key: binary, version: branded(id), codec, value: bytes, expiresAt: optionalMs })
const route = record<Route>({ descriptor, leader: nullable(branded(id)) })
const failed = record<FailedCondition>({ key: binary, version, value: nullable(bytes), codec })
const error = record<ReplyError>({
  code: fc.constantFrom(...errorCodes),
  message: fc.string({ unit: 'grapheme' }),
  retryAfterMs: nullable(count),
  routes: listOf(route),
  failed: listOf(failed),
})
const status = record<NodeStatus>({
  cluster,
  node,
  nodes: listOf(node),
  catchingUp: listOf(branded(id)),
  lostFiles: listOf(fc.string()),
  isDiskFull: fc.boolean(),
  replicas: listOf(
    record({
      descriptor,
      replica: branded(id),
      role: fc.constantFrom('follower', 'preCandidate', 'candidate', 'leader'),
      term: branded(count),
      leader: nullable(branded(id)),
      applied: branded(count),
      commit: branded(count),
      lastIndex: branded(count),
      hasState: fc.boolean(),
      digest: count,
      historyHeldMs: count,
      isMerging: fc.boolean(),
    }),
  ),
  uptimeMs: count,
  requests: record({ reads: count, writes: count, errors: count, latencyBuckets: listOf(count) }),
  softwareVersion: nullable(fc.constant('1.2.3')),
  diskFreeBytes: nullable(count),
  transactions: nullable(
    fc.record({
      open: count,
      conflicts: count,
      oldestLock: nullable(
        fc.record({
          range: descriptor.map(({ range }) => range),
          home: nullable(descriptor.map(({ range }) => range)),
          ageMs: count,
        }),
      ),
    }),
  ),
  replicationFactor: nullable(count),
  clocks: fc.option(fc.record({ ownMs: count, medianMs: count, versionMs: count }), { nil: undefined }),
  writeBufferBytes: count,
  walBytes: count,
})
const head = { id: count, version }
export const reply: fc.Arbitrary<Reply> = fc.oneof(
  record({ ...head, kind: fc.constant('rows' as const), rows: listOf(nullable(row)) }),
  record({ ...head, kind: fc.constant('page' as const), rows: listOf(row), next: nullable(binary) }),
  record({
    ...head,
    kind: fc.constant('written' as const),
    results: listOf(fc.oneof(fc.boolean(), fc.maxSafeInteger())),
  }),
  record({ ...head, kind: fc.constant('written' as const), results: listOf(fc.boolean()), before: version }),
  record({ ...head, kind: fc.constant('split' as const), child: branded<never>(id) }),
  record({
    ...head,
    kind: fc.constant('changed' as const),
    history: record({ version, digest: count }),
    changes: listOf(
      fc.oneof(
        row,
        row.map((each) => ({ ...each, value: null })),
      ),
    ),
    splitVersion: version,
    merged: optional(record({ version, rangeStart: binary })),
    resumeKey: nullable(binary),
  }),
  record({ ...head, kind: fc.constantFrom('transferred' as const, 'configured' as const) }),
  record({
    ...head,
    kind: fc.constant('placement' as const),
    report: placementReport,
    explanation: fc.array(fc.string()),
  }),
  record({ ...head, kind: fc.constant('routes' as const), routes: listOf(route), nodes: listOf(node) }),
  record({ ...head, kind: fc.constant('status' as const), status }),
  record({ ...head, kind: fc.constant('error' as const), error }),
)

export const INCARNATION = 77 as IncarnationId
const envelope = {
  range: branded<never>(id),
  from: branded<never>(id),
  to: branded<never>(id),
  incarnation: fc.constant(INCARNATION),
  term: branded<never>(count),
}
const index = branded<never>(count)
const small = fc.nat(1_000)
const append = fc
  .tuple(
    small,
    listOf(fc.tuple(branded<never>(id), version, fc.constantFrom('noop', 'commands', 'configuration'), bytes)),
  )
  .map(([previous, entries]) => ({
    previousIndex: previous as never,
    entries: entries.map(
      ([term, timestamp, kind, payload], i) =>
        ({ index: previous + 1 + i, term, timestamp, kind, payload }) as unknown as Entry,
    ),
  }))
const between = { range: branded<never>(id), from: branded<never>(id), to: branded<never>(id) }
const about = { range: branded<never>(id), replica: branded<never>(id) }
const entry = record({
  index: branded<never>(id),
  term: branded<never>(id),
  timestamp: version,
  kind: fc.constantFrom('noop', 'commands', 'configuration'),
  payload: bytes,
}) as fc.Arbitrary<Entry>
const bookkeeping = record<RangeMetadata>({
  lastWritten: optional(version),
  merge: optional(
    record({
      seal: nullable(record({ version, right: branded(id), rightGeneration: branded(id) })),
      retiredFor: nullable(version),
      refusedUpTo: version,
      presplitAt: version,
      mergedAt: version,
      digests: listOf(count),
    }),
  ),
  descriptor,
  clock: version,
  expiryThreshold: version,
  gcThreshold: version,
  rangeVersion: count,
  lineage: listOf(record({ range: branded<never>(id), to: version })).map((pieces) =>
    pieces.reduce<Lineage | null>((before, piece) => ({ ...piece, before }), null),
  ),
  open: fc.array(fc.record({ version, loggedAt: version }), { maxLength: 3 }),
  expiring: fc.option(descriptor.map(({ span }) => span)),
  lastLogged: version,
  splits: listOf(record({ index: branded<never>(id), term: branded<never>(id) })),
  digest: count,
})
const position = record({ key: binary, version })
const progress = record<SnapshotProgress>({ upTo: version, after: nullable(position) })
const type = <Type extends string>(name: Type) => ({ type: fc.constant(name), ...envelope })
export const peerMessage: fc.Arbitrary<PeerMessage> = fc.oneof(
  fc
    .tuple(append, record({ ...type('append'), previousTerm: index, commit: index, allPersisted: index }))
    .map(([entries, rest]) => ({ ...rest, ...entries })),
  record({ type: fc.constant('recovered' as const), record: recoveryRecord }),
  record({ type: fc.constant('full' as const), isCritical: fc.boolean(), hasLostFiles: fc.boolean() }),
  record({ type: fc.constant('needed' as const), ranges: fc.array(envelope.range) }),
  record({ ...type('appendAccepted'), matchIndex: index }),
  record({
    ...type('appendRejected'),
    rejectedIndex: index,
    hintIndex: index,
    hintTerm: index,
    needsSnapshot: fc.boolean(),
  }),
  record({ ...type('heartbeat'), commit: index, allPersisted: index, round: count, quiesce: fc.boolean() }),
  record({
    ...type('heartbeatReply'),
    round: count,
    lastIndex: index,
    needsSnapshot: fc.boolean(),
    quiesce: fc.boolean(),
  }),
  record(type('timeoutNow')),
  record(type('unquiesce')),
  record({
    type: fc.constant('nodeHeartbeat' as const),
    reachable: fc.array(id.map((node) => node as never)),
    isReply: fc.boolean(),
  }),
  record({ ...type('preVote'), lastIndex: index, lastTerm: index }),
  record({ ...type('preVoteReply'), granted: fc.boolean() }),
  record({ ...type('vote'), lastIndex: index, lastTerm: index, transfer: fc.boolean() }),
  record({ ...type('voteReply'), granted: fc.boolean() }),
  record({ type: fc.constant('report' as const), descriptors: listOf(descriptor), nodes: listOf(node) }),
  record({ type: fc.constant('allocate' as const), request: count, count }),
  record({ type: fc.constant('allocated' as const), request: count, first: nullable(count) }),
  record({ type: fc.constant('advance' as const), ...between, version }),
  record({ type: fc.constant('fetchEntry' as const), ...between, index: branded<never>(id), term: branded<never>(id) }),
  record({
    type: fc.constant('fetchedEntry' as const),
    ...between,
    index: branded<never>(id),
    entry: fc.constant(null),
  }),
  record({ type: fc.constant('fetchedEntry' as const), ...between, entry }).map((message) => ({
    ...message,
    index: message.entry.index,
  })),
  record({
    type: fc.constant('fetchRecords' as const),
    ...between,
    id: count,
    changeLog: nullable(branded<never>(id)),
    after: position,
    end: nullable(binary),
    upTo: version,
  }),
  record({
    type: fc.constant('fetchedRecords' as const),
    ...between,
    id: count,
    found: nullable(record({ gcThreshold: version, next: nullable(position), bytes })),
  }),
  record({ type: fc.constant('digest' as const), ...between, index: branded<never>(id), digest: count }),
  record({
    type: fc.constant('snapshotOffer' as const),
    ...between,
    term: branded<never>(count),
    id: count,
    index: branded<never>(id),
    entryTerm: branded<never>(id),
    timestamp: version,
    bookkeeping,
    bytes: nullable(count),
    urgency: fc.nat(2),
  }),
  record({
    type: fc.constant('snapshotPull' as const),
    ...between,
    id: count,
    sequence: id,
    progress: nullable(progress),
  }),
  record({
    type: fc.constant('snapshotChunk' as const),
    ...between,
    id: count,
    sequence: id,
    last: fc.boolean(),
    since: progress,
    progress,
    urgency: count,
    bytes,
  }),
  record({
    type: fc.constant('snapshotRejected' as const),
    ...between,
    id: count,
    reason: fc.string({ unit: 'grapheme' }),
  }),
  record({ type: fc.constantFrom('absent' as const, 'removalCheck' as const), ...about }),
  record({
    type: fc.constant('removed' as const),
    ...about,
    committed: fc.array(record({ index: branded<never>(count), term: branded<never>(count) })),
  }),
  record({ type: fc.constant('invite' as const), descriptor }),
  record({ type: fc.constant('inviteAccepted' as const), range: about.range, nonce: count }),
  record({ type: fc.constant('pin' as const), range: about.range, term: branded<never>(count) }),
  record({ type: fc.constantFrom('push' as const, 'resolved' as const), ...resolverFields }),
  record({ type: fc.constant('resolve' as const), ...resolverFields, commit: nullable(version) }),
  record({ type: fc.constant('mergeOffer' as const), range: about.range, right: descriptor, gcThreshold: version }),
  record({
    type: fc.constant('retireRequest' as const),
    range: about.range,
    left: about.range,
    seal: version,
    gcThreshold: version,
    isForwarded: fc.boolean(),
  }),
  record({
    type: fc.constant('retireAnswer' as const),
    range: about.range,
    seal: version,
    oldestRead: nullable(version),
    retired: nullable(
      record({
        end: nullable(binary),
        generation: branded<never>(id),
        clock: version,
        lastWritten: version,
        gcThreshold: version,
        expiryThreshold: version,
        digests: listOf(count),
      }),
    ),
  }),
  record({
    type: fc.constant('termCheck' as const),
    id: count,
    replicas: fc.array(record({ range: about.range, replica: branded<never>(id), term: branded<never>(count) })),
  }),
  record({ type: fc.constant('termCheckReply' as const), id: count, asker: count, refused: fc.array(about.range) }),
  record({ type: fc.constant('statsRequest' as const), poll: count, lastReceived: count }),
  record({
    type: fc.constant('statsResponse' as const),
    poll: count,
    locality: fc.array(fc.string()),
    bootId: nullable(fc.string()),
    capacityBytes: nullable(count),
    availableBytes: nullable(count),
    busyPercent: count,
    isFull: fc.boolean(),
    hasData: fc.boolean(),
    ranges: fc.array(
      record({
        range: about.range,
        term: branded<never>(count),
        bytes: nullable(count),
        load: count,
        isPinned: fc.boolean(),
        fullNodes: listOf(branded<never>(id)),
        stalledNodes: listOf(branded<never>(id)),
      }),
    ),
  }),
  record({
    type: fc.constant('placementOperation' as const),
    ...operationFields,
    generation: branded<never>(count),
    epoch: count,
    voters: fc.array(branded<never>(id)),
  }),
  record({ type: fc.constant('place' as const), replica: branded<never>(id), descriptor, nonce: nullable(count) }),
  record({ type: fc.constant('vacant' as const), ...about, nonce: count }),
)
