import type { Descriptor } from '../../../../common/base/descriptor.js'
import { META_RANGE, type RangeId, type ReplicaId } from '../../../../common/base/ids.js'
import { lastIdInBlockOf } from '../../../../common/base/range-id-blocks.js'
import type { Wal } from '../../../storage/types.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { RangeIdAllocator } from '../../node/index/range-id-allocator.js'

interface SkippedSplitsDeps {
  readonly replicas: ReadonlyMap<RangeId, unknown>
  readonly wal: Pick<Wal, 'recovered' | 'node'>
  readonly writer: Pick<WalWriter, 'updateNodeRecord' | 'whenDurable'>
  readonly index: Pick<MetaIndex, 'nextRangeId'>
  readonly ids: Pick<RangeIdAllocator, 'take'>
  minReplicaId(range: RangeId): ReplicaId
}

/**
 * Decides whether this node may create a voter for a range whose split it never applied (decision 0013).
 *
 * Suppose that range [a, z) splits at m while this node is down. The node then catches up through a snapshot of the
 * parent, or finds that the parent has moved or was merged away. It never applies the split, and so never creates its
 * voter of the child [m, z). Replacing that voter under a new id takes a quorum of the others.
 *
 * Creating an empty voter under the original id needs no quorum. But it is safe only if that id has never voted or
 * acknowledged an entry, not even on a disk that was since wiped (decision 0012). Two facts together prove this:
 *
 * 1. The current WAL has no trace of the child. A WAL records every vote and acknowledgement, and drops a range's
 *   records only in exchange for a tombstone. That stays until the range is known to be absorbed, and no replica of such
 *   a range is created.
 * 2. No earlier WAL of this node can have known the child, because its id is above the WAL's *range watermark*. In a
 *   node's first WAL, that holds for all data ranges. For a later WAL, the node allocates a range id and stores it as
 *   the watermark. The ids of a block come from one counter that only rises, so every higher id in its block is younger
 *   than that WAL. A later block may belong to a recovered meta range, and needs a new watermark.
 *
 * Neither fact depends on the child's ancestors, so it does not matter which splits, merges and moves the node has
 * missed. If either cannot be shown, the range replaces the id, as it does after a disk loss.
 *
 * The new voter grants no votes for one election timeout, like the voters that a split creates, because the parent's
 * leader may still be serving these keys.
 *
 * It is not created while a local replica covers its keys, because that may be a parent with the data. A directory that
 * was reset to before its join looks like a first WAL, which only peers detect (decision 0009).
 */
export class SkippedSplits {
  readonly #deps: SkippedSplitsDeps
  #isAllocating = false

  constructor(deps: SkippedSplitsDeps) {
    this.#deps = deps
  }

  /** Whether `requestWatermark` must be called. */
  get needsWatermark(): boolean {
    if (this.#isAllocating) return false
    const { rangeWatermark } = this.#deps.wal.node
    return rangeWatermark === undefined || this.#deps.index.nextRangeId > lastIdCoveredBy(rangeWatermark)
  }

  requestWatermark(): void {
    this.#isAllocating = this.#deps.ids.take({
      expiresAt: Number.POSITIVE_INFINITY,
      use: (rangeWatermark) => this.#store(rangeWatermark),
      // This happens only when the node stops.
      reject() {},
    })
  }

  #store(rangeWatermark: RangeId): void {
    const { writer } = this.#deps
    writer.updateNodeRecord({ rangeWatermark })
    writer.whenDurable(() => {
      this.#isAllocating = false
    })
  }

  /** Whether a skipped split may have created this range: it has never had a replica on this node, on any disk. */
  mayHaveCreated(range: RangeId): boolean {
    const { rangeWatermark } = this.#deps.wal.node
    if (rangeWatermark === undefined || this.#hadReplica(range)) return false
    return range > rangeWatermark && range <= lastIdCoveredBy(rangeWatermark)
  }

  /** Whether `id` is a voter that this node has never run. A new learner is created the normal way, with a nonce. */
  wasCreatedBySkippedSplit({ range, replicas }: Descriptor, id: ReplicaId): boolean {
    return this.mayHaveCreated(range) && replicas.some(({ replica, role }) => replica === id && role !== 'learner')
  }

  /** Whether the range has or had a replica in this WAL. A removed one has left a tombstone. */
  #hadReplica(range: RangeId): boolean {
    const { replicas, wal, minReplicaId } = this.#deps
    return replicas.has(range) || wal.recovered.has(range) || minReplicaId(range) > 0
  }
}

/** The watermark of a first WAL comes from no counter, so it holds for all blocks. */
function lastIdCoveredBy(watermark: RangeId): number {
  return watermark === META_RANGE ? Number.POSITIVE_INFINITY : lastIdInBlockOf(watermark)
}
