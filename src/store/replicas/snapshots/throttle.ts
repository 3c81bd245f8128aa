import type { Limits } from '../../../common/base/limits.js'
import type { Backoff } from '../../../common/base/overload.js'
import type { StateChunk } from '../../storage/types.js'
import { TokenBucket } from './token-bucket.js'

/** With fewer calls a second, few of them meet a chunk. */
const CALLS_PER_SECOND_MIN = 50
const WINDOW_MS = 1_000
/** A record costs both nodes about as much as this many bytes more. */
const RECORD_BYTES = 512
/** Each chunk costs both nodes a few turns, whatever its size. */
const CHUNKS_PER_SECOND = 20
/** A repair goes this many times as fast as a move: callers may notice it, but another loss would stop the range. */
const REPAIR_SPEED = 4

/** Slows down all snapshots that a node sends, and all that it receives, while callers would notice them (decision 0037). */
export class SnapshotThrottle {
  readonly #limits: Limits
  readonly #tick: () => number
  readonly out: TokenBucket
  /** Apart from `out`: what others send must not keep this node from sending. */
  readonly in: TokenBucket
  /** For the paced chunks of moves. Repairs don't give way. */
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

  /** Counts reads, and commands that are applied here. How busy the node is would include the snapshots themselves. */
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

  /** Small, as a call may have to wait for a whole chunk at either end. */
  chunkBytes(isRepair: boolean): number {
    const { snapshotChunkBytes, snapshotThrottledBytesPerSecond } = this.#limits
    const perSecond = snapshotThrottledBytesPerSecond * speedOf(isRepair)
    return Math.min(snapshotChunkBytes, Math.ceil(perSecond / CHUNKS_PER_SECOND))
  }
}

/** What a chunk that is encoded in `bytes` counts against the pace of both nodes, in bytes. */
export function chunkCost({ records, changeLogs }: StateChunk, bytes: number, isRepair: boolean): number {
  return Math.ceil((bytes + RECORD_BYTES * (records.length + changeLogs.length)) / speedOf(isRepair))
}

function speedOf(isRepair: boolean): number {
  return isRepair ? REPAIR_SPEED : 1
}
