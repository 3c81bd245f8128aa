import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { CorruptionError } from '../../../src/common/protocol/log/errors.js'
import {
  changeLogKey,
  decodeRecordKey,
  endOfKey,
  endOfStorage,
  recordKey,
  startOfKey,
} from '../../../src/store/storage/state/keys.js'
import { anyKey, anyVersion } from './codec-arbitraries.js'

const seed = 13
const options = { seed, numRuns: 3000 }
const storage = 7 as StorageId
const compare = (a: Uint8Array, b: Uint8Array): number => Math.sign(Buffer.compare(a, b))

test('physical keys sort by user key, then newest version first', async () => {
  await fc.assert(
    fc.property(anyKey, anyVersion, anyKey, anyVersion, (a, aVersion, b, bVersion) => {
      const order = a < b ? -1 : a > b ? 1 : Math.sign(bVersion - aVersion)
      expect(compare(recordKey(storage, a, aVersion), recordKey(storage, b, bVersion))).toBe(order)
    }),
    options,
  )
})

test('versions of a key are not mixed with those of keys that begin with it', () => {
  const low = 0 as Version
  const high = Number.MAX_SAFE_INTEGER as Version
  for (const longer of ['a\0', 'a\0\0', 'a\x01', 'a\xff', 'aa']) {
    expect(compare(recordKey(storage, 'a', low), recordKey(storage, longer, high))).toBe(-1)
  }
})

test('the bounds of a key include exactly its versions', async () => {
  await fc.assert(
    fc.property(anyKey, anyKey, anyVersion, (key, other, version) => {
      const place = recordKey(storage, other, version)
      const inside = compare(startOfKey(storage, key), place) <= 0 && compare(place, endOfKey(storage, key)) < 0
      expect(inside).toBe(key === other)
      expect(compare(startOfKey(storage, key), place) <= 0).toBe(other >= key)
    }),
    options,
  )
})

test('key and version can be decoded', async () => {
  await fc.assert(
    fc.property(anyKey, anyVersion, (key, version) => {
      expect(decodeRecordKey(recordKey(storage, key, version))).toEqual({ key, version })
    }),
    options,
  )
})

test('storage ids sort in order, after all change logs', () => {
  const [first, second] = [1 as StorageId, 2 as StorageId]
  expect(compare(recordKey(first, '\xff\xff', 0 as Version), endOfStorage(first))).toBe(-1)
  expect(compare(endOfStorage(first), startOfKey(second, ''))).toBe(-1)
  expect(compare(changeLogKey(Number.MAX_SAFE_INTEGER as RangeId, 2 ** 53), startOfKey(first, ''))).toBe(-1)
  const large = 0x9000_0000 as StorageId
  expect(compare(startOfKey(second, ''), startOfKey(large, ''))).toBe(-1)
  expect(() => endOfStorage(0xffff_ffff as StorageId)).toThrow(/out of range/)
})

test('change log records sort by range, then timestamp', async () => {
  await fc.assert(
    fc.property(anyVersion, anyVersion, anyVersion, anyVersion, (aRange, aTime, bRange, bTime) => {
      const order = Math.sign(aRange - bRange) || Math.sign(aTime - bTime)
      const a = changeLogKey(aRange as unknown as RangeId, aTime)
      const b = changeLogKey(bRange as unknown as RangeId, bTime)
      expect(compare(a, b)).toBe(order)
    }),
    options,
  )
})

test('a malformed record key is rejected', () => {
  expect(() => decodeRecordKey(new Uint8Array())).toThrow(CorruptionError)
  const key = recordKey(storage, 'ab' as Key, 5 as Version)
  expect(() => decodeRecordKey(key.subarray(0, -1))).toThrow(CorruptionError)
})
