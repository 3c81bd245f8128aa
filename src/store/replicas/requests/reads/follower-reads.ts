import type { Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { PendingRead } from '../../replica/read-index-queue.js'
import type { Replica } from '../../replica/replica.js'

interface WaitingRead {
  readonly read: PendingRead
  /** The read may be answered once this version is applied. */
  readonly minVersion: Version
}

interface RangeReads {
  waiting: WaitingRead[]
  bytes: number
  /** The version that the range was last asked to reach, and the number of ticks since. */
  requestedVersion: Version | null
  ticksSinceRequest: number
}

export interface FollowerReadsDeps {
  readonly limits: Limits
  serve(replica: Replica, read: PendingRead): void
  /** Makes the range's log reach `to`: proposes an empty entry, or asks the leader to do so. */
  advance(replica: Replica, to: Version): void
  monotonicMs(): number
}

/**
 * Queues follower reads and stale reads, which any replica can serve once it has applied the version that they need.
 *
 * A replica's `clock` is the version (timestamp) of its last applied entry. Versions strictly increase along a Raft
 * log, so a replica whose clock has reached T has every write up to T, or a lock in its place. The clock of an idle
 * range does not move, so the leader is asked to append an empty entry.
 */
export class FollowerReads {
  readonly #deps: FollowerReadsDeps
  readonly #ranges = new Map<Replica, RangeReads>()

  constructor(deps: FollowerReadsDeps) {
    this.#deps = deps
  }

  get isWaiting(): boolean {
    return this.#ranges.size > 0
  }

  /** The size of the largest per-replica queue. */
  get largestQueueBytes(): number {
    let largest = 0
    for (const { bytes } of this.#ranges.values()) largest = Math.max(largest, bytes)
    return largest
  }

  /**
   * Queues a read, to be served at the end of this loop iteration at the earliest. Returns false if the queue is full.
   */
  enqueue(replica: Replica, read: PendingRead, minVersion: Version): boolean {
    const reads = this.#ranges.getOrInsert(replica, {
      waiting: [],
      bytes: 0,
      requestedVersion: null,
      ticksSinceRequest: 0,
    })
    if (this.#deps.limits.exceeds('rangeReadBytesMax', reads.bytes + read.bytes)) return false
    reads.bytes += read.bytes
    reads.waiting.push({ read, minVersion })
    return true
  }

  /** Serves the reads whose version is now applied, and asks for the log to be advanced for the others. */
  afterApply(replica: Replica): void {
    const reads = this.#ranges.get(replica)
    if (reads === undefined) return
    const { clock } = replica
    for (const read of take(reads, ({ minVersion }) => minVersion <= clock)) this.#deps.serve(replica, read)
    this.#requestAdvance(replica, reads)
  }

  tick(): void {
    const nowMs = this.#deps.monotonicMs()
    for (const [replica, reads] of this.#ranges) {
      // `serve` rejects these with DEADLINE_EXCEEDED. Either the leader is unreachable or this replica is lagging.
      for (const read of take(reads, (waiting) => waiting.read.expiresAt <= nowMs)) this.#deps.serve(replica, read)
      reads.ticksSinceRequest += 1
      // If nothing has happened after this time, the `advance` message or its answer was lost.
      if (reads.ticksSinceRequest >= this.#deps.limits.heartbeatTicks) reads.requestedVersion = null
      this.#requestAdvance(replica, reads)
    }
  }

  /** Removes and returns all waiting reads, of one replica or of all. */
  takeAll(only?: Replica): PendingRead[] {
    const taken: PendingRead[] = []
    for (const [replica, reads] of this.#ranges) {
      if (only !== undefined && replica !== only) continue
      taken.push(...take(reads, () => true))
      this.#ranges.delete(replica)
    }
    return taken
  }

  #requestAdvance(replica: Replica, reads: RangeReads): void {
    if (reads.waiting.length === 0) {
      this.#ranges.delete(replica)
      return
    }
    const minVersion = reads.waiting.reduce(
      (highest, waiting) => maxVersion(highest, waiting.minVersion),
      reads.waiting[0]!.minVersion,
    )
    if (reads.requestedVersion !== null && reads.requestedVersion >= minVersion) return
    reads.requestedVersion = minVersion
    reads.ticksSinceRequest = 0
    this.#deps.advance(replica, minVersion)
  }
}

function take(reads: RangeReads, isTaken: (waiting: WaitingRead) => boolean): PendingRead[] {
  const taken: PendingRead[] = []
  const remaining: WaitingRead[] = []
  for (const waiting of reads.waiting) {
    if (isTaken(waiting)) taken.push(waiting.read)
    else remaining.push(waiting)
  }
  reads.waiting = remaining
  for (const { bytes } of taken) reads.bytes -= bytes
  return taken
}
