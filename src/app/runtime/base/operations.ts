/**
 * Counts how each operation of an app has ended, and how long it took. Prometheus, the console and the CLI
 * all get their figures from here.
 *
 * Only `failed` is a fault: a rejection is an answer, and a refusal shows as overload. The table is never stored, and
 * reading it does not count as a use of the app.
 */

import type { TaskFailure } from '../../model/workflow/api/types.js'
import { describeFailure } from '../../model/workflow/errors/failure.js'

/** Where the user's code runs, or a visitor is answered. docs/reference/metrics.md explains each kind. */
export type OperationKind =
  | 'command'
  | 'view'
  | 'liveView'
  | 'timer'
  | 'tick'
  | 'handler'
  | 'load'
  | 'consumer'
  | 'task'
  | 'step'
  | 'function'
  | 'run'
  | 'hook'
  | 'http'
  | 'socket'

/** All three fields come from the app's definitions or from a fixed set, and never from a request. */
export interface Operation {
  readonly kind: OperationKind
  /** The entity type, workflow or consumer. It is empty if the operation belongs to none. */
  readonly type: string
  /** It is empty if the type has only one operation of this kind. */
  readonly name: string
}

/**
 * - `rejected`: the answer was no, as with a `RejectedError`, invalid arguments or a 404.
 * - `refused`: it was turned away for now, because of a limit, an overload, a pause or a shutdown.
 * - `failed`: the app has a fault, or something that it depends on.
 * - `cancelled`: whoever wanted it has given up.
 */
export const OUTCOMES = ['ok', 'rejected', 'refused', 'failed', 'cancelled'] as const
export type OperationOutcome = (typeof OUTCOMES)[number]

/** The run or entity that has met an error. */
export interface FailureSource {
  readonly category: 'workflow' | 'entity'
  readonly type: string
  readonly id: string
}

/** Why an operation has failed: what was thrown, or the description of that if there is one already. */
export type FailureCause = ({ readonly error: unknown } | { readonly failure: TaskFailure }) & {
  readonly source?: FailureSource | undefined
}

/** Stands for a name that the app has not defined, as in OpenTelemetry's conventions. */
export const OTHER = '_OTHER'

const BOUNDS_OF_DECADE = [1, 1.25, 1.5, 2, 2.5, 3, 4, 5, 6, 7.5]
const DECADES_MS = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000]
const HOUR_MS = 3_600_000

/**
 * The inclusive upper bounds of the buckets of durations. One more bucket holds all that took longer. From a millisecond
 * on, each is at most a third above the one before, which bounds the error of a percentile.
 */
export const DURATION_BOUNDS_MS: readonly number[] = [
  0.25,
  ...DECADES_MS.flatMap((decade) => BOUNDS_OF_DECADE.map((bound) => bound * decade)).filter((ms) => ms < HOUR_MS),
  HOUR_MS,
]

/** The totals of one operation since its process started. */
export class Tally {
  readonly outcomes: Record<OperationOutcome, number> = { ok: 0, rejected: 0, refused: 0, failed: 0, cancelled: 0 }
  /** How many durations fell into each bucket of `DURATION_BOUNDS_MS`. They are not cumulative. */
  readonly buckets: number[] = new Array(DURATION_BOUNDS_MS.length + 1).fill(0)
  totalMs = 0

  /** `durationMs` is null if there is none to measure, as when nothing has run. */
  add(outcome: OperationOutcome, durationMs: number | null): void {
    this.outcomes[outcome]++
    if (durationMs === null) return
    let bucket = 0
    while (bucket < DURATION_BOUNDS_MS.length && durationMs > DURATION_BOUNDS_MS[bucket]!) bucket++
    this.buckets[bucket]!++
    this.totalMs += durationMs
  }
}

/** An operation with its tally, as plain data. */
export type OperationTotals = Operation & Readonly<Pick<Tally, 'outcomes' | 'buckets' | 'totalMs'>>

/** Since when, in cluster time, the oldest attempt in a host's queue of a task has waited for a worker. */
export interface QueuedSince {
  readonly task: string
  readonly sinceMs: number
}

/** An attempt of a task, or of an inline step, whose handler has been called and has not ended. */
export interface RunningAttempt {
  /** For an inline step, this is the task of its workflow function. */
  readonly task: string
  readonly step?: string
  readonly workflow: string
  readonly runId: string
  readonly elapsedMs: number
}

/** What a host tells a reader about itself. */
export interface OperationsReport {
  /** The time in which the totals have accrued. */
  readonly uptimeMs: number
  readonly operations: readonly OperationTotals[]
  readonly queuedSince: readonly QueuedSince[]
  /** One for each task that is running. The counters know nothing of a call that hangs, because it has not ended. */
  readonly longestRunning: readonly RunningAttempt[]
}

/** The counters of one app in one process. An operation has none until its first call has ended. */
export class OperationStats {
  /** Gets each failure that has a cause. A host stores them as error groups. */
  onFailure: ((operation: Operation, failure: TaskFailure, source: FailureSource | undefined) => void) | undefined
  readonly #tallies = new Map<Operation, Tally>()
  /** By kind, type and name. Nested maps spare each call the building and hashing of a key. */
  readonly #index = new Map<OperationKind, Map<string, Map<string, Tally>>>()

  /** An operation keeps the same key object. */
  get tallies(): ReadonlyMap<Operation, Tally> {
    return this.#tallies
  }

  /**
   * Counts an operation that has ended. `durationMs` is null if there is none to measure. `cause` is ignored unless the
   * operation has failed.
   */
  record(operation: Operation, outcome: OperationOutcome, durationMs: number | null, cause?: FailureCause): void {
    const tally = this.#index.get(operation.kind)?.get(operation.type)?.get(operation.name) ?? this.#add(operation)
    tally.add(outcome, durationMs)
    if (outcome !== 'failed' || cause === undefined) return
    this.onFailure?.(operation, 'failure' in cause ? cause.failure : describeFailure(cause.error), cause.source)
  }

  #add({ kind, type, name }: Operation): Tally {
    const byType = this.#index.getOrInsert(kind, new Map())
    const tally = new Tally()
    byType.getOrInsert(type, new Map()).set(name, tally)
    this.#tallies.set({ kind, type, name }, tally)
    return tally
  }
}

/** Classifies the error of a command or view. Its caller is at fault for an unknown name or invalid arguments. */
export function outcomeOfFailure({ code }: { readonly code: string }): OperationOutcome {
  return code === 'INVALID_ARGUMENT' ? 'rejected' : 'failed'
}
