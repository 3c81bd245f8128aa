import type { Lane } from '../../../model/entity/shard/listing.js'

/** How long less urgent tasks wait for a lane that makes no progress, for example because its range is unavailable. */
const PATIENCE_MS = 1_000

/**
 * The lanes of one task, in all shards, that have a backlog outside the host's queue. backlog.ts explains the terms.
 *
 * Free slots can empty such a lane's windows faster than it refills them. The queue would then give those slots to less
 * urgent tasks, so it waits for the refill instead.
 */
export class LaggingLanes {
  /** Since when tasks have been waiting for each lane, or null if none has since its last progress. */
  readonly #awaitedSinceMs = new Map<Lane, number | null>()

  get isEmpty(): boolean {
    return this.#awaitedSinceMs.size === 0
  }

  /** Each shard has its own object for a lane, and must always pass that one. */
  onProgress(lane: Lane): void {
    this.#awaitedSinceMs.set(lane, null)
  }

  delete(lane: Lane): void {
    this.#awaitedSinceMs.delete(lane)
  }

  /** Returns whether tasks of this priority must wait for a more urgent lane. If so, their wait begins. */
  maybeAwait(priority: number, nowMs: number): boolean {
    let isAwaited = false
    for (const [lane, sinceMs] of this.#awaitedSinceMs) {
      if (lane.priority >= priority) continue
      if (sinceMs === null) this.#awaitedSinceMs.set(lane, nowMs)
      isAwaited ||= sinceMs === null || nowMs - sinceMs < PATIENCE_MS
    }
    return isAwaited
  }
}
