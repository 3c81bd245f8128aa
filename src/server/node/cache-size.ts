import { HoldfastError } from '../../common/base/errors.js'
import { memoryLimitBytes } from '../../store/storage/memory.js'
import { CACHE_BYTES_MAX, CACHE_BYTES_MIN, defaultCacheBytes } from '../../store/storage/sizing.js'

const MiB = 1024 * 1024

/**
 * Returns the configured cache size, or the default for this machine or container. The caches fill gradually, so a size
 * that does not fit would make the kernel kill the node hours after a successful start.
 *
 * @throws INVALID_ARGUMENT if the size is out of bounds, or more than half of the memory.
 */
export function resolveCacheBytes(configured: number | undefined, memoryBytes = memoryLimitBytes()): number {
  if (configured === undefined) return defaultCacheBytes(memoryBytes)
  const bytesMax = Math.min(CACHE_BYTES_MAX, memoryBytes / 2)
  if (configured >= CACHE_BYTES_MIN && configured <= bytesMax) return configured
  const inMib = (bytes: number): string => `${Math.floor(bytes / MiB)} MiB`
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `the cache size is ${configured} bytes; with ${inMib(memoryBytes)} of memory, ` +
      `choose between ${inMib(CACHE_BYTES_MIN)} and ${inMib(bytesMax)}`,
  )
}
