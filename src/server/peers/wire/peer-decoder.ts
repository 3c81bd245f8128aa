import type { Descriptor, NodeInfo } from '../../../common/base/descriptor.js'
import type { IncarnationId, LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import { parseRecord } from '../../../common/protocol/recover.js'
import { idOf, readDescriptor, readNode, readNumbers } from '../../../common/protocol/wire/descriptors.js'
import { Reader, WireError } from '../../../common/protocol/wire/reader.js'
import type { Append, Entry, Message } from '../../../store/raft/types.js'
import type {
  AllocatedMessage,
  AllocateMessage,
  NodeHeartbeatMessage,
  DiskFullMessage,
  MoveMessage,
  PeerMessage,
  PlaceMessage,
  RecoveredMessage,
  ReportMessage,
} from '../../../store/replicas/ports.js'
import { readEntry } from './entries.js'
import { MOVE_TYPES, readMove } from './moves.js'
import type { FrameHeader } from './peer-encoder.js'
import {
  ALLOCATE,
  ALLOCATED,
  APPEND,
  APPEND_ACCEPTED,
  APPEND_REJECTED,
  BEAT,
  FRAME,
  HEARTBEAT,
  HEARTBEAT_REPLY,
  MESSAGE,
  REPORT,
  VOTE,
  VOTE_REPLY,
} from './peer-tags.js'
import { type PlacementBody, type ReplicaBody, readReplicaBody } from './replica-decoder.js'

/** Decodes a frame after the handshake. `boot` is the one that the sender named there. Throws WireError. */
export function decodePeerFrame(frame: Uint8Array, boot: IncarnationId): FrameHeader & { messages: PeerMessage[] } {
  const reader = new Reader(frame)
  let wallMs = 0
  let batch = 0
  const messages: PeerMessage[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === FRAME.messages) {
      const message = readMessage(reader, boot)
      if (message !== null) messages.push(message)
    } else if (tag === FRAME.wallMs) wallMs = reader.uint()
    else if (tag === FRAME.batch) batch = reader.uint()
    else reader.skip()
  }
  return { wallMs, batch, messages }
}

/**
 * Null: a later version of the program has sent a kind of message that this one does not know. Such messages may be lost
 * like any other; refusing the frame would end the connection, and with it the heartbeats.
 */
function readMessage(reader: Reader, boot: IncarnationId): PeerMessage | null {
  const outer = reader.enter()
  let range = 0
  let from = 0
  let to = 0
  let term = 0
  let body: Body | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === MESSAGE.range) range = reader.uint()
    else if (tag === MESSAGE.from) from = reader.uint()
    else if (tag === MESSAGE.to) to = reader.uint()
    else if (tag === MESSAGE.term) term = reader.uint()
    else body = readBody(reader, tag) ?? body
  }
  reader.leave(outer)
  if (body === null) return null
  const frequent = frequentMessage(body, { range, from, to, boot, term } as Envelope)
  if (frequent !== null) {
    idOf(range, 'range id')
    idOf(from, 'sending replica id')
    idOf(to, 'receiving replica id')
    return frequent
  }
  if (isNodes(body)) return body
  const of = idOf<RangeId>(range, 'range id')
  if (isAbout(body)) return { ...body, range: of }
  const between = {
    range: of,
    from: idOf<ReplicaId>(from, 'sending replica id'),
    to: idOf<ReplicaId>(to, 'receiving replica id'),
  }
  if (body.type === 'snapshotOffer') return { ...body, ...between, term: term as Term }
  if (isBetween(body)) return { ...body, ...between }
  return { ...body, ...between, boot, term: term as Term }
}

type Envelope = Pick<Message, 'range' | 'from' | 'to' | 'boot' | 'term'>

