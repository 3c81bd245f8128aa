import { crc32 } from 'node:zlib'
import { assert, assertNever } from '../../../common/base/assert.js'
import type { Key, RangeId, SessionId, Version } from '../../../common/base/ids.js'
import { codecNumber, storedCodecOf } from '../../../common/protocol/codecs.js'
import type { FailedCondition } from '../../../common/protocol/conditions.js'
import { ByteReader, ByteWriter } from '../../../common/protocol/log/bytes.js'
import { CorruptionError, UnknownFormatError } from '../../../common/protocol/log/errors.js'
import { decodeLogResults, encodeLogResults } from '../../../common/protocol/writes.js'
import type { ChangeLogRecord, Outcome } from '../../kv/types.js'
import { readOrigin, SessionIdEncoder, writeOrigin } from './fields.js'
import { readPayloadHeader, writePayloadHeader } from './header.js'
import { readOpenTransaction, writeOpenTransaction } from './transaction.js'

// Layout of a change log record's value: header (see header.ts), timestamp, link to the previous record, request
// outcomes, changed keys, any transactions, and a CRC-32 that covers the physical key and all of the above.
//
// A range's change log lists, for each applied Raft entry, the keys that it wrote and the outcomes of its requests.

const CHECKSUM_BYTES = 4
/** Required flags: the oldest lock, and then the opened transactions, follow the changes. */
const HAS_LOCK = 1
const HAS_OPENED = 2

/** These tags are stored on disk and must never change. */
const Kind = {
  written: 1,
  conditionFailed: 2,
  split: 3,
  done: 4,
  allocated: 5,
  rangeMoved: 6,
  sessionExpired: 7,
  invalid: 8,
  retryLater: 9,
  lost: 10,
  outOfOrder: 11,
  overtaken: 12,
} as const

const writer = new ByteWriter()
const sessions = new SessionIdEncoder()

/**
 * Encodes the value to store under `physicalKey`. The encoding is deterministic. Short results share Node's
 * buffer pool, so do not retain them for long.
 */
export function encodeChangeLogRecord(physicalKey: Uint8Array, record: ChangeLogRecord): Uint8Array {
  writer.reset()
  sessions.reset()
  const { oldestLock, opened } = record
  writePayloadHeader(writer, (oldestLock === undefined ? 0 : HAS_LOCK) | (opened === undefined ? 0 : HAS_OPENED))
  writer.uint56(record.timestamp)
  writer.uint56(record.previous.version)
  writer.uint56(record.previous.digest)
  writer.varint(record.outcomes.length)
  for (const { origin, outcome } of record.outcomes) {
    writeOrigin(writer, sessions, origin)
    writeOutcome(outcome)
  }
  writer.varint(record.changes.length)
  for (const change of record.changes) {
    writer.binary(change.key)
    writer.uint56(change.version)
  }
  if (oldestLock !== undefined) writer.uint56(oldestLock)
  if (opened !== undefined) {
    writer.varint(opened.length)
    for (const open of opened) writeOpenTransaction(writer, open)
  }
  const body = writer.view()
  const stored = Buffer.allocUnsafe(body.length + CHECKSUM_BYTES)
  stored.set(body)
  stored.writeUInt32BE(crc32(body, crc32(physicalKey)), body.length)
  return stored
}

/**
 * Verifies and decodes a stored change log record. The result does not reference `stored`. Throws CorruptionError or
 * UnknownFormatError.
 */
