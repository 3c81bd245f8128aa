import type { Span } from '../../../common/base/descriptor.js'
import type { RangeId, StorageId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { digestWith } from '../../kv/digest.js'
import type { Bookkeeping, StateRecord } from '../../kv/types.js'
import { difference } from '../../../common/range/span.js'
import type { Checkpoint } from '../../storage/types.js'
import type { SnapshotProgress, SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { clipStorages } from '../state/storages.js'
import { canResumeFrom } from './plan.js'

/** Where the records of a snapshot are written. */
export interface SnapshotTarget {
  readonly storages: Checkpoint['storages']
  /**
   * Incarnation of the replica's own state, if the records are added to that. Null: they are written beside it, as a
   * new state.
   */
  readonly stateEpoch: number | null
}

/** What a replica has received of its range's state, and where it is stored. */
export interface PartialSnapshot {
  readonly replica: Replica
  readonly target: SnapshotTarget
  readonly progress: SnapshotProgress
  /** Of the newest snapshot that contributed to it. */
  readonly bookkeeping: Bookkeeping
  /** Only if records are added to the replica's own state. Null for a new state, which lacks what was collected before. */
  readonly digests: RunningDigests | null
}

/**
 * Digests of everything that the replica has written (see Bookkeeping.digest): up to `held`, and including the part of
 * the following entry that has arrived.
 */
interface RunningDigests {
  readonly upTo: number
  readonly withNext: number
}

/** The result of adding a chunk with these records, which leads to `held`. */
export function withChunk(
  partial: PartialSnapshot,
  { progress, records }: { progress: SnapshotProgress; records: readonly StateRecord[] },
  digestOf: (record: StateRecord) => number,
): PartialSnapshot {
  if (partial.digests === null) return { ...partial, progress }
  const { upTo, withNext } = partial.digests
  const before = records.filter(({ version }) => version <= progress.upTo)
  const digests = {
    upTo: progress.upTo > partial.progress.upTo ? digestWith(withNext, before, digestOf) : upTo,
    withNext: digestWith(withNext, records, digestOf),
  }
  return { ...partial, progress, digests }
}

interface RetainedSnapshot {
  readonly partial: PartialSnapshot
  readonly untilMs: number
}

/**
 * The data of snapshots that ended early. The next snapshot continues from it, whichever node sends it. It is kept as
 * long as other replicas keep old versions, since afterwards nobody could tell what was written since. It does not
 * survive a restart.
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

  /** Their journals must not be collected. */
  get pinnedStates(): readonly Bookkeeping[] {
    return [...this.#retained.values()].map(({ partial }) => partial.bookkeeping)
  }

  keep(partial: PartialSnapshot, nowMs: number): void {
    if (!isAhead(partial)) return this.drop(partial)
    this.#retained.set(partial.replica.range, { partial, untilMs: nowMs + this.#limits.historyRetentionMs })
  }

  of(range: RangeId): PartialSnapshot | null {
    return this.#retained.get(range)?.partial ?? null
  }

  /** What the offered snapshot can continue from; null if there is nothing. */
  take({ range, bookkeeping }: SnapshotOfferMessage): PartialSnapshot | null {
    const retained = this.#retained.get(range)
    if (retained === undefined) return null
    this.#retained.delete(range)
    const { partial } = retained
    const isSplit = partial.bookkeeping.descriptor.generation !== bookkeeping.descriptor.generation
    // The digest of a replica's own state also covers the keys that the range has lost.
    if (!isAhead(partial) || !canResumeFrom(partial.progress, bookkeeping) || (isSplit && partial.digests !== null)) {
      this.drop(partial)
      return null
    }
    // An entry that had arrived only partly is sent again completely.
    const digests = partial.digests && { upTo: partial.digests.upTo, withNext: partial.digests.upTo }
    const target = isSplit ? this.#clipToSpan(partial.target, bookkeeping.descriptor.span) : partial.target
    return { ...partial, target, bookkeeping, digests }
  }

  /**
   * The range was split, and only has the keys in `span` now. What has come of the others is deleted: the new range could
   * use it, but then two incomplete states would share a storage id, and each is deleted as a whole if it fails.
   */
  #clipToSpan(target: SnapshotTarget, span: Span): SnapshotTarget {
    for (const { storage, span: oldSpan } of target.storages) {
      for (const lost of difference(oldSpan, [span])) this.#dropStorage(storage, lost)
    }
    return { ...target, storages: clipStorages(target.storages, span) }
  }

  /** Call this regularly. */
  poll(nowMs: number): void {
    for (const [range, { partial, untilMs }] of this.#retained) {
      if (nowMs < untilMs && isAhead(partial)) continue
      this.#retained.delete(range)
      this.drop(partial)
    }
  }

  /** The replica is gone. */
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

/** The replica has not reached the same position through its log, and the state that the data was added to is still its own. */
function isAhead({ replica, target, progress, bookkeeping }: PartialSnapshot): boolean {
  if (target.stateEpoch === null) return !replica.hasState || replica.clock < bookkeeping.clock
  return target.stateEpoch === replica.stateEpoch && replica.clock < progress.upTo
}
