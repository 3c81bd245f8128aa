import type { Span } from '../../../../common/base/descriptor.js'
import type { RangeId, StorageId, Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { difference } from '../../../../common/base/span.js'
import { addToDigest } from '../../../kv/digest.js'
import { mergeStateOf } from '../../../kv/merge.js'
import type { RangeMetadata, StateRecord } from '../../../kv/types.js'
import type { StateChunk } from '../../../storage/types.js'
import type { SnapshotOfferMessage, SnapshotProgress } from '../../base/ports.js'
import { canResumeFrom } from '../../base/state/slices.js'
import { clipStorages } from '../../base/state/storages.js'
import type { SnapshotTarget } from '../../node/state/lifecycle.js'
import type { Replica } from '../../replica/replica.js'

// A full snapshot copies a whole range, and is written under a new storage id (a node-local LevelDB key prefix). An
// incremental snapshot adds only newer records to the replica's existing state. Either can be interrupted and resumed.

/** What a replica has received of its range's state, and where it is stored. */
export interface PartialSnapshot {
  readonly replica: Replica
  readonly target: SnapshotTarget
  readonly progress: SnapshotProgress
  /** The range's oldest write lock as of `progress.upTo`, or a lower version. Undefined if it had none. */
  readonly oldestLock: Version | undefined
  /** The range metadata of the newest snapshot that contributed data. */
  readonly bookkeeping: RangeMetadata
  /** Null for a full snapshot, whose digest cannot be recomputed because it lacks the garbage-collected records. */
  readonly digests: RunningDigests | null
}

/**
 * Running sums of the record checksums of the replica's state plus what it has received. At the end, the sum must equal
 * the sender's `RangeMetadata.digest`. A chunk can end in the middle of a Raft entry's records, hence two sums: `upTo`
 * covers the complete entries, up to version `progress.upTo`, and `withNext` includes the incomplete one.
 */
interface RunningDigests {
  readonly upTo: number
  readonly withNext: number
}

/** Returns the partial snapshot after adding a chunk. */
export function withChunk(
  partial: PartialSnapshot,
  { progress, records, changeLogs }: StateChunk & { progress: SnapshotProgress },
  digestOf: (record: StateRecord) => number,
): PartialSnapshot {
  const { oldestLock } = changeLogs.at(-1)?.record ?? partial
  if (partial.digests === null) return { ...partial, progress, oldestLock }
  const { upTo, withNext } = partial.digests
  // A record's version does not tell its entry, because a transaction is resolved after its commit.
  const logged = new Set(
    changeLogs.flatMap(({ record }) => record.changes.map(({ key, version }) => `${version} ${key}`)),
  )
  const before = records.filter(({ key, version }) => logged.has(`${version} ${key}`))
  const digests = {
    upTo: progress.upTo > partial.progress.upTo ? addToDigest(withNext, before, digestOf) : upTo,
    withNext: addToDigest(withNext, records, digestOf),
  }
  return { ...partial, progress, oldestLock, digests }
}

interface RetainedSnapshot {
  readonly partial: PartialSnapshot
  readonly untilMs: number
}

/**
 * Retains the data of interrupted snapshots, so that the next snapshot can resume from it, whichever node sends it. To
 * resume, a sender needs the changes since the interruption, which are garbage collected after `historyRetentionMs`. So
 * the data expires after that time. It does not survive a restart.
 */
export class PartialSnapshots {
  readonly #limits: Limits
  readonly #dropStorage: (storage: StorageId, span?: Span) => void
  readonly #retained = new Map<RangeId, RetainedSnapshot>()

  constructor(limits: Limits, dropStorage: (storage: StorageId, span?: Span) => void) {
    this.#limits = limits
    this.#dropStorage = dropStorage
  }

  get size(): number {
    return this.#retained.size
  }

  /** The range metadata of retained snapshots, which protects their change logs from garbage collection. */
  get pinnedStates(): readonly RangeMetadata[] {
    return [...this.#retained.values()].map(({ partial }) => partial.bookkeeping)
  }

  keep(partial: PartialSnapshot, nowMs: number): void {
    if (!isAhead(partial)) return this.drop(partial)
    this.#retained.set(partial.replica.range, { partial, untilMs: nowMs + this.#limits.historyRetentionMs })
  }

  of(range: RangeId): PartialSnapshot | null {
    return this.#retained.get(range)?.partial ?? null
  }

  /** Removes and returns the partial snapshot that the offer can resume, or null. An unusable one is deleted. */
  take({ range, bookkeeping }: SnapshotOfferMessage): PartialSnapshot | null {
    const retained = this.#retained.get(range)
    if (retained === undefined) return null
    this.#retained.delete(range)
    const { partial } = retained
    const isSplit = partial.bookkeeping.descriptor.generation !== bookkeeping.descriptor.generation
    const isMerged = mergeStateOf(partial.bookkeeping).mergedAt !== mergeStateOf(bookkeeping).mergedAt
    // An incremental snapshot cannot resume across a split, because its digest also covers the keys that were split
    // off. No snapshot can across a merge, which widens the span and drops the tombstones of the received rows.
    if (
      isMerged ||
      !isAhead(partial) ||
      !canResumeFrom(partial.progress, bookkeeping, partial.oldestLock) ||
      (isSplit && partial.digests !== null)
    ) {
      this.drop(partial)
      return null
    }
    // An entry that had arrived only partly is sent again completely.
    const digests = partial.digests && { upTo: partial.digests.upTo, withNext: partial.digests.upTo }
    const target = isSplit ? this.#clipToSpan(partial.target, bookkeeping.descriptor.span) : partial.target
    return { ...partial, target, bookkeeping, digests }
  }

  /**
   * Deletes the received keys that a split has moved out of `span`. The child range could use them, but two partial
   * snapshots would then share a storage id, and a failed snapshot deletes its whole storage.
   */
  #clipToSpan(target: SnapshotTarget, span: Span): SnapshotTarget {
    for (const { storage, span: oldSpan } of target.storages) {
      for (const lost of difference(oldSpan, [span])) this.#dropStorage(storage, lost)
    }
    return { ...target, storages: clipStorages(target.storages, span) }
  }

  /** Deletes expired and obsolete partial snapshots. Call it regularly. */
  poll(nowMs: number): void {
    for (const [range, { partial, untilMs }] of this.#retained) {
      if (nowMs < untilMs && isAhead(partial)) continue
      this.#retained.delete(range)
      this.drop(partial)
    }
  }

  /** Deletes the partial snapshot of a removed replica. */
  forget(replica: Replica): void {
    const retained = this.#retained.get(replica.range)
    if (retained?.partial.replica !== replica) return
    this.#retained.delete(replica.range)
    this.drop(retained.partial)
  }

  /** Deletes the data, unless it was added to the replica's own state. */
  drop({ target }: PartialSnapshot): void {
    if (target.stateEpoch === null) for (const { storage } of target.storages) this.#dropStorage(storage)
  }
}

/**
 * Whether the partial snapshot is still useful: the replica has not caught up through its log, and any state that the
 * snapshot extends is still current.
 */
function isAhead({ replica, target, progress, bookkeeping }: PartialSnapshot): boolean {
  if (target.stateEpoch === null) return !replica.hasState || replica.clock < bookkeeping.clock
  return target.stateEpoch === replica.stateEpoch && replica.clock < progress.upTo
}
