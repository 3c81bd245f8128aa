/**
 * Makes a host collect garbage sooner as its memory runs short (decision 0270). V8 does not know the host's limit, and
 * `--max-old-space-size` cannot tell it, because a spare starts before it has an app.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

/** How far the heap may grow beyond its live objects before the next full collection. Less would only burn CPU time. */
const GROWTH_PERCENT = { min: 10, max: 100 }
/** The rest is for the young generation, for buffers, and for what is allocated while a collection runs. */
const USABLE_MEMORY_RATIO = 0.8

interface MemoryUse {
  readonly limitBytes: number
  /** The resident size of the heap. It includes garbage, and the gaps in its pages, which grow along with the objects. */
  readonly heapBytes: number
  /** The resident memory outside the heap. */
  readonly otherBytes: number
}

/** Returns the growth that keeps the process within its limit, even if the next collection frees nothing. */
export function heapGrowthPercent({ limitBytes, heapBytes, otherBytes }: MemoryUse): number {
  const freeBytes = USABLE_MEMORY_RATIO * limitBytes - otherBytes - heapBytes
  const percent = Math.floor((100 * freeBytes) / heapBytes)
  return Math.min(GROWTH_PERCENT.max, Math.max(GROWTH_PERCENT.min, percent))
}

/** Sets the growth that V8 will allow after its next full collection. Call it often, because the heap keeps changing. */
export function adjustHeapGrowth(memoryMb: number): void {
  const heapBytes = getHeapStatistics().total_physical_size
  const otherBytes = process.memoryUsage.rss() - heapBytes
  const percent = heapGrowthPercent({ limitBytes: memoryMb * 2 ** 20, heapBytes, otherBytes })
  setFlagsFromString(`--heap-growing-percent=${percent}`)
}
