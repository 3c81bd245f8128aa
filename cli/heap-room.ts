import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const SMALL_HEAP_BYTES = 96 * 1024 * 1024
const GROWTH_PERCENT = 100
/** V8's default, and the full size in one step. */
const YOUNG_GROWTH = { small: 2, large: 16 }
const LOOK_EVERY_MS = 5_000
const isSetByOwner = /parallel|single.threaded/.test(`${process.execArgv}`)
const PARALLEL_PHASES = isSetByOwner ? [] : ['compaction', 'pointer-update']
/** Later versions of V8 were not tried, and would complain about a flag that they have dropped. */
const hasYoungGrowth = Number.parseInt(process.versions.v8, 10) <= 13

/**
 * Lets the heap double between two full garbage collections. With V8's own choice, the buffers of a snapshot cause up to
 * two of them a second (decision 0037), and an idle node has no room for its next elections (decision 0046). With more
 * room each pauses for longer, as it frees all of LevelDB's iterators since the last one.
 *
 * The event loop also collects young objects and a small heap alone: it would wait for helpers that are not running
 * (decision 0043).
 */
export function keepHeapRoom(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`)
  if (!isSetByOwner) setFlagsFromString('--no-parallel-scavenge')
  const look = (): void => {
    const isSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES
    if (hasYoungGrowth) setFlagsFromString(`--semi-space-growth-factor=${YOUNG_GROWTH[isSmall ? 'small' : 'large']}`)
    for (const phase of PARALLEL_PHASES) setFlagsFromString(`--${isSmall ? 'no-' : ''}parallel-${phase}`)
  }
  look()
  setInterval(look, LOOK_EVERY_MS).unref()
}
