import { crc32 } from 'node:zlib'
import { assertNever } from '../../../common/base/assert.js'
import type { Generation, ReplicaId, SessionId, Version } from '../../../common/base/ids.js'
import type {
  AllocateCommand,
  Command,
  PublishCommand,
  ReplicasCommand,
  SplitCommand,
  WriteCommand,
} from '../../kv/types.js'
import { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { CorruptionError, UnknownFormatError } from '../../../common/protocol/log/errors.js'
import { decodeLogSplit, encodeLogSplit } from '../../../common/protocol/split.js'
import { encodeLogBatch, decodeLogBatch } from '../../../common/protocol/write.js'
import { FORMAT, readFlags, readFormat, writeFlags } from './header.js'
import {
  readDescriptor,
  readNode,
  readOrigin,
  readReplicas,
  SessionNames,
  writeDescriptor,
  writeNode,
  writeOrigin,
  writeReplicas,
} from './fields.js'

// Entry payload: format (1), crc32 of everything after it (4), flags and optional fields (head.ts), number of commands,
// commands. Written by hand, as it is part of every write on every replica: see docs/internals/decisions/0003.

const CHECKSUM_AT = 1
const BODY_AT = 5

/** Numbers as stored; they never change. */
const Kind = {
  write: 1,
  split: 2,
  sessionFloor: 3,
  publish: 4,
  allocate: 5,
  replicas: 6,
  collectionFloor: 7,
  digest: 8,
  rangeVersion: 9,
} as const
const counters: readonly AllocateCommand['counter'][] = ['range', 'node']

const HAS_ORIGIN = 1

const writer = new ByteWriter()
const sessions = new SessionNames()

/** The payload of an entry; owns its memory. */
export function encodeCommands(commands: readonly Command[]): Uint8Array {
  writer.reset()
  sessions.reset()
  writer.uint8(FORMAT)
  writer.uint32(0)
  writeFlags(writer, 0)
  writer.varint(commands.length)
  for (const command of commands) writeCommand(command)
  writer.patchUint32(CHECKSUM_AT, crc32(writer.view().subarray(BODY_AT)))
  return writer.copy()
}

/**
 * The reverse of encodeCommands. Values are views of `payload`; keys and session ids are new strings. Throws
 * CorruptionError if the bytes are not as written, UnknownFormatError if a newer program wrote them.
 */
export function decodeCommands(payload: Uint8Array): readonly Command[] {
  const reader = new ByteReader(payload)
  readFormat(reader, 'an entry')
  const checksum = reader.uint32()
  const actual = crc32(payload.subarray(BODY_AT))
  if (checksum !== actual) throw new CorruptionError(`an entry of ${payload.length} bytes has a wrong checksum`)
  readFlags(reader, 'an entry', 0)
  const names: SessionId[] = []
  const commands: Command[] = []
  for (let left = reader.count(); left > 0; left--) commands.push(readCommand(reader, names))
  if (reader.remaining > 0) throw new CorruptionError(`an entry with ${reader.remaining} bytes too many`)
  return commands
}

function writeCommand(command: Command): void {
  switch (command.kind) {
    case 'write':
      writeRequested(Kind.write, command)
      encodeLogBatch(writer, command)
      return
    case 'split':
      writeRequested(Kind.split, command)
      encodeLogSplit(writer, command)
      return
    case 'sessionFloor':
      writeStart(Kind.sessionFloor, command.version, 0)
      writer.uint56(command.floor)
      return
    case 'publish':
      writeStart(Kind.publish, command.version, 0)
      writer.varint(command.descriptors.length)
      for (const descriptor of command.descriptors) writeDescriptor(writer, descriptor)
      writer.varint(command.nodes.length)
      for (const node of command.nodes) writeNode(writer, node)
      return
    case 'allocate':
      writeStart(Kind.allocate, command.version, 0)
      writer.uint8(counters.indexOf(command.counter))
      writer.varint(command.count)
      writer.uint8(command.token === null ? 0 : 1)
      if (command.token !== null) writer.text(command.token)
      return
    case 'replicas':
      writeStart(Kind.replicas, command.version, 0)
      writer.varint(command.epoch)
      writer.varint(command.nextReplica)
      writeReplicas(writer, command.replicas)
      return
    case 'collectionFloor':
      writeStart(Kind.collectionFloor, command.version, 0)
      writer.uint56(command.floor)
      return
    case 'digest':
      writeStart(Kind.digest, command.version, 0)
      return
    case 'rangeVersion':
      writeStart(Kind.rangeVersion, command.version, 0)
      writer.varint(command.to)
      return
    default:
      assertNever(command)
  }
}

function writeStart(kind: number, version: Version, bits: number): void {
  writer.uint8(kind)
  writer.uint8(bits)
  writer.uint56(version)
}

/** The start of a command that a client requested. */
function writeRequested(kind: number, { version, origin, generation }: WriteCommand | SplitCommand): void {
  writeStart(kind, version, origin === null ? 0 : HAS_ORIGIN)
  if (origin !== null) writeOrigin(writer, sessions, origin)
  writer.varint(generation)
}

function readCommand(reader: ByteReader, names: SessionId[]): Command {
  const kind = reader.uint8()
  const bits = reader.uint8()
  const version = reader.uint56() as Version
  const known = kind === Kind.write || kind === Kind.split ? HAS_ORIGIN : 0
  if ((bits & ~known) !== 0) throw new UnknownFormatError(`a command of kind ${kind} with bits 0x${bits.toString(16)}`)
  switch (kind) {
    case Kind.write:
      return readWrite(reader, names, { version, hasOrigin: bits !== 0 })
    case Kind.split:
      return readSplit(reader, names, { version, hasOrigin: bits !== 0 })
    case Kind.sessionFloor:
      return { kind: 'sessionFloor', version, floor: reader.uint56() as Version }
    case Kind.publish:
      return readPublish(reader, version)
    case Kind.allocate:
      return readAllocate(reader, version)
    case Kind.replicas:
      return readReplicasCommand(reader, version)
    case Kind.collectionFloor:
      return { kind: 'collectionFloor', version, floor: reader.uint56() as Version }
    case Kind.digest:
      return { kind: 'digest', version }
    case Kind.rangeVersion:
      return { kind: 'rangeVersion', version, to: reader.varint() }
    default:
      throw new UnknownFormatError(`a command of kind ${kind}`)
  }
}

function readWrite(reader: ByteReader, names: SessionId[], start: CommandStart): WriteCommand {
  const origin = start.hasOrigin ? readOrigin(reader, names) : null
  const generation = reader.varint() as Generation
  const { order, conditions, writes, returnCurrent } = decodeLogBatch(reader)
  return { kind: 'write', version: start.version, origin, order, generation, conditions, writes, returnCurrent }
}

function readSplit(reader: ByteReader, names: SessionId[], { version, hasOrigin }: CommandStart): SplitCommand {
  const origin = hasOrigin ? readOrigin(reader, names) : null
  const generation = reader.varint() as Generation
  return { kind: 'split', version, origin, generation, ...decodeLogSplit(reader) }
}

interface CommandStart {
  readonly version: Version
  readonly hasOrigin: boolean
}

function readPublish(reader: ByteReader, version: Version): PublishCommand {
  const descriptors = []
  for (let left = reader.count(); left > 0; left--) descriptors.push(readDescriptor(reader))
  const nodes = []
  for (let left = reader.count(); left > 0; left--) nodes.push(readNode(reader))
  return { kind: 'publish', version, descriptors, nodes }
}

function readAllocate(reader: ByteReader, version: Version): AllocateCommand {
  const tag = reader.uint8()
  const counter = counters[tag]
  if (counter === undefined) throw new UnknownFormatError(`an id counter with tag ${tag}`)
  const count = reader.varint()
  return { kind: 'allocate', version, counter, count, token: reader.uint8() === 0 ? null : reader.text() }
}

function readReplicasCommand(reader: ByteReader, version: Version): ReplicasCommand {
  const epoch = reader.varint()
  const nextReplica = reader.varint() as ReplicaId
  return { kind: 'replicas', version, epoch, replicas: readReplicas(reader), nextReplica }
}
