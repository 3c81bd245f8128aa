import { expect, test } from 'vitest'
import { resolveCacheBytes } from '../../../src/server/node/cache-size.js'
import { defaultReserveBytes, defaultSplitBytes } from '../../../src/store/storage/disk-monitor.js'
import { storageSizes } from '../../../src/store/storage/sizing.js'

const MiB = 1024 * 1024
const GiB = 1024 * MiB

test('the default cache size is an eighth of the memory, within bounds', () => {
  const sizes = [64 * MiB, 2 * GiB, 512 * GiB].map((memory) => resolveCacheBytes(undefined, memory))
  expect(sizes).toEqual([16 * MiB, 256 * MiB, 4 * GiB])
})

test('a cache size that cannot work is rejected with the allowed interval', () => {
  expect(resolveCacheBytes(GiB, 2 * GiB)).toBe(GiB)
  expect(() => resolveCacheBytes(GiB + 1, 2 * GiB)).toThrow(/1073741825 bytes.*between 16 MiB and 1024 MiB/)
  expect(() => resolveCacheBytes(MiB, 2 * GiB)).toThrow(/between 16 MiB/)
  expect(() => resolveCacheBytes(5 * GiB, 64 * GiB)).toThrow(/and 4096 MiB/)
})

test.each([16 * MiB, 100_000_001, GiB, 4 * GiB])('a cache size of %i bytes is divided completely', (cacheBytes) => {
  const sizes = storageSizes({ cacheBytes })
  expect(2 * sizes.memtableBytes + sizes.blockCacheBytes + sizes.latestCacheBytes).toBe(cacheBytes)
  expect(Object.values(sizes).filter((size) => !Number.isInteger(size) || size <= 0 || size >= 2 ** 32)).toEqual([])
  expect(sizes.openTablesMax * sizes.tableBytes).toBeGreaterThanOrEqual(100 * cacheBytes)
})

test.each([
  { diskGiB: 1, rangeMiB: 64 },
  { diskGiB: 5, rangeMiB: 64 },
  { diskGiB: 10, rangeMiB: 128 },
  { diskGiB: 20, rangeMiB: 256 },
  { diskGiB: 2_000, rangeMiB: 256 },
])(
  'ranges split at $rangeMiB MiB on a disk of $diskGiB GiB, so that four fit into its reserve',
  ({ diskGiB, rangeMiB }) => {
    const reserveBytes = defaultReserveBytes(diskGiB * GiB)
    expect(defaultSplitBytes(reserveBytes)).toBe(rangeMiB * MiB)
    expect(reserveBytes).toBeGreaterThanOrEqual(4 * rangeMiB * MiB)
  },
)

test('a small disk or small ranges limit the memtable', () => {
  const inputs = [
    {},
    { capacityBytes: 32 * GiB },
    { capacityBytes: 2 * GiB },
    { capacityBytes: 400 * MiB },
    { splitBytes: 16 * MiB },
  ]
  const sizes = inputs.map((input) => storageSizes({ cacheBytes: 4 * GiB, ...input }).memtableBytes / MiB)
  expect(sizes).toEqual([128, 64, 16, 6.25, 32])
})
