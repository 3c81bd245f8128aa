import type { LogIndex } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { GetRequest, ReplySink, ScanRequest } from '../../../common/protocol/requests.js'

export interface PendingRead {
  readonly request: GetRequest | ScanRequest
  readonly sink: ReplySink
  /** Size of the keys, which counts towards the limit. */
  readonly bytes: number
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
}

/**
 * Linearizable reads of one range (thesis 6.4). All reads of a turn share one context; the core confirms it with the index
 * that must be applied before they are answered.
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

  /** Reads that wait to be confirmed, or for their index to be applied. */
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

  /** False: too many reads wait, and this one was not accepted. */
  enqueue(read: PendingRead): boolean {
    if (this.#limits.exceeds('rangeReadBytesMax', this.#bytes + read.bytes)) return false
    this.#bytes += read.bytes
    this.#waiting++
    this.#arrived.push(read)
    return true
  }

  /**
   * Starts to confirm the reads that arrived. `ask` is the core's readIndex; reads that it refuses are returned. Reads
   * with `leaderLease` need no round as long as `leaseAt`, which is called only for them, returns the index that they
   * may see.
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

  confirm(context: number, index: LogIndex): void {
    const reads = this.#confirming.get(context)
    if (reads === undefined) return
    this.#confirming.delete(context)
    this.#confirmed.push({ index, reads })
  }

  /**
   * The core can no longer confirm these reads, as this node lost leadership. Reads that are already confirmed stay and
   * are served once applied.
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

  /** Removes and returns all reads: the node stops. */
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

function wantsLease({ request }: PendingRead): boolean {
  return request.weak?.kind === 'leaderLease'
}
