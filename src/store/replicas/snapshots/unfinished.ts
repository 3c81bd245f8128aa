import type { Span } from '../../../common/base/descriptor.js'
import type { RangeId, StorageId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { digestWith } from '../../kv/digest.js'
import type { Bookkeeping, StateRecord } from '../../kv/types.js'
import { difference } from '../../../common/range/span.js'
import type { Checkpoint } from '../../storage/types.js'
import type { Held, SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { cutStorages } from '../state/storages.js'
import { leadsTo } from './plan.js'

/** Where the records of a snapshot are written. */
export interface SnapshotTarget {
  readonly storages: Checkpoint['storages']
  /**
   * Incarnation of the replica's own state, if the records are added to that. Null: they are written beside it, as a
   * new state.
   */
  readonly incarnation: number | null
}

/** What a replica has received of its range's state, and where it is stored. */
export interface Taken {
  readonly replica: Replica
  readonly target: SnapshotTarget
  readonly held: Held
  /** Of the newest snapshot that contributed to it. */
  readonly bookkeeping: Bookkeeping
  /** Only if records are added to the replica's own state. Null for a new state, which lacks what was collected before. */
  readonly written: Written | null
}

/**
 * Digests of everything that the replica has written (see Bookkeeping.digest): up to `held`, and including the part of
 * the following entry that has arrived.
 */
interface Written {
  readonly upTo: number
  readonly withNext: number
}

/** The result of adding a chunk with these records, which leads to `held`. */
export function takenWith(
  taken: Taken,
  { held, records }: { held: Held; records: readonly StateRecord[] },
  digestOf: (record: StateRecord) => number,
): Taken {
  if (taken.written === null) return { ...taken, held }
  const { upTo, withNext } = taken.written
  const before = records.filter(({ version }) => version <= held.upTo)
  const written = {
    upTo: held.upTo > taken.held.upTo ? digestWith(withNext, before, digestOf) : upTo,
    withNext: digestWith(withNext, records, digestOf),
  }
  return { ...taken, held, written }
}

interface Kept {
  readonly taken: Taken
  readonly untilMs: number
}

/**
 * The data of snapshots that ended early. The next snapshot continues from it, whichever node sends it. It is kept as
 * long as other replicas keep old versions, since afterwards nobody could tell what was written since. It does not
 * survive a restart.
 */
export class Unfinished {
  readonly #limits: Limits
  readonly #dropStorage: (storage: StorageId, span?: Span) => void
  readonly #kept = new Map<RangeId, Kept>()

  constructor(limits: Limits, dropStorage: (storage: StorageId, span?: Span) => void) {
    this.#limits = limits
    this.#dropStorage = dropStorage
  }

  get size(): number {
    return this.#kept.size
  }

  /** Their journals must not be collected. */
  get needs(): readonly Bookkeeping[] {
    return [...this.#kept.values()].map(({ taken }) => taken.bookkeeping)
  }

  keep(taken: Taken, nowMs: number): void {
    if (!isAhead(taken)) return this.drop(taken)
    this.#kept.set(taken.replica.range, { taken, untilMs: nowMs + this.#limits.historyKeptMs })
  }

  of(range: RangeId): Taken | null {
    return this.#kept.get(range)?.taken ?? null
  }

  /** What the offered snapshot can continue from; null if there is nothing. */
  take({ range, bookkeeping }: SnapshotOfferMessage): Taken | null {
    const kept = this.#kept.get(range)
    if (kept === undefined) return null
    this.#kept.delete(range)
    const { taken } = kept
    const isSplit = taken.bookkeeping.descriptor.generation !== bookkeeping.descriptor.generation
    // The digest of a replica's own state also covers the keys that the range has lost.
    if (!isAhead(taken) || !leadsTo(taken.held, bookkeeping) || (isSplit && taken.written !== null)) {
      this.drop(taken)
      return null
    }
    // An entry that had arrived only partly is sent again completely.
    const written = taken.written && { upTo: taken.written.upTo, withNext: taken.written.upTo }
    const target = isSplit ? this.#cut(taken.target, bookkeeping.descriptor.span) : taken.target
    return { ...taken, target, bookkeeping, written }
  }

  /**
   * The range was split, and only has the keys in `span` now. What has come of the others is deleted: the new range could
   * use it, but then two incomplete states would share a storage id, and each is deleted as a whole if it fails.
   */
  #cut(target: SnapshotTarget, span: Span): SnapshotTarget {
    for (const { storage, span: had } of target.storages) {
      for (const lost of difference(had, [span])) this.#dropStorage(storage, lost)
    }
    return { ...target, storages: cutStorages(target.storages, span) }
  }

  /** Call this regularly. */
  look(nowMs: number): void {
    for (const [range, { taken, untilMs }] of this.#kept) {
      if (nowMs < untilMs && isAhead(taken)) continue
      this.#kept.delete(range)
      this.drop(taken)
    }
  }

  /** The replica is gone. */
  forget(replica: Replica): void {
    const kept = this.#kept.get(replica.range)
    if (kept?.taken.replica !== replica) return
    this.#kept.delete(replica.range)
    this.drop(kept.taken)
  }

  /** Deletes the data, unless it was added to the replica's own state. */
  drop({ target }: Taken): void {
    if (target.incarnation === null) for (const { storage } of target.storages) this.#dropStorage(storage)
  }
}

/** The replica has not reached the same position through its log, and the state that the data was added to is still its own. */
function isAhead({ replica, target, held, bookkeeping }: Taken): boolean {
  if (target.incarnation === null) return !replica.hasState || replica.clock < bookkeeping.clock
  return target.incarnation === replica.incarnation && replica.clock < held.upTo
}