/** The messages of every entry, heartbeat and election, built by name (docs/reference/performance.md, "Code that runs per entry"). Null for others. */
function frequentMessage(body: Body, { range, from, to, boot, term }: Envelope): Message | null {
  if (body.type === 'append') {
    const { type, previousIndex, previousTerm, entries, commit, allPersisted } = body
    return { type, range, from, to, boot, term, previousIndex, previousTerm, entries, commit, allPersisted }
  }
  if (body.type === 'appendAccepted') {
    const { type, matchIndex } = body
    return { type, range, from, to, boot, term, matchIndex }
  }
  if (body.type === 'heartbeat') {
    const { type, commit, allPersisted, round, rests = false } = body
    return { type, range, from, to, boot, term, commit, allPersisted, round, rests }
  }
  if (body.type === 'heartbeatReply') {
    const { type, round, lastIndex, needsSnapshot, rests = false } = body
    return { type, range, from, to, boot, term, round, lastIndex, needsSnapshot, rests }
  }
  if (body.type === 'preVote' || body.type === 'vote') {
    const { lastIndex, lastTerm } = body
    if (body.type === 'preVote') return { type: 'preVote', range, from, to, boot, term, lastIndex, lastTerm }
    return { type: 'vote', range, from, to, boot, term, lastIndex, lastTerm, transfer: body.transfer }
  }
  if (body.type === 'preVoteReply' || body.type === 'voteReply') {
    const { type, granted } = body
    return { type, range, from, to, boot, term, granted }
  }
  return null
}

type NodesMessage =
  | MoveMessage
  | NodeHeartbeatMessage
  | ReportMessage
  | AllocateMessage
  | AllocatedMessage
  | DiskFullMessage
  | PlaceMessage
  | RecoveredMessage
type AboutBody = Exclude<PlacementBody, PlaceMessage>
type PlainBetween = Exclude<ReplicaBody, { type: 'snapshotOffer' }>

const nodesTypes: readonly string[] = [
  'beat',
  ...MOVE_TYPES,
  'report',
  'allocate',
  'allocated',
  'recovered',
  'full',
  'place',
] satisfies NodesMessage['type'][]
const aboutTypes: readonly string[] = ['absent', 'removed', 'vacant'] satisfies AboutBody['type'][]
const betweenTypes: readonly string[] = [
  'advance',
  'fetchEntry',
  'fetchedEntry',
  'fetchRecords',
  'fetchedRecords',
  'digest',
  'snapshotPull',
  'snapshotChunk',
  'snapshotRefused',
] satisfies PlainBetween['type'][]

const isNodes = (body: Body): body is NodesMessage => nodesTypes.includes(body.type)
const isAbout = (body: Body): body is AboutBody => aboutTypes.includes(body.type)
const isBetween = (body: Body): body is PlainBetween => betweenTypes.includes(body.type)

type Without<Kind, Fields extends string> = Kind extends Message ? Omit<Kind, Fields> : never
type RaftBody = Without<Message, keyof Envelope>
/** A message without its envelope. */
type Body = RaftBody | ReplicaBody | PlacementBody | NodesMessage

