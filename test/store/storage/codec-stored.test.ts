import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Key, RangeId, SessionId, StorageId, Version } from '../../../src/common/base/ids.js'
import { CorruptionError, UnknownFormatError } from '../../../src/common/protocol/log/errors.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { decodeChangeLogRecord, encodeChangeLogRecord } from '../../../src/store/storage/codec/change-log.js'
import { decodeRecordValue, recordValueLength, writeRecordValue } from '../../../src/store/storage/codec/record.js'
import { changeLogKey, recordKeyLength, writeRecordKey } from '../../../src/store/storage/state/keys.js'
import { previous } from '../../support/change-log.js'
import { times } from '../../support/property.js'
import { anyChangeLogRecord, anyRecord } from './codec-arbitraries.js'

const seed = 12
const storage = 7 as StorageId

function stored(record: StateRecord): { key: Buffer; value: Buffer } {
  const bytes = Buffer.alloc(recordKeyLength(record.key) + recordValueLength(record))
  const valueAt = writeRecordKey(bytes, 0, { storage, key: record.key, version: record.version })
  expect(writeRecordValue(bytes, { keyAt: 0, valueAt }, record)).toBe(bytes.length)
  return { key: bytes.subarray(0, valueAt), value: bytes.subarray(valueAt) }
}

/** Applies `edit` to a stored value and recomputes its checksum. */
function withEdit(key: Uint8Array, value: Uint8Array, edit: (value: Buffer) => Buffer): Buffer {
  const body = edit(Buffer.from(value.subarray(0, -4)))
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32BE(crc32(body, crc32(key)))
  return Buffer.concat([body, checksum])
}

const record: StateRecord = { key: 'a' as Key, version: 5 as Version, codec: 'json', value: Buffer.from('42') }

test('a record round-trips, and an empty value differs from a tombstone', async () => {
  await fc.assert(
    fc.property(anyRecord, (original) => {
      const { key, value } = stored(original)
      const decoded = decodeRecordValue(key, value)
      expect(decoded.codec).toBe(original.codec)
      expect(decoded.value && [...decoded.value]).toEqual(original.value && [...original.value])
    }),
    times(1000, seed),
  )
})

test('a flipped byte in the key or value of a record is detected', async () => {
  await fc.assert(
    fc.property(anyRecord, fc.nat(), fc.integer({ min: 1, max: 255 }), (original, position, flip) => {
      const { key, value } = stored(original)
      const offset = position % (key.length + value.length)
      const bytes = offset < key.length ? key : value
      const at = offset < key.length ? offset : offset - key.length
      bytes[at] = bytes[at]! ^ flip
      expect(() => decodeRecordValue(key, value)).toThrow(CorruptionError)
    }),
    times(1000, seed),
  )
})

test('a record is rejected if it is truncated or stored under another key', () => {
  const { key, value } = stored(record)
  expect(() => decodeRecordValue(stored({ ...record, version: 6 as Version }).key, value)).toThrow(CorruptionError)
  for (let length = 0; length < value.length; length++) {
    expect(() => decodeRecordValue(key, value.subarray(0, length))).toThrow(CorruptionError)
  }
})

test('an unknown format, required flag or codec is rejected with a specific error', () => {
  const { key, value } = stored(record)
  const edit = (at: number, byte: number): Buffer => withEdit(key, value, (body) => body.fill(byte, at, at + 1))
  expect(() => decodeRecordValue(key, edit(0, 2))).toThrow(/format 2/)
  expect(() => decodeRecordValue(key, edit(1, 4))).toThrow(UnknownFormatError)
  expect(() => decodeRecordValue(key, edit(3, 77))).toThrow(/codec 77/)
})

test('unknown optional fields are skipped', () => {
  const { key, value } = stored(record)
  const fields = Buffer.from([3, 1, 2, 3, 0])
  const newer = withEdit(key, value, (body) => {
    body[2] = 0b1000_0010
    return Buffer.concat([body.subarray(0, 3), fields, body.subarray(3)])
  })
  const decoded = decodeRecordValue(key, newer)
  expect(decoded.codec).toBe('json')
  expect(Buffer.from(decoded.value!).toString()).toBe('42')
})

test('a change log record round-trips, and its encoding is deterministic', async () => {
  await fc.assert(
    fc.property(anyChangeLogRecord, (original) => {
      const key = changeLogKey(3 as RangeId, original.timestamp)
      const bytes = encodeChangeLogRecord(key, original)
      expect(decodeChangeLogRecord(key, bytes)).toEqual(original)
      expect(encodeChangeLogRecord(key, structuredClone(original))).toEqual(bytes)
    }),
    times(1000, seed),
  )
})

test('a change log record is rejected if it has a flipped byte or is stored under another key', async () => {
  await fc.assert(
    fc.property(anyChangeLogRecord, fc.nat(), fc.integer({ min: 1, max: 255 }), (original, position, flip) => {
      const key = changeLogKey(3 as RangeId, original.timestamp)
      const bytes = encodeChangeLogRecord(key, original)
      expect(() => decodeChangeLogRecord(changeLogKey(4 as RangeId, original.timestamp), bytes)).toThrow(
        CorruptionError,
      )
      const at = position % bytes.length
      bytes[at] = bytes[at]! ^ flip
      expect(() => decodeChangeLogRecord(key, bytes)).toThrow(CorruptionError)
    }),
    times(500, seed),
  )
})

test('a result of an unknown kind is rejected', () => {
  const origin = { session: 'x'.repeat(22) as SessionId, sequence: 1, firstSent: 1 as Version, lowestPending: 1 }
  const outcome = { kind: 'written', version: 5 as Version, results: [true] } as const
  const key = changeLogKey(3 as RangeId, 5 as Version)
  const bytes = encodeChangeLogRecord(key, {
    timestamp: 5 as Version,
    outcomes: [{ origin, outcome }],
    previous,
    changes: [],
  })
  // The bytes before the checksum: the result, and the number of changes.
  const newer = withEdit(key, bytes, (body) => body.fill(4, body.length - 2, body.length - 1))
  expect(() => decodeChangeLogRecord(key, newer)).toThrow('a result of kind 4')
})
