import type { LogIndex, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { GetRequest, ReplySink, ScanRequest } from '../../../common/protocol/requests.js'

export interface PendingRead {
  readonly request: GetRequest | ScanRequest
  readonly sink: ReplySink
  /** Size of the keys, which counts towards the limit. */
  readonly bytes: number
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
  /** The version that the read was given before it waited for a lock, if any. */
  readonly at?: Version | null
  /** For a read that has waited because of overdue rows, the time by which it judges deadlines. */
  readonly timeMs?: number
}

/**
 * Queues the linearizable reads of one range (ReadIndex, thesis 6.4). All reads of a loop iteration share one context
 * number. The Raft core confirms that context with the index that must be applied before the reads are served.
 */
export class ReadIndexQueue {
  readonly #limits: Limits
  #arrived: PendingRead[] = []
  #nextContext = 1
  readonly #confirming = new Map<number, PendingRead[]>()
  #confirmed: { readonly index: LogIndex; readonly reads: PendingRead[] }[] = []
  #bytes = 0
  #waiting = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Reads that wait for a round, or for their index to be applied. */
  get waiting(): number {
    return this.#waiting
  }

  /** Size of the waiting reads, which counts towards the limit. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether there are reads for the next round. */
  get hasArrived(): boolean {
    return this.#arrived.length > 0
  }

  hasRoomFor(read: PendingRead): boolean {
    return !this.#limits.exceeds('rangeReadBytesMax', this.#bytes + read.bytes)
  }

  /** Counts a read that waits in `TermChecks` towards the limit, until `unhold`. */
  hold(read: PendingRead): void {
    this.#bytes += read.bytes
  }

  unhold(read: PendingRead): void {
    this.#bytes -= read.bytes
  }

  /** Queues a read for the next round. Returns false if the queue is full. */
  enqueue(read: PendingRead): boolean {
    if (!this.hasRoomFor(read)) return false
    this.#bytes += read.bytes
    this.#waiting++
    this.#arrived.push(read)
    return true
  }

  /**
   * Starts a ReadIndex round for the newly queued reads. If the Raft core refuses, returns those reads for the caller
   * to reject.
   *
   * `leaseAt` returns the index to read at if the leader holds a lease, and otherwise null. With a lease, reads that
   * asked for `leaderLease` skip the round.
   */
  begin(readIndex: (context: number) => boolean, leaseAt: () => LogIndex | null): PendingRead[] {
    if (this.#arrived.length === 0) return []
    const reads = this.#underLease(this.#arrived, leaseAt)
    this.#arrived = []
    if (reads.length === 0) return []
    const context = this.#nextContext++
    if (!readIndex(context)) return this.#release(reads)
    this.#confirming.set(context, reads)
    return []
  }

  /** Treats the reads covered by the lease as confirmed and returns the others. */
  #underLease(arrived: PendingRead[], leaseAt: () => LogIndex | null): PendingRead[] {
    const covered = arrived.filter(wantsLease)
    const index = covered.length === 0 ? null : leaseAt()
    if (index === null) return arrived
    this.#confirmed.push({ index, reads: covered })
    return arrived.filter((read) => !wantsLease(read))
  }

  /** Queues a read that a term check has confirmed. */
  addConfirmed(read: PendingRead, index: LogIndex): void {
    this.#bytes += read.bytes
    this.#waiting++
    this.#confirmed.push({ index, reads: [read] })
  }

  confirm(context: number, index: LogIndex): void {
    const reads = this.#confirming.get(context)
    if (reads === undefined) return
    this.#confirming.delete(context)
    this.#confirmed.push({ index, reads })
  }

  /**
   * Removes and returns the reads of a round that failed because leadership was lost. Reads that were already confirmed
   * stay queued, and are served once their index is applied.
   */
  fail(context: number): PendingRead[] {
    const reads = this.#confirming.get(context) ?? []
    this.#confirming.delete(context)
    return this.#release(reads)
  }

  /** Removes and returns the reads whose index is applied. */
  takeServable(applied: LogIndex): PendingRead[] {
    if (this.#confirmed.length === 0) return []
    const servable: PendingRead[] = []
    const waiting: { readonly index: LogIndex; readonly reads: PendingRead[] }[] = []
    for (const group of this.#confirmed) {
      if (group.index <= applied) servable.push(...group.reads)
      else waiting.push(group)
    }
    this.#confirmed = waiting
    return this.#release(servable)
  }

  /** Removes and returns all reads, so that the caller can reject them. */
  takeAll(): PendingRead[] {
    const confirmed = this.#confirmed.flatMap(({ reads }) => reads)
    const all = [...this.#arrived, ...[...this.#confirming.values()].flat(), ...confirmed]
    this.#arrived = []
    this.#confirming.clear()
    this.#confirmed = []
    return this.#release(all)
  }

  #release(reads: PendingRead[]): PendingRead[] {
    for (const read of reads) this.#bytes -= read.bytes
    this.#waiting -= reads.length
    return reads
  }
}

/** `weak` is set on a read that opts out of ReadIndex, and names what it relies on instead. */
function wantsLease({ request }: PendingRead): boolean {
  return request.weak?.kind === 'leaderLease'
}
