import type { Descriptor } from '../../../common/base/descriptor.js'
import type { Generation, Key, RangeId, Version } from '../../../common/base/ids.js'
import type { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { decodeLogOptionalVersion, encodeLogOptionalVersion } from '../../../common/protocol/log/transactions.js'
import type { AbsorbCommand, MergeCommand, RetireCommand, RetiredRange, SealCommand } from '../../kv/types.js'

// Binary encodings of the commands of a merge, without their common header.

export function writeMergeCommand(writer: ByteWriter, command: MergeCommand): void {
  if (command.kind === 'seal') {
    writer.varint(command.generation)
    writer.uint56(command.lastWritten)
    writer.varint(command.right)
    writer.varint(command.rightGeneration)
    return
  }
  writer.uint56(command.seal)
  if (command.kind === 'retire') encodeLogOptionalVersion(writer, command.lastWritten)
  if (command.kind === 'absorb') writeRetiredRange(writer, command.right)
}

export function readSeal(reader: ByteReader, version: Version): SealCommand {
  return {
    kind: 'seal',
    version,
    generation: reader.varint() as Generation,
    lastWritten: reader.uint56() as Version,
    right: reader.varint() as RangeId,
    rightGeneration: reader.varint() as Generation,
  }
}

export function readRetire(reader: ByteReader, version: Version): RetireCommand {
  return { kind: 'retire', version, seal: reader.uint56() as Version, lastWritten: decodeLogOptionalVersion(reader) }
}

export function readAbsorb(reader: ByteReader, version: Version): AbsorbCommand {
  return { kind: 'absorb', version, seal: reader.uint56() as Version, right: readRetiredRange(reader) }
}

function writeRetiredRange(writer: ByteWriter, range: RetiredRange): void {
  writer.uint8(range.end === null ? 0 : 1)
  if (range.end !== null) writer.binary(range.end)
  writer.varint(range.generation)
  writer.uint56(range.clock)
  writer.uint56(range.lastWritten)
  writer.uint56(range.gcThreshold)
  writer.uint56(range.expiryThreshold)
  writer.varint(range.digests.length)
  for (const digest of range.digests) writer.uint56(digest)
}

function readRetiredRange(reader: ByteReader): RetiredRange {
  return {
    end: reader.uint8() === 0 ? null : (reader.binary() as Key),
    generation: reader.varint() as Generation,
    clock: reader.uint56() as Version,
    lastWritten: reader.uint56() as Version,
    gcThreshold: reader.uint56() as Version,
    expiryThreshold: reader.uint56() as Version,
    digests: Array.from({ length: reader.count() }, () => reader.uint56()),
  }
}

export function writeLastMerge(writer: ByteWriter, { lastMerge }: Descriptor): void {
  writer.uint8(lastMerge === undefined ? 0 : 1)
  if (lastMerge === undefined) return
  writer.varint(lastMerge.range)
  writer.varint(lastMerge.generation)
}

/** Returns the descriptor with the last merge that follows it. */
export function readLastMerge(reader: ByteReader, descriptor: Descriptor): Descriptor {
  if (reader.uint8() === 0) return descriptor
  return { ...descriptor, lastMerge: { range: reader.varint() as RangeId, generation: reader.varint() as Generation } }
}
