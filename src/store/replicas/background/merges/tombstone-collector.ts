import type { KnownRange } from '../../../../common/range/absorbed.js'
import type { MergedSpan, Wal } from '../../../storage/types.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { ReplicaLifecycle } from '../../node/state/lifecycle.js'
import { isSameMergedSpan, MergedSpans } from './merged-spans.js'

interface TombstoneCollectorDeps {
  readonly index: MetaIndex
  readonly wal: Pick<Wal, 'merges'>
  readonly writer: Pick<WalWriter, 'append' | 'whenDurable'>
  readonly lifecycle: Pick<ReplicaLifecycle, 'removedRanges' | 'forget'>
}

/**
 * Drops the WAL tombstones of absorbed ranges, so that their number follows the live ranges (decision 0013).
 *
 * A tombstone keeps a removed replica from being created again without its votes. The meta index cannot do that instead,
 * because this node's copy of it may become outdated or empty. So the merges that the index shows are copied to the WAL,
 * in the same record that drops the tombstones.
 *
 * A merge replaces all earlier ones inside its span. If the only record of them is corrupt, the index alone protects
 * against replayed splits until it has been copied again. The tombstone of a replica that never had a state has no
 * span, and stays if the node restarts before the range is absorbed.
 */
export class TombstoneCollector {
  readonly #deps: TombstoneCollectorDeps
  #durable: MergedSpans
  /** The index's revision when its merges were last copied. */
  #revision = 0
  #isWriting = false

  constructor(deps: TombstoneCollectorDeps) {
    this.#deps = deps
    this.#durable = new MergedSpans(deps.wal.merges.spans)
  }

  /** Whether the range is known to have been merged into another. */
  isAbsorbed(range: KnownRange): boolean {
    return this.#durable.isAbsorbed(range) || this.#deps.index.isAbsorbed(range)
  }

  /** Whether the range may have had a replica on this node that has left no tombstone. */
  mayBeForgotten(range: KnownRange): boolean {
    return range.range <= this.#deps.wal.merges.highestForgotten && this.isAbsorbed(range)
  }

  /** It writes nothing before the cluster's first merge. */
  poll(): void {
    const { index, wal, writer, lifecycle } = this.#deps
    if (!index.hasMerges || this.#isWriting) return
    const stored = wal.merges.spans
    const spans = index.revision === this.#revision ? stored : this.#durable.including(index.all)
    this.#revision = index.revision
    const isSame = areSame(spans, stored)
    const merged = isSame ? this.#durable : new MergedSpans(spans)
    const absorbed = lifecycle.removedRanges().filter((known) => merged.isAbsorbed(known))
    const forgotten = absorbed.map(({ range }) => range)
    if (isSame && forgotten.length === 0) return
    this.#isWriting = true
    writer.append([{ kind: 'merges', spans, forgotten }])
    writer.whenDurable(() => {
      this.#isWriting = false
      this.#durable = merged
      for (const range of forgotten) lifecycle.forget(range)
    })
  }
}

function areSame(a: readonly MergedSpan[], b: readonly MergedSpan[]): boolean {
  return a.length === b.length && a.every((merged, at) => isSameMergedSpan(merged, b[at]))
}
