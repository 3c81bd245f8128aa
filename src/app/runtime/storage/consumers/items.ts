import type { CommitId, ShardPosition } from '../../../model/consumer/partition.js'
import type { StoredCommit } from '../../../model/entity/commit.js'

/** A commit of the source, or the stand-in for all commits that an entity had when the consumer started. */
export interface DeliveredCommit extends StoredCommit {
  readonly initial?: true
}

export interface EncodedCommit extends CommitId {
  /** An encoded `DeliveredCommit`. */
  readonly bytes: Uint8Array
  /** For a consumer `withState`, an encoded `Snapshot` as of this commit. It has not been migrated. */
  readonly state?: Uint8Array | undefined
}

/**
 * One unit of progress: possibly a commit, and how the offset changes once this item and all earlier ones are consumed.
 * A batch can therefore end at any item.
 */
export interface SourceItem {
  readonly commit?: EncodedCommit
  readonly position?: readonly [shard: number, ShardPosition]
  readonly watchCursor?: string | null
  /** The number of commits before `position` that were deleted before they could be read. */
  readonly missed?: number
  /** Marks an item that has no commit, but must be stored soon because it changes the consumer's lag. */
  readonly changesStatus?: true
}

/** Returns the size with which a commit counts toward `batch.maxBytes`. */
export function sizeOf({ bytes, state }: EncodedCommit): number {
  return bytes.length + (state?.length ?? 0)
}
