import { assert } from '../../../common/base/assert.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { readUint56, writeUint56 } from '../../../common/protocol/log/bytes.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'

// Physical keys in LevelDB (docs/internals/decisions/0003-state-store-format.md). Integers are big-endian.
//
// MVCC record: storage id (4 bytes), user key with each 00 escaped as 00 FF, terminator 00 01, and 2^53-1 minus the
// version (7 bytes). Records therefore sort by user key, and then from newest to oldest.
//
// Change log record: storage id 0, range id (7 bytes), timestamp (7 bytes).
//
// A storage id is the node-local LevelDB key prefix under which one copy of a range's records is stored. A range's
// change log lists, for each applied Raft entry, the keys that it wrote and the outcomes of its requests.

const STORAGE_BYTES = 4
const TERMINATOR_BYTES = 2
const VERSION_BYTES = 7
const ESCAPE = 0xff
const TERMINATOR = 0x01
export const CHANGE_LOG_STORAGE = 0
export const CHANGE_LOG_KEY_BYTES = STORAGE_BYTES + 2 * VERSION_BYTES
/** The exclusive upper bound of storage ids. This last prefix is used by leveldb/reserved-keys.ts. */
export const STORAGE_LIMIT = 0xffff_ffff
const VERSION_MAX = Number.MAX_SAFE_INTEGER

export function recordKeyLength(key: string): number {
  let length = STORAGE_BYTES + key.length + TERMINATOR_BYTES + VERSION_BYTES
  for (let i = 0; i < key.length; i++) if (key.charCodeAt(i) === 0) length++
  return length
}

/** Writes a record's physical key at `offset`, and returns the offset after it. */
export function writeRecordKey(
  bytes: Uint8Array,
  offset: number,
  record: { storage: StorageId; key: string; version: Version },
): number {
  const end = writeKeyPart(bytes, offset, record)
  writeUint56(bytes, end, VERSION_MAX - record.version)
  return end + VERSION_BYTES
}

function writeKeyPart(
  bytes: Uint8Array,
  offset: number,
  { storage, key }: { storage: StorageId; key: string },
): number {
  let end = writeStorage(bytes, offset, storage)
  for (let i = 0; i < key.length; i++) {
    const char = key.charCodeAt(i)
    bytes[end++] = char
    if (char === 0) bytes[end++] = ESCAPE
  }
  bytes[end++] = 0
  bytes[end++] = TERMINATOR
  return end
}

function writeStorage(bytes: Uint8Array, offset: number, storage: number): number {
  bytes[offset] = storage >>> 24
  bytes[offset + 1] = storage >>> 16
  bytes[offset + 2] = storage >>> 8
  bytes[offset + 3] = storage
  return offset + STORAGE_BYTES
}

/**
 * Returns uninitialized bytes from Node's buffer pool. An array with its own memory would cost a native allocation as
 * soon as LevelDB reads it, twice for every seek.
 */
function allocate(length: number): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(length)
  return new Uint8Array(buffer, byteOffset, length)
}

/** The physical key of `key` at `version`: that version and all older ones are at or after it. */
export function recordKey(storage: StorageId, key: string, version: Version): Uint8Array {
  const bytes = allocate(recordKeyLength(key))
  writeRecordKey(bytes, 0, { storage, key, version })
  return bytes
}

/** A bound that sorts before every version of `key` and after all lower keys. */
export function startOfKey(storage: StorageId, key: string): Uint8Array {
  const bytes = allocate(recordKeyLength(key) - VERSION_BYTES)
  writeKeyPart(bytes, 0, { storage, key })
  return bytes
}

/** A bound that sorts after every version of `key` and before all higher keys. */
export function endOfKey(storage: StorageId, key: string): Uint8Array {
  const bytes = startOfKey(storage, key)
  bytes[bytes.length - 1] = TERMINATOR + 1
  return bytes
}

/** A bound that sorts before every record of `storage`. */
export function startOfStorage(storage: number): Uint8Array {
  const bytes = new Uint8Array(STORAGE_BYTES)
  writeStorage(bytes, 0, storage)
  return bytes
}

/** A bound that sorts after every record of `storage`. */
export function endOfStorage(storage: StorageId): Uint8Array {
  assert(storage > CHANGE_LOG_STORAGE && storage < STORAGE_LIMIT, 'storage id out of range', storage)
  return startOfStorage(storage + 1)
}

/** Extracts the user key and version. Throws CorruptionError if the bytes are not a record key. */
export function decodeRecordKey(bytes: Uint8Array): { key: Key; version: Version } {
  const end = bytes.length - VERSION_BYTES - TERMINATOR_BYTES
  if (end < STORAGE_BYTES || bytes[end] !== 0 || bytes[end + 1] !== TERMINATOR) {
    throw new CorruptionError(`malformed state record key of ${bytes.length} bytes`)
  }
  return { key: unescapedKey(bytes, end), version: versionOf(bytes) }
}

/** A tuple has a zero after each of its strings, and `replaceAll` takes several times as long as this loop. */
function unescapedKey(bytes: Uint8Array, end: number): Key {
  const unescaped = Buffer.allocUnsafe(end - STORAGE_BYTES)
  let length = 0
  for (let at = STORAGE_BYTES; at < end; at++) {
    unescaped[length++] = bytes[at]!
    if (bytes[at] === 0 && bytes[at + 1] === ESCAPE) at++
  }
  return unescaped.toString('latin1', 0, length) as Key
}

export function versionOf(recordKey: Uint8Array): Version {
  return (VERSION_MAX - readUint56(recordKey, recordKey.length - VERSION_BYTES)) as Version
}

/** A bound that sorts just after this version of the key. */
export function afterVersion(storage: StorageId, { key, version }: { key: string; version: Version }): Uint8Array {
  return version === 0 ? endOfKey(storage, key) : recordKey(storage, key, (version - 1) as Version)
}

/** Extracts the user key from a physical key or bound, which may be incomplete. */
export function keyAt(bytes: Uint8Array): Key {
  const text = Buffer.from(bytes.subarray(STORAGE_BYTES)).toString('latin1')
  const end = text.search(/\0[^\xff]/)
  return (end < 0 ? text : text.slice(0, end)).replaceAll('\0\xff', '\0') as Key
}

/** A bound that sorts after every change log record. */
export const CHANGE_LOGS_END = Uint8Array.from([0, 0, 0, 1])

/** The storage id of a physical key, which is 0 for a change log record. */
export function storageOf(key: Uint8Array): number {
  return ((key[0]! << 24) | (key[1]! << 16) | (key[2]! << 8) | key[3]!) >>> 0
}

export function rangeOfChangeLogKey(key: Uint8Array): RangeId {
  return readUint56(key, STORAGE_BYTES) as RangeId
}

export function timestampOfChangeLogKey(key: Uint8Array): Version {
  return readUint56(key, STORAGE_BYTES + VERSION_BYTES) as Version
}

/** The physical key of a change log record. As an exclusive bound, `timestamp` may be one above the highest version. */
export function changeLogKey(range: RangeId, timestamp: number): Uint8Array {
  return writeChangeLogKey(new Uint8Array(CHANGE_LOG_KEY_BYTES), range, timestamp)
}

/** Fills and returns `bytes`, whose length is CHANGE_LOG_KEY_BYTES. */
export function writeChangeLogKey(bytes: Uint8Array, range: RangeId, timestamp: number): Uint8Array {
  writeStorage(bytes, 0, CHANGE_LOG_STORAGE)
  writeUint56(bytes, STORAGE_BYTES, range)
  writeUint56(bytes, STORAGE_BYTES + VERSION_BYTES, timestamp)
  return bytes
}
