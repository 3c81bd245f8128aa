import { crc32 } from 'node:zlib'
import { assertNever } from '../../../common/base/assert.js'
import type { Generation, ReplicaId, SessionId, Version } from '../../../common/base/ids.js'
import { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { CorruptionError, UnknownFormatError } from '../../../common/protocol/log/errors.js'
import {
  decodeLogOptionalVersion,
  decodeLogTransactionId,
  encodeLogOptionalVersion,
  encodeLogTransactionId,
} from '../../../common/protocol/log/transactions.js'
import { decodeLogSplit, encodeLogSplit } from '../../../common/protocol/split.js'
import { decodeLogBatch, encodeLogBatch } from '../../../common/protocol/write.js'
import type {
  AllocateCommand,
  Command,
  PublishCommand,
  ReplicasCommand,
  SplitCommand,
  WriteCommand,
} from '../../kv/types.js'
import {
  readDescriptor,
  readNode,
  readOrigin,
  readReplicas,
  SessionIdEncoder,
  writeDescriptor,
  writeNode,
  writeOrigin,
  writeReplicas,
} from './fields.js'
import { FORMAT, readFlags, readFormat, writeFlags } from './header.js'
import { readAbsorb, readLastMerge, readRetire, readSeal, writeLastMerge, writeMergeCommand } from './merge.js'
import { readOpenTransaction, writeOpenTransaction } from './transaction.js'

// Layout of a Raft entry's payload: format (1 byte), CRC-32 of the rest (4 bytes), flags and optional fields (see
// header.ts), command count, commands. The codec is hand-written because it runs for every write on every replica
// (decision 0003).

const CHECKSUM_AT = 1
const BODY_AT = 5

/** These tags are stored on disk and must never change. */
const Kind = {
  write: 1,
  split: 2,
  expiryThreshold: 3,
  publish: 4,
  allocate: 5,
  replicas: 6,
  gcThreshold: 7,
  digest: 8,
  rangeVersion: 9,
  resolve: 10,
  push: 11,
  forget: 12,
  reopen: 13,
  seal: 14,
  retire: 15,
  absorb: 16,
  unseal: 17,
  unpublish: 18,
} as const
/**
 * The kinds of id that an 'allocate' command hands out. The index is stored on disk, so the order must never change.
 */
const counters: readonly AllocateCommand['counter'][] = ['range', 'node']

/** A command flag: an origin follows, which is the client session and sequence number used to detect retries. */
const HAS_ORIGIN = 1
/** A flag of write commands: the leader's log time follows the batch. */
const HAS_LOG_TIME = 0x80
/** A flag of publish commands: each descriptor is followed by its last merge. Only range version 2 has merges. */
const HAS_MERGES = 0x40
const KNOWN_FLAGS: Readonly<Record<number, number>> = {
  [Kind.write]: HAS_ORIGIN | HAS_LOG_TIME,
  [Kind.split]: HAS_ORIGIN,
  [Kind.publish]: HAS_MERGES,
}

const writer = new ByteWriter()
const sessions = new SessionIdEncoder()

/** Encodes commands as the payload of a Raft entry, into a new buffer. */
export function encodeCommands(commands: readonly Command[]): Uint8Array {
  writer.reset()
  sessions.reset()
  writer.uint8(FORMAT)
  // A placeholder for the checksum, which is filled in at the end.
  writer.uint32(0)
  writeFlags(writer, 0)
  writer.varint(commands.length)
  for (const command of commands) writeCommand(command)
  writer.patchUint32(CHECKSUM_AT, crc32(writer.view().subarray(BODY_AT)))
  return writer.copy()
}

/**
 * Decodes the payload of a Raft entry. Values are views of `payload`. Throws CorruptionError if the bytes are corrupt, and
 * UnknownFormatError if a newer version wrote them.
 */
export function decodeCommands(payload: Uint8Array): readonly Command[] {
  const reader = new ByteReader(payload)
  readFormat(reader, 'an entry')
  const checksum = reader.uint32()
  const actual = crc32(payload.subarray(BODY_AT))
  if (checksum !== actual) throw new CorruptionError(`an entry of ${payload.length} bytes has a wrong checksum`)
  readFlags(reader, 'an entry', 0)
  const sessionIds: SessionId[] = []
  const commands: Command[] = []
  for (let remaining = reader.count(); remaining > 0; remaining--) commands.push(readCommand(reader, sessionIds))
  if (reader.remaining > 0) throw new CorruptionError(`an entry has ${reader.remaining} trailing bytes`)
  return commands
}

function writeCommand(command: Command): void {
  switch (command.kind) {
    case 'write':
      writeClientCommandHeader(Kind.write, command, command.logTimeMs === undefined ? 0 : HAS_LOG_TIME)
      encodeLogBatch(writer, command)
      if (command.logTimeMs !== undefined) writer.uint56(command.logTimeMs)
      return
    case 'split':
      writeClientCommandHeader(Kind.split, command)
      encodeLogSplit(writer, command)
      return
    case 'expiryThreshold':
      writeCommandHeader(Kind.expiryThreshold, command.version, 0)
      writer.uint56(command.threshold)
      return
    case 'publish':
      return writePublish(command)
    case 'unpublish':
      writeCommandHeader(Kind.unpublish, command.version, 0)
      writer.varint(command.descriptors.length)
      for (const descriptor of command.descriptors) {
        writeDescriptor(writer, descriptor)
        writeLastMerge(writer, descriptor)
      }
      return
    case 'allocate':
      writeCommandHeader(Kind.allocate, command.version, 0)
      writer.uint8(counters.indexOf(command.counter))
      writer.varint(command.count)
      writer.uint8(command.token === null ? 0 : 1)
      if (command.token !== null) writer.text(command.token)
      return
    case 'replicas':
      writeCommandHeader(Kind.replicas, command.version, 0)
      writer.varint(command.epoch)
      writer.varint(command.nextReplica)
      writeReplicas(writer, command.replicas)
      return
    case 'gcThreshold':
      writeCommandHeader(Kind.gcThreshold, command.version, 0)
      writer.uint56(command.threshold)
      return
    case 'digest':
      writeCommandHeader(Kind.digest, command.version, 0)
      return
    case 'rangeVersion':
      writeCommandHeader(Kind.rangeVersion, command.version, 0)
      writer.varint(command.to)
      return
    case 'resolve':
      writeCommandHeader(Kind.resolve, command.version, 0)
      encodeLogTransactionId(writer, command.id)
      encodeLogOptionalVersion(writer, command.commit)
      return
    case 'push':
      writeCommandHeader(Kind.push, command.version, 0)
      encodeLogTransactionId(writer, command.id)
      writer.varint(command.generation)
      return
    case 'forget':
      writeCommandHeader(Kind.forget, command.version, 0)
      writer.varint(command.versions.length)
      for (const version of command.versions) writer.uint56(version)
      return
    case 'reopen':
      writeCommandHeader(Kind.reopen, command.version, 0)
      writeOpenTransaction(writer, command.open)
      return
    case 'seal':
    case 'retire':
    case 'absorb':
    case 'unseal':
      writeCommandHeader(Kind[command.kind], command.version, 0)
      return writeMergeCommand(writer, command)
    default:
      assertNever(command)
  }
}

function writePublish({ version, descriptors, nodes }: PublishCommand): void {
  const hasMerges = descriptors.some(({ lastMerge }) => lastMerge !== undefined)
  writeCommandHeader(Kind.publish, version, hasMerges ? HAS_MERGES : 0)
  writer.varint(descriptors.length)
  for (const descriptor of descriptors) {
    writeDescriptor(writer, descriptor)
    if (hasMerges) writeLastMerge(writer, descriptor)
  }
  writer.varint(nodes.length)
  for (const node of nodes) writeNode(writer, node)
}

function writeCommandHeader(kind: number, version: Version, flags: number): void {
  writer.uint8(kind)
  writer.uint8(flags)
  writer.uint56(version)
}

/** Writes the fields shared by all commands that can come from a client. */
function writeClientCommandHeader(
  kind: number,
  { version, origin, generation }: WriteCommand | SplitCommand,
  flags = 0,
): void {
  writeCommandHeader(kind, version, origin === null ? flags : flags | HAS_ORIGIN)
  if (origin !== null) writeOrigin(writer, sessions, origin)
  writer.varint(generation)
}

function readCommand(reader: ByteReader, sessionIds: SessionId[]): Command {
  const kind = reader.uint8()
  const flags = reader.uint8()
  const version = reader.uint56() as Version
  if ((flags & ~(KNOWN_FLAGS[kind] ?? 0)) !== 0)
    throw new UnknownFormatError(`a command of kind ${kind} has unknown flags 0x${flags.toString(16)}`)
  switch (kind) {
    case Kind.write:
      return readWrite(reader, sessionIds, { version, flags })
    case Kind.split:
      return readSplit(reader, sessionIds, { version, flags })
    case Kind.expiryThreshold:
      return { kind: 'expiryThreshold', version, threshold: reader.uint56() as Version }
    case Kind.publish:
      return readPublish(reader, { version, flags })
    case Kind.unpublish: {
      const descriptors = Array.from({ length: reader.count() }, () => readLastMerge(reader, readDescriptor(reader)))
      return { kind: 'unpublish', version, descriptors }
    }
    case Kind.allocate:
      return readAllocate(reader, version)
    case Kind.replicas:
      return readReplicasCommand(reader, version)
    case Kind.gcThreshold:
      return { kind: 'gcThreshold', version, threshold: reader.uint56() as Version }
    case Kind.digest:
      return { kind: 'digest', version }
    case Kind.rangeVersion:
      return { kind: 'rangeVersion', version, to: reader.varint() }
    case Kind.resolve:
      return { kind: 'resolve', version, id: decodeLogTransactionId(reader), commit: decodeLogOptionalVersion(reader) }
    case Kind.push:
      return { kind: 'push', version, id: decodeLogTransactionId(reader), generation: reader.varint() as Generation }
    case Kind.forget:
      return {
        kind: 'forget',
        version,
        versions: Array.from({ length: reader.count() }, () => reader.uint56() as Version),
      }
    case Kind.reopen:
      return { kind: 'reopen', version, open: readOpenTransaction(reader) }
    case Kind.seal:
      return readSeal(reader, version)
    case Kind.retire:
      return readRetire(reader, version)
    case Kind.absorb:
      return readAbsorb(reader, version)
    case Kind.unseal:
      return { kind: 'unseal', version, seal: reader.uint56() as Version }
    default:
      throw new UnknownFormatError(`unknown command kind ${kind}`)
  }
}

function readWrite(reader: ByteReader, sessionIds: SessionId[], start: CommandHeader): WriteCommand {
  const origin = (start.flags & HAS_ORIGIN) !== 0 ? readOrigin(reader, sessionIds) : null
  const generation = reader.varint() as Generation
  const { order, conditions, writes, returnCurrent, transaction } = decodeLogBatch(reader)
  const logTimeMs = (start.flags & HAS_LOG_TIME) === 0 ? undefined : reader.uint56()
  return {
    kind: 'write',
    version: start.version,
    logTimeMs,
    origin,
    order,
    generation,
    conditions,
    writes,
    returnCurrent,
    transaction,
  }
}

function readSplit(reader: ByteReader, sessionIds: SessionId[], { version, flags }: CommandHeader): SplitCommand {
  const origin = (flags & HAS_ORIGIN) !== 0 ? readOrigin(reader, sessionIds) : null
  const generation = reader.varint() as Generation
  return { kind: 'split', version, origin, generation, ...decodeLogSplit(reader) }
}

interface CommandHeader {
  readonly version: Version
  readonly flags: number
}

function readPublish(reader: ByteReader, { version, flags }: CommandHeader): PublishCommand {
  const descriptors = []
  for (let remaining = reader.count(); remaining > 0; remaining--) {
    const descriptor = readDescriptor(reader)
    descriptors.push((flags & HAS_MERGES) === 0 ? descriptor : readLastMerge(reader, descriptor))
  }
  const nodes = []
  for (let remaining = reader.count(); remaining > 0; remaining--) nodes.push(readNode(reader))
  return { kind: 'publish', version, descriptors, nodes }
}

function readAllocate(reader: ByteReader, version: Version): AllocateCommand {
  const tag = reader.uint8()
  const counter = counters[tag]
  if (counter === undefined) throw new UnknownFormatError(`unknown id counter tag ${tag}`)
  const count = reader.varint()
  return { kind: 'allocate', version, counter, count, token: reader.uint8() === 0 ? null : reader.text() }
}

function readReplicasCommand(reader: ByteReader, version: Version): ReplicasCommand {
  const epoch = reader.varint()
  const nextReplica = reader.varint() as ReplicaId
  return { kind: 'replicas', version, epoch, replicas: readReplicas(reader), nextReplica }
}
