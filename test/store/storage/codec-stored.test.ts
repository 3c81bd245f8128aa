import { crc32 } from 'node:zlib'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Key, RangeId, SessionId, StorageId, Version } from '../../../src/common/base/ids.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { CorruptionError, UnknownFormatError } from '../../../src/common/protocol/log/errors.js'
import { decodeChangeLogRecord, encodeChangeLogRecord } from '../../../src/store/storage/codec/change-log.js'
import { decodeRecordValue, recordValueLength, writeRecordValue } from '../../../src/store/storage/codec/record.js'
import { changeLogKey, recordKeyLength, writeRecordKey } from '../../../src/store/storage/state/keys.js'
import { times } from '../../support/property.js'
import { anyJournal, anyRecord } from './codec-arbitraries.js'

const seed = 12
const storage = 7 as StorageId

function stored(record: StateRecord): { key: Buffer; value: Buffer } {
  const bytes = Buffer.alloc(recordKeyLength(record.key) + recordValueLength(record))
  const valueAt = writeRecordKey(bytes, 0, { storage, key: record.key, version: record.version })
  expect(writeRecordValue(bytes, { keyAt: 0, valueAt }, record)).toBe(bytes.length)
  return { key: bytes.subarray(0, valueAt), value: bytes.subarray(valueAt) }
}

/** The same value with a head changed by `edit`, and a correct checksum. */
function withHead(key: Uint8Array, value: Uint8Array, edit: (value: Buffer) => Buffer): Buffer {
  const body = edit(Buffer.from(value.subarray(0, -4)))
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32BE(crc32(body, crc32(key)))
  return Buffer.concat([body, checksum])
}

const record: StateRecord = { key: 'a' as Key, version: 5 as Version, codec: 'json', value: Buffer.from('42') }

test('a record is decoded as it was encoded, and an empty value differs from a tombstone', () => {
  fc.assert(
    fc.property(anyRecord, (given) => {
      const { key, value } = stored(given)
      const back = decodeRecordValue(key, value)
      expect(back.codec).toBe(given.codec)
      expect(back.value && [...back.value]).toEqual(given.value && [...given.value])
    }),
    times(1000, seed),
  )
})

test('a flipped byte of a record, in its key or its value, is refused', () => {
  fc.assert(
    fc.property(anyRecord, fc.nat(), fc.integer({ min: 1, max: 255 }), (given, place, flip) => {
      const { key, value } = stored(given)
      const whole = place % (key.length + value.length)
      const bytes = whole < key.length ? key : value
      const at = whole < key.length ? whole : whole - key.length
      bytes[at] = bytes[at]! ^ flip
      expect(() => decodeRecordValue(key, value)).toThrow(CorruptionError)
    }),
    times(1000, seed),
  )
})

test('a record under another key, or a truncated one, is refused', () => {
  const { key, value } = stored(record)
  expect(() => decodeRecordValue(stored({ ...record, version: 6 as Version }).key, value)).toThrow(CorruptionError)
  for (let length = 0; length < value.length; length++) {
    expect(() => decodeRecordValue(key, value.subarray(0, length))).toThrow(CorruptionError)
  }
})

test('an unknown format, required flag or codec of a record is refused by name', () => {
  const { key, value } = stored(record)
  const edit = (at: number, byte: number): Buffer => withHead(key, value, (body) => body.fill(byte, at, at + 1))
  expect(() => decodeRecordValue(key, edit(0, 2))).toThrow(/format 2/)
  expect(() => decodeRecordValue(key, edit(1, 2))).toThrow(UnknownFormatError)
  expect(() => decodeRecordValue(key, edit(3, 77))).toThrow(/codec 77/)
})

test('unknown optional fields are skipped', () => {
  const { key, value } = stored(record)
  const fields = Buffer.from([3, 1, 2, 3, 0])
  const newer = withHead(key, value, (body) => {
    body[2] = 0b1000_0010
    return Buffer.concat([body.subarray(0, 3), fields, body.subarray(3)])
  })
  const back = decodeRecordValue(key, newer)
  expect(back.codec).toBe('json')
  expect(Buffer.from(back.value!).toString()).toBe('42')
})

test('a journal record is decoded as it was encoded, and equal records have equal bytes', () => {
  fc.assert(
    fc.property(anyJournal, (given) => {
      const key = changeLogKey(3 as RangeId, given.timestamp)
      const bytes = encodeChangeLogRecord(key, given)
      expect(decodeChangeLogRecord(key, bytes)).toEqual(given)
      expect(encodeChangeLogRecord(key, structuredClone(given))).toEqual(bytes)
    }),
    times(1000, seed),
  )
})

test('a flipped byte of a journal record, or another key, is refused', () => {
  fc.assert(
    fc.property(anyJournal, fc.nat(), fc.integer({ min: 1, max: 255 }), (given, place, flip) => {
      const key = changeLogKey(3 as RangeId, given.timestamp)
      const bytes = encodeChangeLogRecord(key, given)
      expect(() => decodeChangeLogRecord(changeLogKey(4 as RangeId, given.timestamp), bytes)).toThrow(CorruptionError)
      const at = place % bytes.length
      bytes[at] = bytes[at]! ^ flip
      expect(() => decodeChangeLogRecord(key, bytes)).toThrow(CorruptionError)
    }),
    times(500, seed),
  )
})

test('a result of an unknown kind is refused', () => {
  const origin = { session: 'x'.repeat(22) as SessionId, sequence: 1, firstSent: 1 as Version, lowest: 1 }
  const outcome = { kind: 'written', version: 5 as Version, results: [true] } as const
  const key = changeLogKey(3 as RangeId, 5 as Version)
  const bytes = encodeChangeLogRecord(key, { timestamp: 5 as Version, outcomes: [{ origin, outcome }], changes: [] })
  // The bytes before the checksum: the result, and the number of changes.
  const newer = withHead(key, bytes, (body) => body.fill(3, body.length - 2, body.length - 1))
  expect(() => decodeChangeLogRecord(key, newer)).toThrow('a result of kind 3')
})