function readBody(reader: Reader, tag: number): Body | null {
  switch (tag) {
    case MESSAGE.append:
      return readAppend(reader)
    case MESSAGE.appendAccepted: {
      const [matchIndex] = readNumbers(reader, [APPEND_ACCEPTED.matchIndex])
      return { type: 'appendAccepted', matchIndex: matchIndex as LogIndex }
    }
    case MESSAGE.appendRejected: {
      const { rejectedIndex, hintIndex, hintTerm, needsSnapshot } = APPEND_REJECTED
      const [rejected, index, hint, needs] = readNumbers(reader, [rejectedIndex, hintIndex, hintTerm, needsSnapshot])
      return {
        type: 'appendRejected',
        rejectedIndex: rejected as LogIndex,
        hintIndex: index as LogIndex,
        hintTerm: hint as Term,
        needsSnapshot: needs !== 0,
      }
    }
    case MESSAGE.heartbeat: {
      const fields = [HEARTBEAT.commit, HEARTBEAT.allPersisted, HEARTBEAT.round, HEARTBEAT.rests]
      const [commit, allPersisted, round = 0, rests] = readNumbers(reader, fields)
      return {
        type: 'heartbeat',
        commit: commit as LogIndex,
        allPersisted: allPersisted as LogIndex,
        round,
        rests: rests !== 0,
      }
    }
    case MESSAGE.heartbeatReply: {
      const fields = [
        HEARTBEAT_REPLY.round,
        HEARTBEAT_REPLY.lastIndex,
        HEARTBEAT_REPLY.needsSnapshot,
        HEARTBEAT_REPLY.rests,
      ]
      const [round = 0, lastIndex, needs, rests] = readNumbers(reader, fields)
      return {
        type: 'heartbeatReply',
        round,
        lastIndex: lastIndex as LogIndex,
        needsSnapshot: needs !== 0,
        rests: rests !== 0,
      }
    }
    case MESSAGE.timeoutNow:
      readNumbers(reader, [])
      return { type: 'timeoutNow' }
    case MESSAGE.wake:
      readNumbers(reader, [])
      return { type: 'wake' }
    case MESSAGE.beat:
      return readBeat(reader)
    case MESSAGE.preVote:
      return { type: 'preVote', ...readPlace(readNumbers(reader, [VOTE.lastIndex, VOTE.lastTerm])) }
    case MESSAGE.vote: {
      const numbers = readNumbers(reader, [VOTE.lastIndex, VOTE.lastTerm, VOTE.transfer])
      return { type: 'vote', ...readPlace(numbers), transfer: numbers[2] !== 0 }
    }
    case MESSAGE.preVoteReply:
      return { type: 'preVoteReply', granted: readNumbers(reader, [VOTE_REPLY.granted])[0] !== 0 }
    case MESSAGE.voteReply:
      return { type: 'voteReply', granted: readNumbers(reader, [VOTE_REPLY.granted])[0] !== 0 }
    case MESSAGE.report:
      return readReport(reader)
    case MESSAGE.allocate: {
      const [request = 0, count = 0] = readNumbers(reader, [ALLOCATE.request, ALLOCATE.count])
      return { type: 'allocate', request, count } satisfies AllocateMessage
    }
    case MESSAGE.recovered:
      return { type: 'recovered', record: parseRecord(reader.utf8()) }
    case MESSAGE.allocated:
      return readAllocated(reader)
    case MESSAGE.full:
      readNumbers(reader, [])
      return { type: 'full' }
    default: {
      const body = readReplicaBody(reader, tag) ?? readMove(reader, tag)
      if (body === null) reader.skip()
      return body
    }
  }
}

function readPlace(numbers: readonly number[]): { lastIndex: LogIndex; lastTerm: Term } {
  return { lastIndex: (numbers[0] ?? 0) as LogIndex, lastTerm: (numbers[1] ?? 0) as Term }
}

function readAppend(reader: Reader): Body {
  const outer = reader.enter()
  let previousIndex = 0
  let previousTerm = 0
  let commit = 0
  let allPersisted = 0
  const entries: Entry[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === APPEND.previousIndex) previousIndex = reader.uint()
    else if (tag === APPEND.previousTerm) previousTerm = reader.uint()
    else if (tag === APPEND.commit) commit = reader.uint()
    else if (tag === APPEND.allPersisted) allPersisted = reader.uint()
    else if (tag === APPEND.entries) entries.push(readEntry(reader))
    else reader.skip()
  }
  reader.leave(outer)
  let expected = previousIndex + 1
  for (const { index } of entries) {
    if (index !== expected) throw new WireError(`an append has entry ${index}, expected ${expected}`)
    expected++
  }
  return {
    type: 'append',
    previousIndex: previousIndex as LogIndex,
    previousTerm: previousTerm as Term,
    entries,
    commit: commit as LogIndex,
    allPersisted: allPersisted as LogIndex,
  } satisfies Omit<Append, keyof Envelope>
}

function readBeat(reader: Reader): NodeHeartbeatMessage {
  const outer = reader.enter()
  const hears: NodeId[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === BEAT.hears) hears.push(idOf(reader.uint(), 'node id'))
    else reader.skip()
  }
  reader.leave(outer)
  return { type: 'beat', hears }
}

function readReport(reader: Reader): ReportMessage {
  const outer = reader.enter()
  const descriptors: Descriptor[] = []
  const nodes: NodeInfo[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === REPORT.descriptors) descriptors.push(readDescriptor(reader))
    else if (tag === REPORT.nodes) nodes.push(readNode(reader))
    else reader.skip()
  }
  reader.leave(outer)
  return { type: 'report', descriptors, nodes }
}

function readAllocated(reader: Reader): AllocatedMessage {
  const outer = reader.enter()
  let request = 0
  let first: number | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ALLOCATED.request) request = reader.uint()
    else if (tag === ALLOCATED.first) first = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  return { type: 'allocated', request, first }
}
