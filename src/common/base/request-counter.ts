import type { ErrorCode } from './errors.js'

/** What a node has answered since it started. Watches and status requests are not counted. */
export interface RequestTotals {
  /** The number of reads. One request can read many keys. */
  readonly reads: number
  /** The number of writes. A batch counts once. */
  readonly writes: number
  /** How many of the reads and writes failed. A failed condition or a transaction conflict is not an error. */
  readonly errors: number
  /**
   * A histogram of the time from receiving a request to answering it. Bucket `i` counts the requests that took up to
   * `2 ** (i / 2) / 16` milliseconds and fit no earlier bucket. The last bucket has no upper bound.
   */
  readonly latencyBuckets: readonly number[]
}

const FIRST_BOUND_MS = 1 / 16
/** The upper bounds of `RequestTotals.latencyBuckets`, up to about a minute. */
export const LATENCY_BOUNDS_MS = Array.from({ length: 41 }, (_, at) => FIRST_BOUND_MS * 2 ** (at / 2))

/** The client has withdrawn these requests, or sends them again without its caller noticing. */
const UNCOUNTED = new Set<ErrorCode | 'OK'>(['NOT_LEADER', 'RANGE_MOVED', 'OUT_OF_ORDER', 'CANCELLED'])

/** Counts requests for the node's status, from which the console derives rates and percentiles. */
export class RequestCounter {
  readonly #totals = { reads: 0, writes: 0, errors: 0, latencyBuckets: LATENCY_BOUNDS_MS.map(() => 0) }

  /** `latencyMs` is null for a request that was refused on arrival, so that an overloaded node does not look fast. */
  record(type: 'read' | 'mutation', outcome: ErrorCode | 'OK', latencyMs: number | null): void {
    if (UNCOUNTED.has(outcome)) return
    const totals = this.#totals
    if (type === 'read') totals.reads++
    else totals.writes++
    if (outcome !== 'OK' && outcome !== 'CONDITION_FAILED' && outcome !== 'CONFLICT') totals.errors++
    if (latencyMs === null) return
    const bucket = Math.ceil(2 * Math.log2(Math.max(1, latencyMs / FIRST_BOUND_MS)))
    totals.latencyBuckets[Math.min(bucket, LATENCY_BOUNDS_MS.length - 1)]!++
  }

  totals(): RequestTotals {
    return { ...this.#totals, latencyBuckets: [...this.#totals.latencyBuckets] }
  }
}
