/** Interfaces to the outside world. The real implementations are in src/server, the simulated ones in src/testing/simulator. */

export interface Clock {
  /** Milliseconds since the Unix epoch; may jump. */
  wallMs(): number
  /** Milliseconds from an arbitrary start; never goes back. */
  monotonicMs(): number
  /** Calls `action` once, after at least `delayMs`. Returns a function that cancels it. */
  setTimer(delayMs: number, action: () => void): () => void
  /** Calls `action` soon, after what is already queued (setImmediate). */
  defer(action: () => void): void
}

export interface Random {
  /** Uniform in [0, 1). */
  next(): number
}

/** Uniform integer in [0, bound). */
export function randomBelow(random: Random, bound: number): number {
  return Math.floor(random.next() * bound)
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

export interface Logger {
  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void
}

export const silentLogger: Logger = { log() {} }

/** Histograms of a node. Seconds or bytes, as the name says; src/server/metrics.ts defines the buckets. */
export type HistogramName = 'turn_seconds' | 'event_loop_delay_seconds' | 'log_sync_seconds' | 'log_batch_bytes'

/**
 * Counters of a node. Labels: `requests_total` kind and code; `snapshots_total` direction (in, out) and outcome (done,
 * refused, failed); `snapshot_bytes_total` direction.
 */
export type CounterName =
  | 'requests_total'
  | 'refusals_total'
  | 'snapshots_total'
  | 'snapshot_bytes_total'
  | 'overload_seconds_total'

/** Receives a node's metrics. The node's behaviour never depends on them. */
export interface Metrics {
  observe(name: HistogramName, value: number): void
  /** `label`: the values of the counter's labels, separated by spaces. */
  count(name: CounterName, by: number, label?: string): void
}

export const silentMetrics: Metrics = { observe() {}, count() {} }

/**
 * Correct but rare behaviour that the simulator can force where the code asks `Buggify`: an entry with one command
 * ('short entry'), full queues of proposals or reads, a read round sent one turn later ('late round'), a scan page of
 * one row ('short page'), a state sync before it is due ('early sync'), a log truncated up to the applied index, so
 * that lagging replicas need a snapshot ('log cut early'), a spare log segment that has to be created anew ('spare
 * lost'), a transfer of leadership ('leadership transferred'), a delay of the first checkpoint of a range created by a
 * split ('late checkpoint'), a full snapshot where an incremental one would do ('whole snapshot').
 */
export const RARE_PATHS = [
  'short entry',
  'proposals full',
  'reads full',
  'late round',
  'short page',
  'early sync',
  'log cut early',
  'spare lost',
  'leadership transferred',
  'late checkpoint',
  'whole snapshot',
] as const

export type RarePath = (typeof RARE_PATHS)[number]

/** Whether to take a rare path now, without need. Always false in production; simulations answer true now and then. */
export type Buggify = (path: RarePath) => boolean

export const neverBuggify: Buggify = () => false

/**
 * Ends the process at once: sends nothing, runs no handlers. In the simulator, crashes the node. Never returns
 * normally.
 */
export type Fatal = (reason: string, cause?: unknown) => never
