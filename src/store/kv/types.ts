import type { Descriptor, NodeInfo, ReplicaDescriptor } from '../../common/base/descriptor.js'
import type { Generation, Key, LogIndex, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition, FailedCondition } from '../../common/protocol/conditions.js'
import type { Origin } from '../../common/protocol/origin.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import type { WriteResults, Write } from '../../common/protocol/writes.js'

/**
 * An atomic batch: if every condition holds, all writes are applied, else none. Single puts and deletes are batches of
 * one.
 */
export interface WriteCommand {
  readonly kind: 'write'
  readonly version: Version
  readonly origin: Origin | null
  /** Undefined: no earlier write of the session matters. */
  readonly order?: WriteOrder | undefined
  readonly generation: Generation
  readonly conditions: readonly Condition[]
  readonly writes: readonly Write[]
  /** Return the present value with a failed condition, not only its version. */
  readonly returnCurrent: boolean
}

/** Splits the range at `at`: the child gets [at, end). Every replica applies it at the same index; no data is moved. */
export interface SplitCommand {
  readonly kind: 'split'
  readonly version: Version
  readonly origin: Origin | null
  readonly generation: Generation
  readonly at: Key
  readonly child: RangeId
}

/** Discards outcomes of sessions that are older than `floor`. */
export interface ExpiryThresholdCommand {
  readonly kind: 'expiryThreshold'
  readonly version: Version
  readonly threshold: Version
}

/**
 * Meta range only: updates the index of descriptors (each only if its generation, then its epoch, is higher than the
 * stored one) and nodes.
 */
export interface PublishCommand {
  readonly kind: 'publish'
  readonly version: Version
  readonly descriptors: readonly Descriptor[]
  readonly nodes: readonly NodeInfo[]
}

/** Meta range only: allocates `count` ids from a counter; ids are never reused. */
export interface AllocateCommand {
  readonly kind: 'allocate'
  readonly version: Version
  readonly counter: 'range' | 'node'
  readonly count: number
  /**
   * Token of a joining node: a repeated request with the same token gets the same node id. Null for other allocations.
   */
  readonly token: string | null
}

/**
 * Replaces the range's replicas. It is the only command of its entry, whose kind is 'configuration': raft uses the new
 * replicas as soon as the entry is in the log (thesis 4.1), the descriptor changes when it is applied. Valid only for
 * the epoch that it was created for.
 */
export interface ReplicasCommand {
  readonly kind: 'replicas'
  readonly version: Version
  /** The descriptor's present epoch plus one. */
  readonly epoch: number
  readonly replicas: readonly ReplicaDescriptor[]
  /** Greater than every replica id ever used in this range. */
  readonly nextReplica: ReplicaId
}

/** Reads below `floor` are refused from here on, so records that only they could see may be deleted. */
export interface GcThresholdCommand {
  readonly kind: 'gcThreshold'
  readonly version: Version
  readonly threshold: Version
}

/** Makes every replica report the digest of its state at the same index (AppliedEntry.digest). */
export interface DigestCommand {
  readonly kind: 'digest'
  readonly version: Version
}

/**
 * Raises the range version, on which the semantics of apply depend. A version below the present one changes nothing.
 */
export interface RangeVersionCommand {
  readonly kind: 'rangeVersion'
  readonly version: Version
  readonly to: number
}

export type Command =
  | WriteCommand
  | SplitCommand
  | ExpiryThresholdCommand
  | PublishCommand
  | AllocateCommand
  | ReplicasCommand
  | GcThresholdCommand
  | DigestCommand
  | RangeVersionCommand

/** The newest record of a key as a reader sees it. A tombstone is `value: null`. */
export interface StoredValue {
  readonly version: Version
  readonly value: Uint8Array | null
  readonly codec: Codec
}

