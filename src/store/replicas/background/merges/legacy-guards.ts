import type { Descriptor } from '../../../../common/base/descriptor.js'
import { NO_INDEX, type RangeId } from '../../../../common/base/ids.js'
import type { Replica } from '../../replica/replica.js'
import type { MergeDeps } from './deps.js'

/**
 * Delays the merges after which a lagging node of release 0.3.0 could not create its voter of a skipped split. That
 * release has no range watermark, and infers a range's age from its ancestors (decision 0153).
 *
 * The handshake does not tell 0.3.0 apart, so this applies to all clusters. Delete it when 0.3.0 can no longer be a peer.
 */
export class LegacyMergeGuards {
  readonly #deps: Pick<MergeDeps, 'index' | 'replicas' | 'buggify'>
  /** The ranges that have merged and then split off a local range that is not indexed. Null until a round needs them. */
  #unindexedMergers: ReadonlySet<RangeId> | null = null

  constructor(deps: Pick<MergeDeps, 'index' | 'replicas' | 'buggify'>) {
    this.#deps = deps
  }

  startRound(): void {
    this.#unindexedMergers = null
  }

  /** Waits until all replicas have stored part of the log, because 0.3.0 cannot create a missing one after a merge. */
  mayAbsorb({ raft }: Replica): boolean {
    return raft.allPersisted !== NO_INDEX || this.#deps.buggify('merge without a node')
  }

  /**
   * If the range has merged and then split, its children must be indexed. Otherwise the node cannot tell that it needs
   * the range's tombstone for them.
   */
  mayBeAbsorbed(descriptor: Descriptor): boolean {
    if (descriptor.lastMerge?.range !== descriptor.range) return true
    this.#unindexedMergers ??= this.#findUnindexedMergers()
    const isIndexed = !this.#unindexedMergers.has(descriptor.range) && !this.#hasUnindexedNeighbour(descriptor)
    return isIndexed || this.#deps.buggify('merge without a node')
  }

  /** The latest child may have no local replica, but it is known to start where the range ends. */
  #hasUnindexedNeighbour({ span, generation, lastMerge }: Descriptor): boolean {
    if (lastMerge === undefined || lastMerge.generation === generation || span.end === null) return false
    const next = this.#deps.index.ownerOf(span.end)
    return next === null || next.generation <= lastMerge.generation
  }

  #findUnindexedMergers(): ReadonlySet<RangeId> {
    const { index, replicas } = this.#deps
    const mergers = new Set<RangeId>()
    for (const { descriptor } of replicas.values()) {
      const merger = descriptor.lastMerge?.range
      if (merger !== undefined && merger !== descriptor.range && !index.has(descriptor)) mergers.add(merger)
    }
    return mergers
  }
}
