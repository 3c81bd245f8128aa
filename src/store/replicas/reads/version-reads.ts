import type { Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { maxVersion } from '../../../common/base/version.js'
import type { Replica } from '../replica.js'
import type { PendingRead } from './reads.js'

interface Waiting {
  readonly read: PendingRead
  /** The read may be answered once this version is applied. */
  readonly needs: Version
}

interface RangeReads {
  waiting: Waiting[]
  bytes: number
  /** The version that the range was last asked to reach, and the number of ticks since. */
  asked: Version | null
  ticksSinceAsked: number
}

export interface VersionReadsParts {
  readonly limits: Limits
  serve(replica: Replica, read: PendingRead): void
  /** Makes the range's log reach `to`: proposes an empty entry, or asks the leader to do so. */
  advance(replica: Replica, to: Version): void
  monotonicMs(): number
}

/**
 * Reads that any replica can answer. Entry timestamps strictly increase along a log, so a replica that has applied an
 * entry with timestamp T has everything up to T. A read that needs version T is answered once this replica's clock has
 * reached T, whether it leads or not. If nothing is written the clock stands still, so an empty entry is requested.
 */
export class VersionReads {
  readonly #parts: VersionReadsParts
  readonly #ranges = new Map<Replica, RangeReads>()

  constructor(parts: VersionReadsParts) {
    this.#parts = parts
  }

  get isWaiting(): boolean {
    return this.#ranges.size > 0
  }

  /** Size of the waiting reads, for the replica where it is largest. */
  get bytesMost(): number {
    let most = 0
    for (const { bytes } of this.#ranges.values()) most = Math.max(most, bytes)
    return most
  }

  /** False: too many reads wait, and this one was not accepted. It is answered at the end of this turn at the earliest. */
  arrive(replica: Replica, read: PendingRead, needs: Version): boolean {
    let reads = this.#ranges.get(replica)
    if (reads === undefined) {
      reads = { waiting: [], bytes: 0, asked: null, ticksSinceAsked: 0 }
      this.#ranges.set(replica, reads)
    }
    if (this.#parts.limits.exceeds('rangeReadBytesMax', reads.bytes + read.bytes)) return false
    reads.bytes += read.bytes
    reads.waiting.push({ read, needs })
    return true
  }

  /**
   * Called at the end of the replica's part of a turn: answers the reads whose version is applied, and makes the log
   * reach the others.
   */
  turned(replica: Replica): void {
    const reads = this.#ranges.get(replica)
    if (reads === undefined) return
    const { clock } = replica
    for (const read of take(reads, ({ needs }) => needs <= clock)) this.#parts.serve(replica, read)
    this.#ask(replica, reads)
  }

  tick(): void {
    const nowMs = this.#parts.monotonicMs()
    for (const [replica, reads] of this.#ranges) {
      // `serve` refuses these with DEADLINE: the leader could not be reached, or this replica lags.
      for (const read of take(reads, (waiting) => waiting.read.expiresAt <= nowMs)) this.#parts.serve(replica, read)
      reads.ticksSinceAsked += 1
      // If nothing has happened after this time, the `advance` message or its answer was lost.
      if (reads.ticksSinceAsked >= this.#parts.limits.heartbeatTicks) reads.asked = null
      this.#ask(replica, reads)
    }
  }

  /** Removes and returns all waiting reads, of one replica or of all. */
  takeAll(of?: Replica): PendingRead[] {
    const taken: PendingRead[] = []
    for (const [replica, reads] of this.#ranges) {
      if (of !== undefined && replica !== of) continue
      taken.push(...take(reads, () => true))
      this.#ranges.delete(replica)
    }
    return taken
  }

  #ask(replica: Replica, reads: RangeReads): void {
    if (reads.waiting.length === 0) {
      this.#ranges.delete(replica)
      return
    }
    const needs = reads.waiting.reduce(
      (highest, waiting) => maxVersion(highest, waiting.needs),
      reads.waiting[0]!.needs,
    )
    if (reads.asked !== null && reads.asked >= needs) return
    reads.asked = needs
    reads.ticksSinceAsked = 0
    this.#parts.advance(replica, needs)
  }
}

function take(reads: RangeReads, isTaken: (waiting: Waiting) => boolean): PendingRead[] {
  const taken: PendingRead[] = []
  const left: Waiting[] = []
  for (const waiting of reads.waiting) {
    if (isTaken(waiting)) taken.push(waiting.read)
    else left.push(waiting)
  }
  reads.waiting = left
  for (const { bytes } of taken) reads.bytes -= bytes
  return taken
}
