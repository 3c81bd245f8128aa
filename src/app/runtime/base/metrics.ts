/** The port through which a host reports its metrics. docs/reference/metrics.md explains them. */

import type { OperationStats } from './operations.js'

/** Gauges that are computed from the host's memory. */
export type MemoryGauge =
  | 'paused'
  | 'overload_wait_seconds'
  | 'shards'
  | 'entities'
  | 'outbox_bytes'
  | 'failing_timers'
  | 'ticking_entities'
  | 'pending_bytes'
  | 'watchers'
  | 'tasks_running'
  | 'task_slots'
  | 'tasks_queued'
  | 'task_queue_age_seconds'

/** Gauges that are read from the store. */
export type StoredGauge =
  | 'suspended_entities'
  | 'large_entities'
  | 'dead_letters'
  | 'runs_running'
  | 'runs_stuck'
  | 'runs_diverged'
  | 'runs_unchecked'
  | 'runs_on_old_version'
  | 'runs_on_old_patch'
  | 'limit_holders'
  | 'limit_waiters'
  | 'consumer_lag_commits'
  | 'consumer_missed_commits'
  | 'consumer_dead_letters'

/** A part of a gauge's value. Samples with the same name and label are added up. */
export type Sample<Name> = readonly [name: Name, value: number, label?: string]

export interface GaugeSource {
  readonly operations: OperationStats
  sampleMemory(): Iterable<Sample<MemoryGauge>>
  readStored(): Promise<Sample<StoredGauge>[]>
}

/** Every label comes from the host's own definitions or from a fixed set, so callers cannot create new series. */
export interface HostMetrics {
  /** Called once, when the host starts. */
  setGaugeSource(source: GaugeSource): void
  /** `route` is the path with its placeholders, or empty if the request has matched no exposed route. */
  onHttpResponse(method: string, route: string, status: number): void
  /** `code` is an error code, or 'OK'. `durationMs` is null for a long poll, which waits on purpose. */
  onRequest(type: string, code: string, durationMs: number | null): void
  /** Called after each successful tick of a live state. */
  onTick(type: string, durationMs: number): void
  onTicksDropped(type: string, count: number): void
  onTaskAttempt(task: string, outcome: string, durationMs: number): void
  /** A WebSocket has opened or closed. */
  onSocket(change: 1 | -1): void
  /** A client of the HTTP service was refused or evicted, because `scope` had reached `limit`. */
  onClientLimit(scope: string, limit: string): void
}
