import { opendirSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'

/** Node starts a timer thread and then V8's pool, before any other thread (seen in versions 20 to 24). */
const POOL = { from: 2, size: 4 }
/** Against the event loop, each gets a tenth of the processor time. */
const NICENESS = 10
/** With fewer, elections gain less by it than a busy node loses. */
const REPLICAS_MIN = 1_000
const LOOK_EVERY_MS = 1_000

/** This is for good: only root may raise a priority again. */
export function lowerV8ThreadsOnceLarge(node: { readonly replicas: number }): void {
  if (node.replicas >= REPLICAS_MIN) lowerV8Threads()
  else setTimeout(lowerV8ThreadsOnceLarge, LOOK_EVERY_MS, node).unref()
}

/**
 * Lets the event loop go before V8's threads, which compile and collect garbage, where cores are short. Only on Linux, where
 * threads have their own priority, and not if the pool was sized by `--v8-pool-size` (decision 0043).
 */
function lowerV8Threads(): void {
  if (process.platform !== 'linux' || /v8.pool.size/.test(`${process.execArgv} ${process.env.NODE_OPTIONS}`)) return
  try {
    const priority = Math.min(getPriority() + NICENESS, constants.priority.PRIORITY_LOW)
    for (const thread of threads().slice(POOL.from, POOL.from + POOL.size)) setPriority(thread, priority)
  } catch {
    // A sandbox may forbid it. The node is then only slower when cores are short.
  }
}

/** Their ids, oldest first. `readdirSync` would sort them, and ids wrap around. */
function threads(): number[] {
  const folder = opendirSync('/proc/self/task')
  const ids: number[] = []
  for (let entry = folder.readSync(); entry !== null; entry = folder.readSync()) ids.push(Number(entry.name))
  folder.closeSync()
  return ids
}
