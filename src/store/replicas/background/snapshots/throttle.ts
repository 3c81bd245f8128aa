import type { Limits } from '../../../../common/base/limits.js'
import type { OverloadDetector } from '../../../../common/base/overload.js'
import { TokenBucket } from '../../../../common/base/token-bucket.js'
import { URGENCY } from '../../base/ports.js'

/** A node has clients for this long after a request. */
const CLIENT_IDLE_MS = 2_000
/** Covers several ticks, so that a late tick wastes no tokens. */
const BURST_MS = 100
/** At low rates chunks shrink, so that no snapshot times out while it waits for the chunks of others. */
const CHUNKS_PER_SECOND_MIN = 20
/**
 * A repair backs off less than a move, because one more failure could make its range unavailable. On a node that is
 * falling behind, each move thus slows to 512 KiB/s, and each repair to 5 MiB/s.
 */
const REPAIR_PAUSE_FRACTION = 1 / 10

interface SnapshotThrottleDeps {
  readonly limits: Limits
  readonly overload: Pick<OverloadDetector, 'pauseMs' | 'backOff'>
  /** The cluster's current snapshot rate. */
  bytesPerSecond(): number
  writeBufferBytes(): number
  tick(): number
  monotonicMs(): number
}

/**
 * Limits a node's outgoing and incoming snapshots to the cluster's snapshot rate, and slows them further while clients
 * are waiting for an overloaded node (decision 0012). Chunks with the urgency of an outage are exempt from both.
 */
export class SnapshotThrottle {
  readonly #deps: SnapshotThrottleDeps
  /** A token is a byte. */
  readonly out: TokenBucket
  /** Separate from `out`, so that incoming snapshots cannot starve outgoing ones. */
  readonly in: TokenBucket
  #lastRequestTick = Number.NEGATIVE_INFINITY

  constructor(deps: SnapshotThrottleDeps) {
    this.#deps = deps
    const rate = {
      get tokensPerMs() {
        return deps.bytesPerSecond() / 1_000
      },
      get capacity() {
        return this.tokensPerMs * BURST_MS
      },
    }
    this.out = new TokenBucket(rate, deps.monotonicMs())
    this.in = new TokenBucket(rate, deps.monotonicMs())
  }

  /** Call this when the node serves a read or applies a write. */
  onRequest(): void {
    this.#lastRequestTick = this.#deps.tick()
  }

  /** Whether a snapshot whose previous chunk started at `previousMs` may start the next one. */
  admits(direction: 'in' | 'out', { urgency, previousMs }: { urgency: number; previousMs: number }): boolean {
    if (urgency >= URGENCY.outage) return true
    const nowMs = this.#deps.monotonicMs()
    if (nowMs - previousMs < this.#pauseMs() * (urgency === URGENCY.repair ? REPAIR_PAUSE_FRACTION : 1)) return false
    this[direction].refill(nowMs)
    if (this[direction].tokens > 0) return true
    this.#deps.limits.hit('snapshotBytesPerSecond')
    return false
  }

  chunkBytes(urgency: number): number {
    const { limits, bytesPerSecond } = this.#deps
    if (urgency >= URGENCY.outage) return limits.snapshotChunkBytes
    return Math.min(limits.snapshotChunkBytes, Math.ceil(bytesPerSecond() / CHUNKS_PER_SECOND_MIN))
  }

  #pauseMs(): number {
    const { limits, overload, tick, writeBufferBytes } = this.#deps
    if ((tick() - this.#lastRequestTick) * limits.tickMs > CLIENT_IDLE_MS) return 0
    // A slow disk causes no event loop lag, but writes are rejected once the buffer is full.
    if (writeBufferBytes() > limits.writeBufferBytesMax / 2) overload.backOff()
    return overload.pauseMs
  }
}
