/** The items that a consumer's reader produces. */
import type { CommitId, ShardPosition } from '../../../model/consumer/partition.js'
import type { StoredCommit } from '../../../model/entity/log/commit.js'

/** A commit of the source. With `initial`, it is made up, and delivers the state that an entity had at the start. */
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
  readonly positions?: readonly (readonly [shard: number, ShardPosition])[]
  /** The new cursor. Null clears it, when the reader begins to catch up by scanning. */
  readonly watchCursor?: string | null
  /** The number of commits that were deleted before they could be read. Such an item is the last of its batch. */
  readonly missed?: number
  /** Marks an item without a commit whose offset must be stored soon anyway, because it changes the reported lag. */
  readonly changesStatus?: true
}

/** Returns the size with which a commit counts toward `batch.maxBytes`. */
export function sizeOf({ bytes, state }: EncodedCommit): number {
  return bytes.length + (state?.length ?? 0)
}
