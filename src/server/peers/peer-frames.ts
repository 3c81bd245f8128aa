import type { IncarnationId, LogIndex, Term } from '../../common/base/ids.js'
import * as proto from '../../common/protocol/generated/peer.js'
import { decodeMessage, encode, encodeFrames, encodeMessage } from '../../common/protocol/wire/frames.js'
import { Reader, WireError } from '../../common/protocol/wire/reader.js'
import { rangeId, replicaId } from '../../common/protocol/wire/validators.js'
import type { Writer } from '../../common/protocol/wire/writer.js'
import type { Lineage } from '../../store/kv/types.js'
import type { Append, Entry, Message as RaftMessage } from '../../store/raft/types.js'
import type { PeerMessage } from '../../store/replicas/base/ports.js'

/**
 * Codecs of the frames of a peer session. Framing and Raft appends are written by hand; all other messages use the
 * codecs generated from peer.proto. A compile error in this file usually means that a message type and peer.proto
 * disagree.
 */

const FRAME = proto.PeerFrameTags
const MESSAGE = proto.MessageTags
const APPEND = proto.AppendTags
/** The approximate encoded size of an append or an entry, excluding payloads. */
const OVERHEAD_BYTES = 28
/** Fills an Ethernet packet. */
const PADDING = new Uint8Array(1_500)

type StoreMessage = Exclude<PeerMessage, RaftMessage>

/** The part of every frame that describes its sender. */
export interface FrameHeader {
  readonly wallMs: number
  /**
   * The number of the last synced batch of the sender's WAL. Peers remember it, to detect a restart from an older copy
   * of the disk (decision 0009).
   */
  readonly batch: number
}

/** Encodes the first frame in either direction. With null, it encodes the empty response to a ping. */
export function encodePeerHello(hello: proto.Hello | null): Buffer {
  return encodeMessage(proto.SessionResponse, { hello, isProgress: false })
}

/** Encodes the response that tells a sender that its data is arriving, although its next ping has not. */
export function encodePeerProgress(): Buffer {
  return encodeMessage(proto.SessionResponse, { hello: null, isProgress: true })
}

/** Whether a response after the handshake answers a ping. */
export function isPeerPong(frame: Uint8Array): boolean {
  return frame.length === 0
}

/** Returns the hello in the first frame of either direction, or null if there is none. Throws WireError. */
export function decodePeerHello(frame: Uint8Array): proto.Hello | null {
  return decodeMessage(proto.SessionResponse, frame).hello
}

/** Encodes messages into as few frames as the frame size limit allows. */
export function encodePeerMessages(messages: readonly PeerMessage[], header: FrameHeader): Buffer[] {
  return encodeFrames(messages, writeMessage, (writer) => writeHeader(writer, header))
}

export function encodePeerPing(header: FrameHeader, { isPadded = false } = {}): Buffer {
  return encode((writer) => {
    writeHeader(writer, header)
    if (isPadded) writer.bytes(FRAME.padding, PADDING)
  })
}

/**
 * Decodes any frame after the handshake. `incarnation` is the id of the sender's process, from the handshake, and is
 * added to each Raft message. Throws WireError.
 */
export function decodePeerFrame(
  frame: Uint8Array,
  incarnation: IncarnationId,
): FrameHeader & { messages: PeerMessage[] } {
  const reader = new Reader(frame)
  let wallMs = 0
  let batch = 0
  const messages: PeerMessage[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === FRAME.messages) {
      const message = readMessage(reader, incarnation)
      if (message !== null) messages.push(message)
    } else if (tag === FRAME.wallMs) wallMs = reader.uint()
    else if (tag === FRAME.batch) batch = reader.uint()
    else reader.skip()
  }
  return { wallMs, batch, messages }
}

function writeHeader(writer: Writer, { wallMs, batch }: FrameHeader): void {
  writer.uint(FRAME.wallMs, Math.floor(wallMs))
  writer.uint(FRAME.batch, batch)
}

function writeMessage(writer: Writer, message: PeerMessage): void {
  const expected = estimateBytes(message)
  writer.open(FRAME.messages, expected)
  if (message.type === 'append') writeAppend(writer, message, expected)
  else if ('incarnation' in message) writer.message(MESSAGE.raft, proto.RaftMessage, toProtoRaftMessage(message))
  else writer.message(MESSAGE.store, proto.StoreMessage, toProtoStoreMessage(message), expected)
  writer.close()
}

/** Estimates the size of a large message, so that the writer reserves the right number of bytes for its length. */
function estimateBytes(message: PeerMessage): number {
  if (message.type !== 'append') return message.type === 'snapshotChunk' ? message.bytes.length : 0
  let bytes = OVERHEAD_BYTES
  for (const entry of message.entries) bytes += entry.payload.length + OVERHEAD_BYTES
  return bytes
}

