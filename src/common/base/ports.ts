import type { RequestCounter } from './request-counter.js'

/**
 * The source of time and timers. Like the other ports in this file, it is injected so that the simulator can replace
 * it.
 */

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

/** Histograms of a node. Seconds or bytes, as the name says; src/server/monitoring/metrics.ts defines the buckets. */
export type HistogramName =
  'loop_iteration_seconds' | 'event_loop_delay_seconds' | 'wal_fsync_seconds' | 'wal_batch_bytes'

/**
 * Counters of a node. Labels: `requests_total` kind and code; `snapshots_total` direction (in, out) and outcome (done,
 * rejected, failed); `snapshot_bytes_total` direction; `transaction_conflicts_total` reason (validation, aborted);
 * `term_check_reads_total` outcome (confirmed, refused, unanswered).
 */
export type CounterName =
  | 'requests_total'
  | 'requests_rejected_total'
  | 'transaction_conflicts_total'
  | 'lock_waits_total'
  | 'range_merges_total'
  | 'term_check_reads_total'
  | 'snapshots_total'
  | 'snapshot_bytes_total'
  | 'overload_seconds_total'
  | 'write_stall_seconds_total'

/** Receives a node's metrics. The node's behaviour never depends on them. */
export interface Metrics {
  /** The totals for the node's status. Simulated nodes have none. */
  readonly requests?: RequestCounter
  observe(name: HistogramName, value: number): void
  /** `label`: the values of the counter's labels, separated by spaces. */
  count(name: CounterName, by: number, label?: string): void
}

export const silentMetrics: Metrics = { observe() {}, count() {} }

/** Correct but rare code paths that the simulator can force through {@link Buggify}, as FoundationDB's simulator does. */
export const RARE_PATHS = [
  'short entry', // A Raft entry holds only one command.
  'proposals full', // The proposal queue is full.
  'reads full', // The read queue is full.
  'late round', // A ReadIndex round or a term check is sent one loop iteration late.
  'short page', // A scan page holds only one row.
  'early sync', // The state database is synced before it is due.
  'log cut early', // A Raft log is truncated to its applied index, so lagging replicas need a snapshot.
  'spare lost', // The spare WAL segment must be created again.
  'leadership transferred', // A leader transfers its leadership without need.
  'late checkpoint', // The first checkpoint of a range created by a split is delayed.
  'whole snapshot', // A full snapshot is sent where an incremental one would do.
  'merge without a node', // A merge starts although a node of its ranges is down.
  'term check refused', // A voter refuses to confirm its term, so reads fall back to a round of heartbeats.
] as const

export type RarePath = (typeof RARE_PATHS)[number]

/** Whether to take a rare path now, without need. Always false in production; simulations answer true now and then. */
export type Buggify = (path: RarePath) => boolean

export const neverBuggify: Buggify = () => false

/**
 * Terminates the process immediately, without sending anything or running handlers. In the simulator, it crashes the
 * node. It never returns.
 */
export type Fatal = (reason: string, cause?: unknown) => never
