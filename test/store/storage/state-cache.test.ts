import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import type { StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { StoredValue } from '../../../src/store/kv/types.js'
import { LatestCache } from '../../../src/store/storage/state/latest-cache.js'
import { TieredCache } from '../../../src/store/storage/state/tiered-cache.js'
import { times } from '../../support/property.js'
import { anyCodec, anyKey } from './codec-arbitraries.js'

const seed = 14
const one = 1 as StorageId
const stored = (version: number, value: string | null): StoredValue => ({
  version: version as Version,
  codec: 'utf8',
  value: value === null ? null : new TextEncoder().encode(value),
})

function get(cache: LatestCache, storage: StorageId, key: string): StoredValue | null | undefined {
  const found = cache.get(storage, key)
  return found && { ...found, value: found.value && new Uint8Array(found.value) }
}

function cacheOf(bytes: number, valueBytesMax: number): LatestCache {
  return new LatestCache({ ...limits, latestCacheBytes: bytes, latestCacheValueBytesMax: valueBytesMax })
}

test('the caches of records and of versions together take the configured memory', () => {
  const latestCacheBytes = 10 * 1024 * 1024
  const allocated: number[] = []
  vi.stubGlobal(
    'Int32Array',
    class extends Int32Array {
      constructor(length: number) {
        super(length)
        allocated.push(this.byteLength)
      }
    },
  )
  try {
    new TieredCache({ ...limits, latestCacheBytes })
  } finally {
    vi.unstubAllGlobals()
  }
  expect(allocated.reduce((sum, bytes) => sum + bytes)).toBe(latestCacheBytes)
})

describe('the latest-version cache', () => {
  test('caches values, tombstones and absent keys per storage id', () => {
    const cache = cacheOf(10_000, 100)
    cache.set(one, 'a', stored(5, 'x'))
    cache.set(one, 'b', stored(Number.MAX_SAFE_INTEGER, null))
    cache.set(one, 'c', null)
    cache.set(0xffff_fffe as StorageId, 'a', stored(7, ''))
    expect(get(cache, one, 'a')).toEqual(stored(5, 'x'))
    expect(get(cache, one, 'b')).toEqual(stored(Number.MAX_SAFE_INTEGER, null))
    expect(get(cache, one, 'c')).toBeNull()
    expect(get(cache, one, 'd')).toBeUndefined()
    expect(get(cache, 0xffff_fffe as StorageId, 'a')).toEqual(stored(7, ''))
  })

  test('keeps the last record when only one fits', () => {
    const cache = cacheOf(32 + 44, 100)
    for (const [i, key] of ['a', 'b', 'a', 'a', 'c'].entries()) {
      cache.set(one, key, stored(i, `value${i}`))
      expect(get(cache, one, key)).toEqual(stored(i, `value${i}`))
      for (const other of ['a', 'b', 'c']) if (other !== key) expect(get(cache, one, other)).toBeUndefined()
    }
  })

  test('evicts the older record when its replacement is too large to cache', () => {
    const cache = cacheOf(1000, 10)
    cache.set(one, 'a', stored(1, 'small'))
    cache.set(one, 'a', stored(2, 'larger than ten'))
    expect(get(cache, one, 'a')).toBeUndefined()
    cache.set(one, 'k'.repeat(2000), stored(3, 'x'))
    expect(get(cache, one, 'k'.repeat(2000))).toBeUndefined()
  })

  test('returns copies of values', () => {
    const cache = cacheOf(1000, 100)
    cache.set(one, 'a', stored(1, 'first'))
    const before = get(cache, one, 'a')
    for (let i = 0; i < 100; i++) cache.set(one, 'a', stored(i, 'other'))
    expect(before).toEqual(stored(1, 'first'))
  })

  test('never returns a stale value, whatever its size', async () => {
    const change = fc.record({
      storage: fc.integer({ min: 1, max: 3 }) as unknown as fc.Arbitrary<StorageId>,
      key: fc.oneof(fc.constantFrom('', 'a', 'b', 'c', 'aa', 'ab'), anyKey),
      record: fc.option(
        fc.record({
          version: fc.maxSafeNat() as unknown as fc.Arbitrary<Version>,
          codec: anyCodec,
          value: fc.option(fc.uint8Array({ maxLength: 40 })),
        }),
      ),
    })
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2000 }), fc.array(change, { maxLength: 200 }), (bytes, changes) => {
        const cache = cacheOf(bytes, 35)
        const model = new Map<string, { storage: StorageId; key: string; record: StoredValue | null }>()
        for (const [i, { storage, key, record }] of changes.entries()) {
          cache.set(storage, key, record)
          model.set(`${storage}/${key}`, { storage, key, record })
          if (i % 8 !== 0 && i !== changes.length - 1) continue
          for (const known of model.values()) {
            const found = get(cache, known.storage, known.key)
            if (found !== undefined) expect(found).toEqual(known.record)
          }
        }
      }),
      times(500, seed),
    )
  })

  test('evicts nothing while it has capacity', () => {
    const cache = cacheOf(1 << 20, 100)
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 2000; i++) cache.set(one, `key ${i}`, stored(round, `value ${round} ${i}`))
    }
    for (let i = 0; i < 2000; i++) expect(get(cache, one, `key ${i}`)).toEqual(stored(2, `value 2 ${i}`))
  })
})