/**
 * Returns null for a kind of message that only a later release knows. Any message may be lost, so skipping it is safe,
 * whereas rejecting the frame would close the connection and interrupt heartbeats.
 */
function readMessage(reader: Reader, incarnation: IncarnationId): PeerMessage | null {
  const outer = reader.enter()
  let message: PeerMessage | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === MESSAGE.append) message = readAppend(reader, incarnation)
    else if (tag === MESSAGE.raft) message = fromProtoRaftMessage(reader.message(proto.RaftMessage), incarnation)
    else if (tag === MESSAGE.store) message = fromProtoStoreMessage(reader.message(proto.StoreMessage))
    else reader.skip()
  }
  reader.leave(outer)
  return message
}

/** The `quiesce` flag of heartbeats is optional in Raft's types, but required by the generated codec. */
function toProtoRaftMessage(message: Exclude<RaftMessage, Append>): proto.RaftMessage {
  if (message.type !== 'heartbeat' && message.type !== 'heartbeatReply') return message
  // Raft sets the flag on all that it sends, which spares them the slow copy.
  return message.quiesce === undefined ? { ...message, quiesce: false } : (message as proto.RaftMessage)
}

/** Adds the sender's incarnation, which is transmitted only once, in the handshake. */
function fromProtoRaftMessage(message: proto.RaftMessage | null, incarnation: IncarnationId): RaftMessage | null {
  if (message === null) return null
  // A plain assignment is several times faster than `Object.assign` or a spread.
  const completed = message as proto.RaftMessage & { incarnation: IncarnationId }
  completed.incarnation = incarnation
  return completed
}

/**
 * A range's lineage (the ranges that it was split from) is a linked list in memory, and a repeated field on the wire.
 */
function toProtoStoreMessage(message: StoreMessage): proto.StoreMessage {
  if (message.type !== 'snapshotOffer') return message
  const lineage: proto.Ancestor[] = []
  for (let ancestor = message.bookkeeping.lineage; ancestor !== null; ancestor = ancestor.before) lineage.push(ancestor)
  return { ...message, bookkeeping: { ...message.bookkeeping, lineage } }
}

function fromProtoStoreMessage(message: proto.StoreMessage | null): StoreMessage | null {
  if (message?.type !== 'snapshotOffer') return message
  const lineage = message.bookkeeping.lineage.reduceRight<Lineage | null>(
    (before, ancestor) => ({ ...ancestor, before }),
    null,
  )
  return { ...message, bookkeeping: { ...message.bookkeeping, lineage } }
}

function writeAppend(writer: Writer, append: Append, expected: number): void {
  writer.open(MESSAGE.append, expected)
  writer.uint(APPEND.range, append.range)
  writer.uint(APPEND.from, append.from)
  writer.uint(APPEND.to, append.to)
  writer.uint(APPEND.term, append.term)
  writer.uint(APPEND.previousIndex, append.previousIndex)
  writer.uint(APPEND.previousTerm, append.previousTerm)
  writer.uint(APPEND.commit, append.commit)
  writer.uint(APPEND.allPersisted, append.allPersisted)
  for (const entry of append.entries) {
    writer.message(APPEND.entries, proto.Entry, entry, entry.payload.length + OVERHEAD_BYTES)
  }
  writer.close()
}

function readAppend(reader: Reader, incarnation: IncarnationId): Append {
  const outer = reader.enter()
  let range = 0
  let from = 0
  let to = 0
  let term = 0
  let previousIndex = 0
  let previousTerm = 0
  let commit = 0
  let allPersisted = 0
  const entries: Entry[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === APPEND.entries) entries.push(reader.message(proto.Entry))
    else if (tag === APPEND.range) range = reader.uint()
    else if (tag === APPEND.from) from = reader.uint()
    else if (tag === APPEND.to) to = reader.uint()
    else if (tag === APPEND.term) term = reader.uint()
    else if (tag === APPEND.previousIndex) previousIndex = reader.uint()
    else if (tag === APPEND.previousTerm) previousTerm = reader.uint()
    else if (tag === APPEND.commit) commit = reader.uint()
    else if (tag === APPEND.allPersisted) allPersisted = reader.uint()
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
    range: rangeId(range, 'Append.range'),
    from: replicaId(from, 'Append.from'),
    to: replicaId(to, 'Append.to'),
    incarnation,
    term: term as Term,
    previousIndex: previousIndex as LogIndex,
    previousTerm: previousTerm as Term,
    entries,
    commit: commit as LogIndex,
    allPersisted: allPersisted as LogIndex,
  }
}
