import type { Limits } from '../../../common/base/limits.js'
import type { Backoff } from '../../../common/base/overload.js'
import type { StateChunk } from '../../storage/types.js'
import { TokenBucket } from './token-bucket.js'

/** Below this request rate, few requests would be delayed by a chunk, so snapshots are not throttled. */
const CALLS_PER_SECOND_MIN = 50
const WINDOW_MS = 1_000
/** The processing overhead of one record, expressed in bytes. */
const RECORD_BYTES = 512
/** Bounds the chunk rate, because each chunk costs both nodes a few loop iterations regardless of its size. */
const CHUNKS_PER_SECOND = 20
/**
 * A repair (a snapshot for an under-replicated range) runs this many times faster than a move (one for a healthy
 * range). Clients may notice, but one more failure could make the range unavailable.
 */
const REPAIR_SPEED = 4

/** Throttles a node's outgoing and incoming snapshots while it is serving client traffic (decision 0037). */
export class SnapshotThrottle {
  readonly #limits: Limits
  readonly #tick: () => number
  readonly out: TokenBucket
  /** Separate from `out`, so that incoming snapshots cannot starve outgoing ones. */
  readonly in: TokenBucket
  /** Further delays the throttled chunks of moves when the node is overloaded. Repairs do not back off. */
  readonly backoff: Backoff
  #calls = 0
  #countedSinceMs = 0
  #clientLoadUntilMs = 0

  constructor(limits: Limits, tick: () => number, backoff: Backoff) {
    this.backoff = backoff
    this.#limits = limits
    this.#tick = tick
    const perSecond = limits.snapshotThrottledBytesPerSecond
    const rate = { perSecond, burstMs: limits.tickMs, nowMs: 0 }
    this.out = new TokenBucket(rate)
    this.in = new TokenBucket(rate)
  }

  /**
   * Counts reads and applied commands as client load. CPU usage would be a poor measure, because it includes the
   * snapshots themselves.
   */
  countRequests(calls: number): void {
    const nowMs = this.#tick() * this.#limits.tickMs
    if (nowMs - this.#countedSinceMs >= WINDOW_MS) {
      this.#countedSinceMs = nowMs
      this.#calls = 0
    }
    this.#calls += calls
    if (this.#calls >= CALLS_PER_SECOND_MIN) this.#clientLoadUntilMs = nowMs + 2 * WINDOW_MS
  }

  get hasClientLoad(): boolean {
    return this.#tick() * this.#limits.tickMs < this.#clientLoadUntilMs
  }

  /** The size of a throttled chunk. It is small because a request on either node may have to wait for a whole chunk. */
  chunkBytes(isRepair: boolean): number {
    const { snapshotChunkBytes, snapshotThrottledBytesPerSecond } = this.#limits
    const perSecond = snapshotThrottledBytesPerSecond * speedOf(isRepair)
    return Math.min(snapshotChunkBytes, Math.ceil(perSecond / CHUNKS_PER_SECOND))
  }
}

/** The bytes that a chunk is charged against both nodes' throttles. `bytes` is its encoded size. */
export function chunkCost({ records, changeLogs }: StateChunk, bytes: number, isRepair: boolean): number {
  return Math.ceil((bytes + RECORD_BYTES * (records.length + changeLogs.length)) / speedOf(isRepair))
}

function speedOf(isRepair: boolean): number {
  return isRepair ? REPAIR_SPEED : 1
}
