import { EntryCache } from '../indexes/entries.js'
import type { ReducerCost } from '../isolation/draft.js'
import { FrozenState } from '../isolation/frozen-state.js'
import type { Safeguards } from '../isolation/safeguards.js'
import type { Snapshot } from '../rows.js'
import { invalidValueError } from '../values/invalid-values.js'
import { decode, encode, encodeStrictly } from '../values/values.js'

/** A state as it was loaded, before its migration. */
export interface UnmigratedState {
  readonly schemaVersion: number
  readonly encoded: Uint8Array
}

/**
 * The state of one entity in all its forms: as objects, encoded, as a frozen copy for views, and as index entries. Each
 * form is computed when it is first needed, and this class keeps them consistent.
 *
 * The reducers of a transition's events change the objects in place. If the transition succeeds, `keepChanges` makes
 * those changes final. If it fails, they have to be undone.
 */
export class EntityState {
  /** The state as objects. It is null while the state is packed into `#encoded` to save memory. */
  #decoded: unknown
  /**
   * If set, the state as it was before the current transition. Reducers do not change it, so `maybeRollBack` can return
   * to it.
   */
  #encoded: Uint8Array | null = null
  #frozen: FrozenState | null = null
  #indexEntries: EntryCache | null = null
  /**
   * The state as it was stored, if the load had to migrate it. Until a handler succeeds, snapshots store this old state
   * instead of the migrated one.
   *
   * That allows a bad deploy to be rolled back. If version 2 of the entity type migrates the state and then fails every
   * command, version 1 can still load the entity.
   */
  #unmigrated: UnmigratedState | null
  /**
   * A snapshot records how many backfills (see load.ts) its state has had, so that a load applies only the later ones.
   * This is that number for the state as it was loaded.
   */
  readonly loadedBackfills: number
  /** Whether a reducer has stored NaN or an invalid date since the load. It may be gone again. */
  hasStoredNaN = false

  constructor(value: unknown, unmigrated: UnmigratedState | null = null, loadedBackfills = 0) {
    this.#decoded = value
    this.#unmigrated = unmigrated
    this.loadedBackfills = loadedBackfills
  }

  /** The objects that reducers change in place. */
  get value(): unknown {
    this.#decoded ??= decode(this.#encoded!)
    return this.#decoded
  }

  get indexEntries(): EntryCache {
    this.#indexEntries ??= new EntryCache(this)
    return this.#indexEntries
  }

  /** Returns the encoded size of the state between two transitions. A packed state stays packed. */
  measureBytes(): number {
    return (this.#encoded ?? encode(this.#decoded)).length
  }

  /** The copy for views, or null if `startFrozenCopy` has not been called since the state was decoded or replaced. */
  get frozen(): FrozenState | null {
    return this.#frozen
  }

  /** Makes the copy for views follow the state from now on, and returns it. */
  startFrozenCopy(): FrozenState {
    this.#frozen ??= new FrozenState(this.value)
    return this.#frozen
  }

  /** Runs a reducer. Returns its encoded delta, or null if there is none to store. */
  change(
    safeguards: Safeguards,
    cost: ReducerCost,
    reducer: (state: object) => void,
    invalidValues: 'refuse' | 'store',
  ): Uint8Array | null {
    const delta = safeguards.reduce(this.value as object, cost, reducer, (problem) => {
      if (invalidValues === 'refuse') throw invalidValueError(problem)
      this.hasStoredNaN = true
    })
    if (delta === null) return null
    this.#frozen?.onChanged(delta)
    this.#indexEntries?.onChanged(delta)
    return delta
  }

  /** Makes the changes of the reducers final. */
  keepChanges(): void {
    this.#encoded = null
  }

  /** Encodes the state, so that `maybeRollBack` will succeed. */
  prepareRollback(): void {
    this.#encoded ??= encodeStrictly(this.#decoded).slice()
  }

  /**
   * Undoes the changes of the current transition. Returns false if it cannot, because there is no encoded copy from
   * before them.
   */
  maybeRollBack(): boolean {
    if (this.#encoded === null) return false
    this.#dropDecoded()
    return true
  }

  /** Drops the decoded state until it is next needed. The encoded form takes about a third of the memory. */
  pack(): void {
    this.prepareRollback()
    this.#dropDecoded()
  }

  /** Replaces the state with one of the current version. */
  replace(value: unknown): void {
    this.#decoded = value
    this.#encoded = null
    this.#frozen = null
    this.#indexEntries = null
    this.#unmigrated = null
  }

  /** Whether the state comes from a migration whose result is not stored yet. */
  get isMigratedInMemory(): boolean {
    return this.#unmigrated !== null
  }

  /** Lets snapshots store the migrated state from now on. */
  keepMigration(): void {
    this.#unmigrated = null
  }

  /** Returns the snapshot that is to be stored. Until `keepMigration`, it has the state from before the migration. */
  withStoredVersion(snapshot: Snapshot): Snapshot {
    if (this.#unmigrated === null) return snapshot
    const { schemaVersion, encoded } = this.#unmigrated
    // The old state must be stored with its old number of backfills. This is false, and spreads to nothing, if the
    // snapshot has no such field.
    const backfilled = snapshot.backfilled !== undefined && { backfilled: this.loadedBackfills }
    return { ...snapshot, schemaVersion, state: decode(encoded), ...backfilled }
  }

  #dropDecoded(): void {
    this.#decoded = null
    this.#frozen = null
  }
}
