import type { Span } from '../../../../common/base/descriptor.js'
import type { Key, RangeId } from '../../../../common/base/ids.js'
import { isBefore, overlaps } from '../../../../common/base/span.js'
import type { Replica } from '../../replica/replica.js'
import { ReplicaCounters } from '../quiescence/replica-counters.js'

/**
 * A node's replicas, indexed by range id and by start key. Only a snapshot changes a start key, so call `set` again
 * after installing one.
 */
export class ReplicaMap extends Map<RangeId, Replica> {
  readonly counters = new ReplicaCounters()
  readonly #sorted: { readonly start: Key; readonly range: RangeId }[] = []

  override set(range: RangeId, replica: Replica): this {
    this.#forget(range)
    this.counters.update(replica)
    const { start } = replica.descriptor.span
    this.#sorted.splice(this.#countUpTo(start), 0, { start, range })
    return super.set(range, replica)
  }

  override delete(range: RangeId): boolean {
    this.#forget(range)
    return super.delete(range)
  }

  /**
   * The first `limit` replicas, in key order, that overlap `span` and satisfy `matches`. The search begins at the last
   * matching replica that starts at or before the span, so it may miss one that overlaps another after a merge.
   */
  overlapping(span: Span, limit: number, matches: (replica: Replica) => boolean): Replica[] {
    const replicaAt = (index: number) => this.get(this.#sorted[index]!.range)!
    let at = Math.max(0, this.#countUpTo(span.start) - 1)
    while (at > 0 && !matches(replicaAt(at))) at--
    const found: Replica[] = []
    for (; at < this.size && found.length < limit && isBefore(this.#sorted[at]!.start, span.end); at++) {
      const replica = replicaAt(at)
      if (matches(replica) && overlaps(replica.descriptor.span, span)) found.push(replica)
    }
    return found
  }

  #forget(range: RangeId): void {
    const replica = this.get(range)
    if (replica === undefined) return
    this.counters.delete(replica)
    const index = this.#sorted.findIndex((each) => each.range === range)
    this.#sorted.splice(index, 1)
  }

  /** The number of replicas whose start key is at or below `key`. */
  #countUpTo(key: Key): number {
    let [low, high] = [0, this.#sorted.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#sorted[middle]!.start <= key) low = middle + 1
      else high = middle
    }
    return low
  }
}
