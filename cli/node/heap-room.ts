import { getHeapStatistics, setFlagsFromString } from 'node:v8'

const SMALL_HEAP_BYTES = 96 * 1024 * 1024
const GROWTH_PERCENT = 100
const LOOK_EVERY_MS = 5_000
const isSetByOwner = /parallel|single.threaded/.test(`${process.execArgv}`)
const PARALLEL_PHASES = isSetByOwner ? [] : ['scavenge', 'compaction', 'pointer-update']

/**
 * Lets a small heap grow further between two full garbage collections. With V8's own choice, the buffers of a snapshot
 * cause up to two of them a second (decision 0037). With more room each pauses for longer, as it frees all of LevelDB's
 * iterators since the last one. A large heap has room enough: 0 leaves it to V8.
 *
 * The event loop also collects a small heap alone: it would wait for helpers that are not running (decision 0043).
 */
export function keepHeapRoom(): void {
  const look = (): void => {
    const isSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES
    setFlagsFromString(`--heap-growing-percent=${isSmall ? GROWTH_PERCENT : 0}`)
    for (const phase of PARALLEL_PHASES) setFlagsFromString(`--${isSmall ? 'no-' : ''}parallel-${phase}`)
  }
  look()
  setInterval(look, LOOK_EVERY_MS).unref()
}
