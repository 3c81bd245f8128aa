import { crc32 } from 'node:zlib'
import type { Codec } from '../../../common/protocol/codecs.js'
import { codecNumber, storedCodecOf } from '../../../common/protocol/codecs.js'
import { ByteReader } from '../../../common/protocol/log/bytes.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateRecord } from '../../kv/types.js'
import { crc32OfPrefix } from './crc32.js'
import { FORMAT, readPayloadHeader } from './header.js'

// Layout of an MVCC record's value: header (see header.ts; required flag 1 marks a tombstone), codec tag (1 byte), user
// value, the deadline (6 bytes, only with required flag 2), and a CRC-32 (4 bytes) that covers the physical key and all
// of the above.

const TOMBSTONE = 1
const EXPIRES = 2
const DEADLINE_BYTES = 6
const HEADER_BYTES = 4
const CHECKSUM_BYTES = 4

export function recordValueLength(record: StateRecord): number {
  const deadlineBytes = record.expiresAt === undefined ? 0 : DEADLINE_BYTES
  return HEADER_BYTES + (record.value === null ? 0 : record.value.length) + deadlineBytes + CHECKSUM_BYTES
}

/**
 * Writes the stored value of `record` at `valueAt`, directly after its physical key, which begins at `keyAt`. Because
 * both are in one buffer, one call computes the checksum. Returns the end of the value.
 */
export function writeRecordValue(
  bytes: Buffer,
  { keyAt, valueAt }: { keyAt: number; valueAt: number },
  record: StateRecord,
): number {
  bytes[valueAt] = FORMAT
  bytes[valueAt + 1] = (record.value === null ? TOMBSTONE : 0) | (record.expiresAt === undefined ? 0 : EXPIRES)
  bytes[valueAt + 2] = 0
  bytes[valueAt + 3] = codecNumber(record.codec)
  let offset = valueAt + HEADER_BYTES
  if (record.value !== null) {
    bytes.set(record.value, offset)
    offset += record.value.length
  }
  if (record.expiresAt !== undefined) offset = bytes.writeUIntBE(record.expiresAt, offset, DEADLINE_BYTES)
  return bytes.writeUInt32BE(crc32(bytes.subarray(keyAt, offset)), offset)
}

export interface RecordValue {
  readonly codec: Codec
  /** A view of the decoded bytes; null for a tombstone. */
  readonly value: Uint8Array | null
  readonly expiresAt: number | undefined
}

/** Verifies the checksum and format of a stored value, then decodes it. Throws CorruptionError or UnknownFormatError. */
export function decodeRecordValue(physicalKey: Uint8Array, stored: Uint8Array): RecordValue {
  const end = stored.length - CHECKSUM_BYTES
  if (end < 0) throw new CorruptionError(`a state record is too short: ${stored.length} bytes`)
  const actual = crc32OfPrefix(stored, end, crc32OfPrefix(physicalKey, physicalKey.length, 0))
  const checksum = ((stored[end]! << 24) | (stored[end + 1]! << 16) | (stored[end + 2]! << 8) | stored[end + 3]!) >>> 0
  if (checksum !== actual) throw new CorruptionError('a state record has a wrong checksum')
  const reader = new ByteReader(stored, 0, end)
  const flags = readPayloadHeader(reader, 'a state record', TOMBSTONE | EXPIRES)
  const codec = storedCodecOf(reader.uint8())
  if ((flags & TOMBSTONE) !== 0) return { codec, value: null, expiresAt: undefined }
  if ((flags & EXPIRES) === 0) return { codec, value: reader.bytesView(reader.remaining), expiresAt: undefined }
  const value = reader.bytesView(Math.max(0, reader.remaining - DEADLINE_BYTES))
  return { codec, value, expiresAt: reader.bytesView(DEADLINE_BYTES).reduce((sum, byte) => sum * 256 + byte, 0) }
}
