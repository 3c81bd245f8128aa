import { assert } from '../../../common/base/assert.js'
import type { Descriptor, NodeInfo, ReplicaDescriptor, ReplicaRole } from '../../../common/base/descriptor.js'
import type { Generation, Key, NodeId, RangeId, ReplicaId, SessionId, Version } from '../../../common/base/ids.js'
import { codecNumber, storedCodecOf } from '../../../common/protocol/codecs.js'
import type { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { CorruptionError, UnknownFormatError } from '../../../common/protocol/log/errors.js'
import type { RequestOrigin } from '../../../common/protocol/origin.js'
import type { StateRecord } from '../../kv/types.js'

// Binary encodings of the structures inside Raft entries and change log records. A request's `origin` identifies it
// across retries, by client session and sequence number.

/**
 * Dictionary-encodes the session ids in one payload: each is written in full the first time, and as a small index after
 * that.
 */
export class SessionIdEncoder {
  /** The session with index 0. Most payloads have no other, which saves allocating the map. */
  #first: SessionId | null = null
  #others: Map<SessionId, number> | null = null

  reset(): void {
    this.#first = null
    this.#others = null
  }

  write(writer: ByteWriter, session: SessionId): void {
    const known = session === this.#first ? 0 : this.#others?.get(session)
    writer.varint(known ?? this.#add(session))
    if (known === undefined) writer.binary(session)
  }

  #add(session: SessionId): number {
    if (this.#first === null) {
      this.#first = session
      return 0
    }
    this.#others ??= new Map()
    this.#others.set(session, this.#others.size + 1)
    return this.#others.size
  }
}

function readSession(reader: ByteReader, sessionIds: SessionId[]): SessionId {
  const number = reader.varint()
  // The next unused index introduces a new session, whose full id follows.
  if (number === sessionIds.length) sessionIds.push(reader.binary() as SessionId)
  const name = sessionIds[number]
  if (name === undefined)
    throw new CorruptionError(`session index ${number} is out of bounds: ${sessionIds.length} sessions are defined`)
  return name
}

export function writeOrigin(writer: ByteWriter, sessions: SessionIdEncoder, origin: RequestOrigin): void {
  sessions.write(writer, origin.session)
  writer.varint(origin.sequence)
  writer.uint56(origin.firstSent)
  writer.varint(origin.lowestPending)
}

export function readOrigin(reader: ByteReader, sessionIds: SessionId[]): RequestOrigin {
  return {
    session: readSession(reader, sessionIds),
    sequence: reader.varint(),
    firstSent: reader.uint56() as Version,
    lowestPending: reader.varint(),
  }
}

/** A role's index is stored on disk, so the order must never change. */
const roles: readonly ReplicaRole[] = ['voter', 'learner', 'incoming', 'outgoing']

export function writeDescriptor(writer: ByteWriter, descriptor: Descriptor): void {
  const { span } = descriptor
  writer.varint(descriptor.range)
  writer.binary(span.start)
  writer.uint8(span.end === null ? 0 : 1)
  if (span.end !== null) writer.binary(span.end)
  writer.varint(descriptor.generation)
  writer.varint(descriptor.epoch)
  writer.varint(descriptor.nextReplica)
  writeReplicas(writer, descriptor.replicas)
}

export function writeReplicas(writer: ByteWriter, replicas: readonly ReplicaDescriptor[]): void {
  writer.varint(replicas.length)
  for (const { replica, node, role } of replicas) {
    const tag = roles.indexOf(role)
    assert(tag >= 0, 'unknown role', role)
    writer.varint(replica)
    writer.varint(node)
    writer.uint8(tag)
  }
}

export function readDescriptor(reader: ByteReader): Descriptor {
  const range = reader.varint() as RangeId
  const start = reader.binary() as Key
  const end = reader.uint8() === 0 ? null : (reader.binary() as Key)
  const generation = reader.varint() as Generation
  const epoch = reader.varint()
  const nextReplica = reader.varint() as ReplicaId
  return { range, span: { start, end }, generation, epoch, replicas: readReplicas(reader), nextReplica }
}

export function readReplicas(reader: ByteReader): ReplicaDescriptor[] {
  const replicas: ReplicaDescriptor[] = []
  for (let remaining = reader.count(); remaining > 0; remaining--) {
    const replica = reader.varint() as ReplicaId
    const node = reader.varint() as NodeId
    const tag = reader.uint8()
    const role = roles[tag]
    if (role === undefined) throw new UnknownFormatError(`unknown replica role ${tag}`)
    replicas.push({ replica, node, role })
  }
  return replicas
}

export function writeNode(writer: ByteWriter, info: NodeInfo): void {
  writer.varint(info.node)
  writer.text(info.clientAddress)
  writer.text(info.peerAddress)
  writer.varint(info.pid)
}

export function readNode(reader: ByteReader): NodeInfo {
  return {
    node: reader.varint() as NodeId,
    clientAddress: reader.text(),
    peerAddress: reader.text(),
    pid: reader.varint(),
  }
}

/** What follows the key, version and codec of a record. These tags are stored on disk and must never change. */
const Content = { value: 0, tombstone: 1, valueAndDeadline: 2 } as const

export function writeStateRecord(writer: ByteWriter, { key, version, codec, value, expiresAt }: StateRecord): void {
  writer.binary(key)
  writer.uint56(version)
  writer.uint8(codecNumber(codec))
  if (value === null) return writer.uint8(Content.tombstone)
  writer.uint8(expiresAt === undefined ? Content.value : Content.valueAndDeadline)
  writer.blob(value)
  if (expiresAt !== undefined) writer.uint56(expiresAt)
}

/** The record's value is a view of the reader's bytes. */
export function readStateRecord(reader: ByteReader): StateRecord {
  const key = reader.binary() as Key
  const version = reader.uint56() as Version
  const codec = storedCodecOf(reader.uint8())
  const content = reader.uint8()
  const value = content === Content.tombstone ? null : reader.blobView()
  return { key, version, codec, value, expiresAt: content === Content.valueAndDeadline ? reader.uint56() : undefined }
}
