import type { NodeId } from '../../common/base/ids.js'

// Derives the sizes of all caches and of LevelDB's files from one setting, the node's cache size (decision 0003).
//
// The sizes of LevelDB's levels are fixed, so only a larger memtable reduces write amplification. LevelDB maps only
// 1,000 tables into memory, but larger tables make compactions longer. Blocks stay at 4 KiB: with 16 KiB, JSON values
// compact no faster, and their seeks are slower. Compaction keeps its priority, because a lower one would stall writes
// on a busy machine.

const MiB = 1024 * 1024
const GiB = 1024 * MiB
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

export const CACHE_BYTES_MIN = 16 * MiB
/** LevelDB's binding takes the size of the block cache as a 32-bit number, and V8 limits the size of an array. */
export const CACHE_BYTES_MAX = 4 * GiB
/** The cache size of nodes that share a machine for development or tests. */
export const SMALL_CACHE_BYTES = 128 * MiB

/** A larger memtable reduces write amplification, but a restart verifies and replays up to two of them. */
const MEMTABLE_BYTES_MAX = 128 * MiB
/** Only a disk below 1 GiB reduces the memtable below this size. */
const SMALL_MEMTABLE_BYTES = 16 * MiB
/** Compacting level 0 needs free space for up to twelve memtables, which must be a small part of the disk. */
const MEMTABLES_PER_DISK = 512
/** On any disk, those twelve memtables must fit into three quarters of the default disk reserve. */
const MEMTABLES_PER_DISK_MIN = 64
const TABLE_BYTES_MIN = 2 * MiB
/** An open table keeps its index and Bloom filter in memory. They take about this fraction of its size. */
const INDEX_FRACTION = 0.01

export interface LevelSizes {
  /** LevelDB has up to two memtables: one takes writes while the other is flushed. */
  readonly memtableBytes: number
  /** The cache of decompressed blocks. The operating system caches the files themselves. */
  readonly blockCacheBytes: number
  /** The size of the tables that compactions write. */
  readonly tableBytes: number
  /**
   * A read of any further table must first load its whole index. This may exceed the open-file limit: LevelDB uses at
   * most a fifth of that limit, and opens the other files for each read.
   */
  readonly openTablesMax: number
}

interface SizingInput {
  readonly cacheBytes: number
  readonly node?: NodeId
  /** The size of the file system, if it is known. */
  readonly capacityBytes?: number | null
  /** The size at which ranges are split. */
  readonly splitBytes?: number
}

/** Returns an eighth of the memory. The rest is for the heap, queues and the operating system's page cache. */
export function defaultCacheBytes(memoryBytes: number): number {
  return Math.min(Math.max(Math.floor(memoryBytes / 8), CACHE_BYTES_MIN), CACHE_BYTES_MAX)
}

/** Divides the cache size: up to a quarter for the two memtables, an eighth for blocks, and the rest for `TieredCache`. */
export function storageSizes(input: SizingInput): LevelSizes & { readonly latestCacheBytes: number } {
  const { cacheBytes, node = 1 as NodeId } = input
  const memtableBytes = Math.floor(Math.min(cacheBytes / 8, memtableBytesMax(input)))
  const blockCacheBytes = Math.floor(cacheBytes / 8)
  const tableBytes = Math.max(Math.floor(memtableBytes / 8), TABLE_BYTES_MIN)
  return {
    memtableBytes: Math.round(memtableBytes * staggerOf(node)),
    blockCacheBytes,
    tableBytes,
    openTablesMax: Math.ceil(cacheBytes / (tableBytes * INDEX_FRACTION)),
    latestCacheBytes: cacheBytes - blockCacheBytes - 2 * memtableBytes,
  }
}

/** The sizes for a database that is opened outside a node. */
export const SMALL_LEVEL_SIZES: LevelSizes = storageSizes({ cacheBytes: SMALL_CACHE_BYTES })

function memtableBytesMax({ capacityBytes, splitBytes = Number.POSITIVE_INFINITY }: SizingInput): number {
  const diskBytes = capacityBytes ?? Number.POSITIVE_INFINITY
  // LevelDB's size estimates omit the memtable, so a range can outgrow its limit by that much before it is split.
  const forSplits = 2 * splitBytes
  const bytesMin = Math.min(SMALL_MEMTABLE_BYTES, diskBytes / MEMTABLES_PER_DISK_MIN)
  return Math.max(Math.min(diskBytes / MEMTABLES_PER_DISK, forSplits, MEMTABLE_BYTES_MAX), bytesMin)
}

/**
 * Returns a factor between 0.75 and 1, far apart for consecutive ids. Nodes with the same replicas receive the same
 * writes, so with equal memtables they would all compact simultaneously and leave no fast quorum.
 */
function staggerOf(node: NodeId): number {
  return 1 - (((node - 1) * GOLDEN_RATIO) % 1) / 4
}