export function decodeChangeLogRecord(physicalKey: Uint8Array, stored: Uint8Array): ChangeLogRecord {
  const end = stored.length - CHECKSUM_BYTES
  if (end < 0) throw new CorruptionError(`a change log record is too short: ${stored.length} bytes`)
  const actual = crc32(stored.subarray(0, end), crc32(physicalKey))
  if (new ByteReader(stored, end).uint32() !== actual)
    throw new CorruptionError('a change log record has a wrong checksum')
  const reader = new ByteReader(stored, 0, end)
  const flags = readPayloadHeader(reader, 'a change log record', HAS_LOCK | HAS_OPENED)
  const timestamp = reader.uint56() as Version
  const previous = { version: reader.uint56() as Version, digest: reader.uint56() }
  const sessionIds: SessionId[] = []
  const outcomes = []
  for (let remaining = reader.count(); remaining > 0; remaining--) {
    outcomes.push({ origin: readOrigin(reader, sessionIds), outcome: readOutcome(reader) })
  }
  const changes = []
  for (let remaining = reader.count(); remaining > 0; remaining--) {
    changes.push({ key: reader.binary() as Key, version: reader.uint56() as Version })
  }
  const oldestLock = (flags & HAS_LOCK) === 0 ? undefined : (reader.uint56() as Version)
  const opened =
    (flags & HAS_OPENED) === 0 ? undefined : Array.from({ length: reader.count() }, () => readOpenTransaction(reader))
  if (reader.remaining > 0) throw new CorruptionError(`a change log record has ${reader.remaining} trailing bytes`)
  return { timestamp, previous, outcomes, changes, opened, oldestLock }
}

function hasTag(outcome: Outcome): outcome is Extract<Outcome, { kind: keyof typeof Kind }> {
  return outcome.kind in Kind
}

function writeOutcome(outcome: Outcome): void {
  assert(hasTag(outcome), 'an outcome of this kind is never recorded', outcome.kind)
  writer.uint8(Kind[outcome.kind])
  switch (outcome.kind) {
    case 'written':
      writer.uint56(outcome.version)
      encodeLogResults(writer, outcome)
      return
    case 'conditionFailed':
      writer.uint56(outcome.version)
      writer.varint(outcome.failed.length)
      for (const failed of outcome.failed) writeFailedCondition(failed)
      return
    case 'split':
      writer.uint56(outcome.version)
      writer.varint(outcome.child)
      return
    case 'allocated':
      writer.uint56(outcome.version)
      writer.varint(outcome.first)
      return
    case 'done':
    case 'overtaken':
    case 'sessionExpired':
      writer.uint56(outcome.version)
      return
    case 'outOfOrder':
    case 'rangeMoved':
    case 'lost':
      return
    case 'invalid':
    case 'retryLater':
      writer.text(outcome.reason)
      return
    default:
      assertNever(outcome)
  }
}

function writeFailedCondition(failed: FailedCondition): void {
  writer.binary(failed.key)
  writer.uint56(failed.version)
  writer.uint8(codecNumber(failed.codec))
  writer.uint8(failed.value === null ? 0 : 1)
  if (failed.value !== null) writer.blob(failed.value)
}

function readOutcome(reader: ByteReader): Outcome {
  const kind = reader.uint8()
  if (kind === Kind.rangeMoved) return { kind: 'rangeMoved' }
  if (kind === Kind.outOfOrder) return { kind: 'outOfOrder' }
  if (kind === Kind.lost) return { kind: 'lost' }
  if (kind === Kind.invalid) return { kind: 'invalid', reason: reader.text() }
  if (kind === Kind.retryLater) return { kind: 'retryLater', reason: reader.text() }
  if (kind < Kind.written || kind > Kind.overtaken) throw new UnknownFormatError(`unknown outcome kind ${kind}`)
  const version = reader.uint56() as Version
  switch (kind) {
    case Kind.written:
      return { kind: 'written', version, ...decodeLogResults(reader) }
    case Kind.conditionFailed: {
      const failed: FailedCondition[] = []
      for (let remaining = reader.count(); remaining > 0; remaining--) failed.push(readFailedCondition(reader))
      return { kind: 'conditionFailed', version, failed }
    }
    case Kind.split:
      return { kind: 'split', version, child: reader.varint() as RangeId }
    case Kind.allocated:
      return { kind: 'allocated', version, first: reader.varint() }
    case Kind.overtaken:
      return { kind: 'overtaken', version }
    case Kind.sessionExpired:
      return { kind: 'sessionExpired', version }
    default:
      return { kind: 'done', version }
  }
}

function readFailedCondition(reader: ByteReader): FailedCondition {
  const key = reader.binary() as Key
  const version = reader.uint56() as Version
  const codec = storedCodecOf(reader.uint8())
  return { key, version, codec, value: reader.uint8() === 0 ? null : reader.blobCopy() }
}