/** The result of a command. Remembered by session and sequence, except refusals. */
export type Outcome =
  | ({ readonly kind: 'written'; readonly version: Version } & WriteResults)
  | { readonly kind: 'conditionFailed'; readonly version: Version; readonly failed: readonly FailedCondition[] }
  | { readonly kind: 'split'; readonly version: Version; readonly child: RangeId }
  | { readonly kind: 'done'; readonly version: Version }
  | { readonly kind: 'allocated'; readonly version: Version; readonly first: number }
  /** The request was given up by its client and overtaken by a later one: it was not executed, and never will be. */
  | { readonly kind: 'overtaken'; readonly version: Version }
  /** Not remembered: an earlier write of the session has not been executed yet. */
  | { readonly kind: 'outOfOrder' }
  /** Not remembered: the range's generation has changed, or it no longer covers the keys. */
  | { readonly kind: 'rangeMoved' }
  /** Not remembered: the range no longer remembers this session's requests. */
  | { readonly kind: 'sessionExpired'; readonly version: Version }
  /** Not remembered: refused for a temporary reason; nothing was executed. */
  | { readonly kind: 'retryLater'; readonly reason: string }
  /** Not remembered: data that the command reads is damaged, and no other replica has it. */
  | { readonly kind: 'lost' }
  /** Not remembered: the command cannot be executed by this range (split key outside, meta command elsewhere). */
  | { readonly kind: 'invalid'; readonly reason: string }

/** A record of the state store. It is written once: a (key, version) never has two different contents. */
export interface StateRecord {
  readonly key: Key
  readonly version: Version
  readonly codec: Codec
  /** null: a tombstone. */
  readonly value: Uint8Array | null
}

/**
 * Written for every applied entry with any effect, keyed by (range, entry timestamp). Session tables are rebuilt from
 * these records.
 */
export interface ChangeLogRecord {
  readonly timestamp: Version
  readonly outcomes: readonly { readonly origin: Origin; readonly outcome: Outcome }[]
  readonly changes: readonly { readonly key: Key; readonly version: Version }[]
}

/** A piece of journal history: entries of `range` with from < timestamp <= to. */
export interface Ancestor {
  readonly range: RangeId
  readonly to: Version
}

/**
 * The ancestors of a range created by splits: its history includes the journal of `range` up to `to`, and that of the
 * ranges `before`. Ranges with a common ancestor share the list: with copies, the total size would grow with the square
 * of the number of splits.
 */
export interface Lineage extends Ancestor {
  /** Null: there is no older ancestor, or its journal is no longer needed. */
  readonly before: Lineage | null
}

/** Position of a split in the range's log. */
export interface SplitPosition {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * The replicated metadata of a range. It is kept in memory and in checkpoints of our log, never in LevelDB: after a
 * crash LevelDB may be ahead of records that it lost, and replay would then refuse commands that were acknowledged.
 */
export interface Bookkeeping {
  readonly descriptor: Descriptor
  /** Timestamp of the last applied entry. */
  readonly clock: Version
  readonly expiryThreshold: Version
  /**
   * All versions from here on are readable; below it, replaced records may have been deleted. 0: nothing was collected.
   */
  readonly gcThreshold: Version
  /** Determines the semantics of apply: see range-version.ts. */
  readonly rangeVersion: number
  /** Null: the range was created with the cluster. */
  readonly lineage: Lineage | null
  /**
   * The last splits (`splitsRememberedMax`) of this range: a replica that finds one in its log knows that it is committed
   * (decision 0014).
   */
  readonly splits: readonly SplitPosition[]
  /**
   * Sum of the checksums of all records ever written, to detect divergence: deletions subtract nothing, a split copies
   * it. Below 2^48.
   */
  readonly digest: number
}

/** Read access for apply, by entry order: only to keys that `needs` returned. */
export interface ApplyReader {
  latest(key: Key): StoredValue | null
  /** Keys whose data is damaged beyond repair: `latest` must not be called for them. */
  readonly lost: Pick<ReadonlySet<Key>, 'has' | 'size'>
}
