import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const MiB = 1024 * 1024
/** How much may be allocated between two full collections, at most. */
const HEADROOM_BYTES = 192 * MiB
/** The highest growth that V8 would choose by itself. */
const GROWTH_FACTOR_MAX = 3
/** Node.js 26. A later version keeps its defaults, as it may have dropped the flag. */
const V8_MAJOR_MAX = 14

/**
 * Lets a small heap grow further between full garbage collections, unless `node` was started with such a flag. This
 * affects the whole process, so call it only in processes that Holdfast owns.
 *
 * V8 lets the heap grow by only a tenth if little JavaScript data survives, but counts buffers against that allowance.
 * A node has a small heap and moves many buffers, so it would run a full collection for every few large values.
 *
 * The flag is not a stable interface, so each major version of Node.js keeps its default until we have measured it.
 */
export function keepHeapHeadroom(): void {
  const isChosen = process.execArgv.some((flag) => /^--heap[-_]growing[-_]percent/.test(flag))
  if (isChosen || Number.parseInt(process.versions.v8, 10) > V8_MAJOR_MAX) return
  let current = 0
  const adjust = (): void => {
    // For a heap above the headroom this is 0, which leaves the choice to V8.
    const factor = Math.min(GROWTH_FACTOR_MAX, Math.floor(HEADROOM_BYTES / getHeapStatistics().used_heap_size))
    if (factor !== current) setFlagsFromString(`--heap-growing-percent=${100 * factor}`)
    current = factor
  }
  adjust()
  new PerformanceObserver((list) => {
    if (list.getEntries().some(isFullCollection)) adjust()
  }).observe({ entryTypes: ['gc'] })
}

function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as PerformanceEntry & { readonly detail: { readonly kind: number } }
  return detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR
}
