import { describe, expect, test } from 'vitest'
import type { RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { corruptionAfterRepair, corruptionFromGap, mergeCorruption } from '../../../src/store/storage/corruption.js'
import { correctBitFlip, maskedCrc32c } from '../../../src/store/storage/leveldb/crc32c.js'
import { changeLogKey, recordKey, startOfStorage } from '../../../src/store/storage/state/keys.js'
import { seededRandom } from './step-scheduler.js'

const upTo = 9 as Version
const extent = { highestStorage: 6, newestVersion: upTo, changeLogs: [1, 4, 7] as RangeId[] }

describe('a gap between two keys', () => {
  test('affects every storage id and change log in between, but no unused storage id', () => {
    const from = changeLogKey(4 as RangeId, 3)
    const gap = { from, to: Uint8Array.of(0xff, 0xff, 0xff, 0xff, 1), upTo }
    const all = { storages: [1, 2, 3, 4, 5, 6], changeLogs: [4, 7], gaps: [{ from, to: startOfStorage(7), upTo }] }
    expect(corruptionFromGap(gap, 'a test', extent)).toEqual({ reason: 'a test', ...all })
    const reserved = { from: Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0), to: gap.to, upTo }
    expect(corruptionFromGap(reserved, '', extent)).toMatchObject({ storages: [], changeLogs: [], gaps: [] })
  })

  test('stays recorded until every affected storage id is repaired', () => {
    const keyOf = (storage: number, key: string) => recordKey(storage as StorageId, key, upTo)
    const first = corruptionFromGap({ from: keyOf(2, 'b'), to: keyOf(2, 'f'), upTo }, 'one', extent)
    const second = corruptionFromGap({ from: keyOf(2, 'x'), to: keyOf(3, 'a'), upTo }, 'two', extent)
    const both = mergeCorruption(first, second)
    expect(both).toMatchObject({ reason: 'one; two', storages: [2, 3], changeLogs: [] })
    const rest = corruptionAfterRepair(both, { storage: 2 as StorageId })
    expect(rest).toMatchObject({ storages: [3], gaps: [{ ...second.gaps[0], from: startOfStorage(3) }] })
    expect(corruptionAfterRepair(rest!, { storage: 3 as StorageId })).toBeNull()
  })
})

test('correctBitFlip fixes one flipped bit anywhere, and changes nothing when it fails', () => {
  const random = seededRandom(5)
  const below = (limit: number): number => Math.floor(random.next() * limit)
  for (let round = 0; round < 300; round++) {
    const bytes = new Uint8Array(8 + below(5_000)).map(() => below(256))
    const checked = { from: 4, end: bytes.length, checksumAt: 0 }
    new DataView(bytes.buffer).setUint32(0, maskedCrc32c(bytes, 4, bytes.length), true)
    const original = Uint8Array.from(bytes)
    bytes[below(bytes.length)]! ^= 1 << below(8)
    expect(correctBitFlip(bytes, checked)).toBe(true)
    expect(bytes).toEqual(original)
    bytes.fill(round, 6, 8)
    const wrong = Uint8Array.from(bytes)
    if (!correctBitFlip(bytes, checked)) expect(bytes).toEqual(wrong)
  }
})
