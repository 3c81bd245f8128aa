import { assert } from '../../../../common/base/assert.js'
import type { Descriptor } from '../../../../common/base/descriptor.js'
import type { RangeId, ReplicaId, StorageId } from '../../../../common/base/ids.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Logger } from '../../../../common/base/ports.js'
import type { Row } from '../../../../common/protocol/rows.js'
import type { KnownRange } from '../../../../common/range/absorbed.js'
import { descendsFrom, neededChangeLogs } from '../../../kv/lineage.js'
import type { SplitEffect } from '../../../kv/state-machine.js'
import { RangeStateMachine, type StateMachinePorts } from '../../../kv/state-machine.js'
import type { Ready } from '../../../raft/types.js'
import type { Checkpoint, StateCorruption, StateSlice, StateStore, Wal, WalItem } from '../../../storage/types.js'
import { configurationOf, isSoleVoter } from '../../base/configuration.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { SnapshotOfferMessage } from '../../base/ports.js'
import { NO_PROGRESS, snapshotSlices } from '../../base/state/slices.js'
import { lastKnownRangeOf } from '../../replica/last-known-range.js'
import type { Replica } from '../../replica/replica.js'
import { readIndex } from '../index/index-rows.js'
import type { MetaIndex } from '../index/meta-index.js'
import { EMPTY_RAFT_STATE, LOG_START, placeholderBookkeeping, type ReplicaFactory } from './factory.js'
import { LostOutcomes } from './lost-outcomes.js'
import { logLostState, logUnrepairableState } from './lost-state.js'
import { replayedChangeLog, slicesNeededBy } from './needed-slices.js'
import { OrphanedData } from './orphaned-data.js'
import { restoreMachine } from './restore-machines.js'
import type { StateSync } from './state-sync.js'

// Terms used in this file:
// - A replica's state is its applied data in LevelDB, as opposed to its Raft log.
// - A replica's `storages` say under which storage id (a node-local LevelDB key prefix) each part of its span is
//   stored.
// - A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins
//   there.
// - A state sync makes everything applied so far durable in LevelDB, and then checkpoints the replicas (see
//   `StateSync`).
// - A tombstone is the WAL record that a replica was removed.
// - A range's change log lists, for each applied Raft entry, the keys that it wrote and the outcomes of its requests.
// - A gap is an interval of LevelDB keys in which corruption has destroyed records.

export interface ReplicaLifecycleDeps {
  readonly limits: Limits
  readonly replicas: Map<RangeId, Replica>
  readonly factory: ReplicaFactory
  readonly wal: Pick<Wal, 'recovered' | 'tombstones' | 'vacated' | 'node'>
  readonly writer: WalWriter
  readonly state: StateStore
  readonly stateSync: StateSync
  readonly index: MetaIndex
  readonly codec: Omit<StateMachinePorts, 'limits'>
  readonly logger: Logger
  markActive(replica: Replica): void
  /**
   * Called when the state becomes unavailable. It must reject the replica's waiting requests and stop all other users
   * of the state.
   */
  onStateGone(replica: Replica): void
  /** Called when a state was invalidated only because of gaps that can be repaired. */
  onRepairable(replica: Replica): void
  /** A split was applied and has created this replica. */
  onChild(replica: Replica): void
  /** Whether the range is gone, and may have had a replica here whose tombstone was dropped. */
  mayBeForgotten(range: KnownRange): boolean
  /** The storages that are being read for other nodes or repaired, whether or not their replicas still have them. */
  inUse(): Checkpoint['storages']
}

/** Where the records of a snapshot are written. */
export interface SnapshotTarget {
  readonly storages: Checkpoint['storages']
  /**
   * For an incremental snapshot, the replica's `stateEpoch` when it began. That counter changes if the state is
   * replaced or found corrupt, which makes the snapshot useless. Null for a full snapshot.
   */
  readonly stateEpoch: number | null
}

/** A snapshot that was received completely and is durable. */
interface StagedSnapshot {
  readonly replica: Replica
  readonly offer: SnapshotOfferMessage
  readonly machine: RangeStateMachine
  readonly target: SnapshotTarget
  /** For the meta range: the records from which its index is built. */
  readonly indexRows: readonly Row[]
  done(installed: boolean): void
}

const STATELESS = { applied: LOG_START, storages: [], truncated: LOG_START }

interface PendingSwitch {
  readonly checkpoint: Checkpoint
  done(installed: boolean): void
}

/**
 * Creates, replaces and removes the replicas of this node. Replacing or removing a state is an atomic switch in the
 * WAL. It is crash-safe because it always follows this order:
 *
 * 1. A new state's storage id is made durable in the WAL before any key is written under it, so that the id is not
 *   reused after a crash.
 * 2. A state sync makes the new state durable, and checkpoints the ranges that were split from this one. Without a
 *   checkpoint, they could only be recreated from the Raft log that is about to be dropped (test: 'waits until every
 *   range split from this one has a checkpoint').
 * 3. One WAL batch performs the switch. It holds either a checkpoint (storages, applied index and truncation point) or
 *   a tombstone. Until the batch is synced, the old state, log and replica id are all in effect. Afterwards the new
 *   ones are.
 * 4. Only then is the switch acknowledged and unreferenced data deleted (see `OrphanedData`). Even a corrupt state is
 *   kept until this point, because its intact part may be the last copy (test: 'is kept until another one has replaced
 *   it').
 */
export class ReplicaLifecycle {
  readonly #deps: ReplicaLifecycleDeps
  readonly #minReplicaIds: Map<RangeId, ReplicaId>
  readonly #switches = new Map<Replica, PendingSwitch>()
  /** Removed replicas whose tombstone is not durable yet. */
  readonly #removing = new Map<RangeId, Replica>()
  /** The ranges whose voter `createSplitVoter` is writing to the WAL. A split must not create it too. */
  readonly #pendingVoters = new Set<RangeId>()
  readonly #orphanedData: OrphanedData
  readonly #lostOutcomes: LostOutcomes
  /**
   * Corrupt storages that belonged to no replica when the corruption was reported. An incoming snapshot may be staged
   * in one of them, and must not be installed. They are remembered here because corruption is reported only once.
   */
  readonly #corruptStagingStorages = new Set<StorageId>()
  /**
   * Tells whether a full snapshot began before a change log was reported corrupt, in which case the records that it
   * wrote to that log may be lost. Each full snapshot takes a new, higher storage id. So this maps the log to the next
   * free id at the time of the report, and snapshots with lower ids are suspect.
   */
  readonly #corruptChangeLogs = new Map<RangeId, StorageId>()

  #addedCount = 0

  constructor(deps: ReplicaLifecycleDeps) {
    this.#deps = deps
    this.#minReplicaIds = new Map(deps.wal.tombstones)
    this.#orphanedData = new OrphanedData(deps.state, () => [...this.all, { referencedStorages: deps.inUse() }])
    this.#lostOutcomes = new LostOutcomes(deps)
  }

  /**
   * The lowest replica id that this node may create for the range. It is infinite while a removal is in progress,
   * because the pending tombstone will drop everything that the WAL holds for the range, including a new replica's
   * votes (test: 'writes its tombstone before another one is created').
   */
  minReplicaId(range: RangeId): ReplicaId {
    if (this.#removing.has(range)) return Number.POSITIVE_INFINITY as ReplicaId
    return this.#minReplicaIds.get(range) ?? (0 as ReplicaId)
  }

  /** The ranges of which this node has only a tombstone, as far as their spans are known. */
  removedRanges(): KnownRange[] {
    const { wal, replicas } = this.#deps
    const known = [...wal.vacated].map(([range, vacated]) => ({ range, ...vacated }))
    return known.filter(({ range }) => !replicas.has(range) && !this.#removing.has(range))
  }

  /** Call this once the WAL has dropped the range's tombstone. */
  forget(range: RangeId): void {
    // `recovered` never changes, so the old log of such a range must not look as if it awaited a split.
    if (!this.#deps.wal.recovered.has(range)) this.#minReplicaIds.delete(range)
  }

  // ---- creating and removing replicas ----

  /**
   * Creates an uninitialized replica. A tombstone for older ids is made durable first, so that their terms and votes in
   * the WAL are not mistaken for the new replica's.
   */
  create(placedBy: Descriptor, id: ReplicaId): void {
    const { range } = placedBy
    assert(id >= this.minReplicaId(range), 'cannot recreate a removed replica id', range, id)
    this.#minReplicaIds.set(range, id)
    this.#deps.writer.writeTombstone({ range, minReplicaId: id }, () => {
      if (this.#deps.replicas.has(range) || this.minReplicaId(range) !== id) return
      const replica = this.#deps.factory.uninitialized(range, id)
      replica.placedBy = placedBy
      this.add(replica)
      this.#deps.logger.log('info', 'replica placed', { range, replica: id })
      this.#deps.markActive(replica)
    })
  }

  /**
   * Creates the voter that a split would have created, had this node not skipped the split (see `SkippedSplits`). A
   * checkpoint without state is written before the replica can vote, so that a restart restores it together with its
   * votes. Otherwise a restart would find the votes of an unknown replica, and the range would have to replace it as
   * after a disk loss (test: 'still has its vote after a crash before its snapshot arrived').
   */
  createSplitVoter({ range, span, generation }: Descriptor, id: ReplicaId): void {
    const { replicas, factory, writer, logger, markActive } = this.#deps
    assert(
      !replicas.has(range) && this.minReplicaId(range) === 0,
      'cannot create a split voter for a range that already had a replica on this node',
      range,
      id,
    )
    this.#minReplicaIds.set(range, id)
    const checkpoint = {
      ...STATELESS,
      replica: id,
      bookkeeping: placeholderBookkeeping(range, span),
      placedAt: generation,
    }
    this.#pendingVoters.add(range)
    writer.writeCheckpoints([{ range, checkpoint }], () => {
      this.#pendingVoters.delete(range)
      if (replicas.has(range) || this.minReplicaId(range) !== id) return
      const replica = factory.fromCheckpoint(range, EMPTY_RAFT_STATE, checkpoint)
      this.add(replica)
      logger.log('info', 'voter created for a skipped split', { range, replica: id })
      markActive(replica)
    })
  }

  /**
   * Creates the child replica of a split that was just applied. Returns false if this node has it already or must not
   * run it.
   */
  split(parent: Replica, effect: SplitEffect, storages: Checkpoint['storages']): boolean {
    const { descriptor } = effect.bookkeeping
    const { range } = descriptor
    if (this.#deps.replicas.has(range) || this.#pendingVoters.has(range)) return false
    // An absorbed child whose log is still in the WAL must run, because it may have split again before the merge.
    if (!this.#deps.wal.recovered.has(range) && this.#deps.mayBeForgotten(descriptor)) return false
    const child = this.#deps.factory.fromSplit(parent, effect, { storages, minReplicaId: this.minReplicaId(range) })
    if (child === null) return false
    child.retention.inherit(parent.retention)
    const { generation } = parent.descriptor
    this.#deps.logger.log('info', 'split', { range: parent.range, child: range, generation })
    this.add(child)
    // If the split is being replayed after a restart, the WAL may already hold entries of the child, and some may be
    // corrupt.
    this.#deps.onChild(child)
    this.#deps.stateSync.requestForChild()
    // Followers can vote in the child's election only after applying the split, so send them the commit index now.
    parent.raft.announceCommit()
    this.#deps.markActive(parent)
    this.#deps.markActive(child)
    return true
  }

  /**
   * Removes a replica. It stops sending immediately and leaves a tombstone. In a loss-of-quorum recovery, `successors`
   * take over its records: their WAL items are written in the tombstone's batch, and they are opened before any data is
   * deleted.
   */
  remove(replica: Replica, successors?: { readonly items: readonly WalItem[]; open(): void }): void {
    const { range, id } = replica
    if (this.#deps.replicas.get(range) !== replica) return
    this.#deps.logger.log('info', 'replica removed', { range, replica: id })
    const known = lastKnownRangeOf(replica)
    const vacated = known && { span: known.span, generation: known.generation }
    this.#deps.replicas.delete(range)
    replica.remove()
    if (range === META_RANGE && !successors?.items.length) this.#deps.index.replace([])
    this.#deps.onStateGone(replica)
    this.#switches.get(replica)?.done(false)
    this.#switches.delete(replica)
    const minReplicaId = (id + 1) as ReplicaId
    this.#minReplicaIds.set(range, minReplicaId)
    this.#removing.set(range, replica)
    this.#deps.stateSync.start(() => {
      this.#deps.writer.writeTombstone({ range, minReplicaId, ...(vacated && { vacated }) }, () => {
        this.#removing.delete(range)
        successors?.open()
        // This visits all replicas, and merges can remove hundreds at once.
        if (this.#removing.size === 0) this.#orphanedData.deleteUnreferenced()
      })
      if (successors !== undefined) this.#deps.writer.append(successors.items)
    })
  }

  // ---- corruption ----

  /**
   * Invalidates a replica's corrupt state. The replica keeps its id, term, vote and Raft log, and waits for a snapshot,
   * even across restarts. If `isRepairable` is set, the state only has known gaps, and these are fetched instead. A
   * sole voter has no other copy to recover from, so it keeps serving the intact part.
   */
  quarantine(replica: Replica, reason: string, { isRepairable = false } = {}): void {
    if (!replica.hasState || this.#deps.replicas.get(replica.range) !== replica) return
    if (isSoleVoter(replica)) return logUnrepairableState(this.#deps.logger, replica, reason)
    logLostState(this.#deps.logger, replica, { reason, isRepairable })
    replica.invalidateState({ isRepairable })
    this.#deps.onStateGone(replica)
    if (isRepairable) this.#deps.onRepairable(replica)
    // A snapshot may just have been installed, whose checkpoint is yet to be written.
    const pending = this.#switches.get(replica)
    if (pending === undefined) this.#persistInvalidation(replica)
    else {
      const flags = isRepairable ? { isInvalidated: true as const, isRepairable } : { isInvalidated: true as const }
      this.#switches.set(replica, { ...pending, checkpoint: { ...pending.checkpoint, ...flags } })
    }
    this.#deps.markActive(replica)
  }

  /**
   * Records the invalidation in the WAL. At startup, a child range without a checkpoint is recreated from its parent's
   * state, so the WAL must show the parent as intact until the child has one.
   */
  #persistInvalidation(replica: Replica): void {
    const { replicas, stateSync, writer } = this.#deps
    // A snapshot has replaced the state meanwhile.
    if (replica.hasState || replicas.get(replica.range) !== replica) return
    if (this.hasUncheckpointedChild(replica) || !replica.isCheckpointed) {
      return stateSync.start(() => this.#persistInvalidation(replica))
    }
    const checkpoint = replica.invalidatedCheckpoint()
    if (checkpoint !== null) writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {})
  }

  /** Quarantines every replica whose records or change logs are affected by the corruption. */
  onCorruption({ reason, storages, changeLogs, gaps }: StateCorruption): void {
    const isAffected = (replica: Replica) =>
      replica.storages.some(({ storage }) => storages.includes(storage)) ||
      replica.changeLogs.some((range) => changeLogs.includes(range))
    const { state } = this.#deps
    const used = new Set(
      [...this.#deps.replicas.values()].flatMap(({ referencedStorages }) =>
        referencedStorages.map((each) => each.storage),
      ),
    )
    for (const storage of storages) if (!used.has(storage)) this.#corruptStagingStorages.add(storage)
    for (const range of changeLogs) this.#corruptChangeLogs.set(range, this.#deps.writer.nextStorage)
    for (const replica of [...this.#deps.replicas.values()]) {
      if (!isAffected(replica)) continue
      const isRepairable = gaps.length > 0 && !replica.storages.some(({ storage }) => state.gaps.lacksAll(storage))
      this.quarantine(replica, reason, { isRepairable })
      if (replica.changeLogs.some((range) => changeLogs.includes(range))) this.onOutcomesLost(replica)
    }
  }

  /**
   * Handles the loss of change log records from which the session table is rebuilt. Only a sole voter has to carry on
   * without them.
   */
  onOutcomesLost(replica: Replica): void {
    if (replica.hasState && isSoleVoter(replica)) this.#lostOutcomes.add(replica)
  }

  onBecameLeader(replica: Replica): void {
    this.#lostOutcomes.onBecameLeader(replica)
  }

  onApplied(replica: Replica): void {
    this.#lostOutcomes.onApplied(replica)
  }

  // ---- snapshots ----

  /** Allocates a new storage id; `done` is called once the WAL has that durably. */
  allocateStorage(done: (storage: StorageId) => void): void {
    const storage = this.#deps.writer.allocateStorage()
    this.#deps.writer.whenDurable(() => done(storage))
  }

  /**
   * Makes a fully received snapshot the replica's state. Calls `done(false)`, with nothing changed, if it can no longer
   * be installed.
   */
  install(
    replica: Replica,
    offer: SnapshotOfferMessage,
    target: SnapshotTarget,
    done: (installed: boolean) => void,
  ): void {
    const { state, stateSync, codec, limits } = this.#deps
    const machine = new RangeStateMachine(replica.range, offer.bookkeeping, { ...codec, limits })
    stateSync.start(() =>
      restoreMachine(state, machine, (isIntact) => {
        if (!isIntact) return done(false)
        const staged = { replica, offer, machine, target, done }
        if (replica.range !== META_RANGE) return this.#switch({ ...staged, indexRows: [] })
        const { clock, descriptor } = offer.bookkeeping
        const [{ storage }] = target.storages as [Checkpoint['storages'][number]]
        readIndex({ state, limits }, { storage, at: clock, span: descriptor.span }, (indexRows) => {
          if (indexRows === null) done(false)
          else this.#switch({ ...staged, indexRows })
        })
      }),
    )
  }

  #switch(staged: StagedSnapshot): void {
    const { replica, offer, machine, target, done } = staged
    const { storages, stateEpoch } = target
    // A range that was split off meanwhile and has no checkpoint would be lost with the log that created it.
    if (this.hasUncheckpointedChild(replica)) return this.#deps.stateSync.start(() => this.#switch(staged))
    if (this.#deps.replicas.get(replica.range) !== replica || this.overlapping(replica, offer) !== null)
      return done(false)
    if (storages.some(({ storage }) => this.#corruptStagingStorages.delete(storage))) return done(false)
    if (stateEpoch === null && this.#hasCorruptChangeLog(offer, storages)) return done(false)
    if (stateEpoch !== null && stateEpoch !== replica.stateEpoch) return done(false)
    // Check again: more of the replica's own log may have become committed during the transfer.
    if (replica.mustApplyLogBefore(offer)) return done(false)
    const { index, entryTerm: term, timestamp, bookkeeping } = offer
    const configuration = configurationOf(bookkeeping.descriptor.replicas)
    // Cached records of the replica's former state would hide newer ones.
    if (!this.#deps.state.tryActivateIngested(storages)) return this.#deps.stateSync.start(() => this.#switch(staged))
    replica.syncTicks()
    if (!replica.raft.restore({ index, term, timestamp, configuration })) return done(false)
    if (replica.hasState) this.#deps.onStateGone(replica)
    replica.install({ machine, storages, applied: { index, term } })
    // Replace the meta index in the same step, because entries applied from now on update it.
    if (replica.range === META_RANGE) this.#deps.index.replace(staged.indexRows)
    this.add(replica)
    this.#switches.set(replica, { checkpoint: replica.checkpoint(), done })
    this.#deps.markActive(replica)
  }

  /**
   * Whether a change log that the snapshot needs was found corrupt after the transfer began. The session table would
   * then be incomplete.
   */
  #hasCorruptChangeLog({ bookkeeping }: SnapshotOfferMessage, storages: Checkpoint['storages']): boolean {
    const firstSafeStorages = neededChangeLogs(bookkeeping).map((range) => this.#corruptChangeLogs.get(range) ?? 0)
    return storages.some(({ storage }) => firstSafeStorages.some((next) => storage < next))
  }

  /** Whether a range that was split from this one has no checkpoint of its own yet. */
  hasUncheckpointedChild(parent: Replica): boolean {
    for (const replica of this.#deps.replicas.values()) {
      if (!replica.isCheckpointed && descendsFrom(replica.lineage, parent.range)) return true
    }
    return false
  }

  /**
   * Finds another local replica that overlaps the snapshot's span and has a state or is being repaired. Installing the
   * snapshot beside it would put a key into two ranges.
   */
  overlapping(replica: Replica, { bookkeeping }: Pick<SnapshotOfferMessage, 'bookkeeping'>): Replica | null {
    for (const other of this.#deps.replicas.values()) {
      const hasState = other.hasState || other.isBeingRepaired
      if (other !== replica && hasState && other.overlaps(bookkeeping.descriptor.span)) return other
    }
    return null
  }

  /**
   * Writes an installed snapshot's checkpoint. Call it when the `Ready` reports the restore, so that both go into the
   * same WAL batch.
   */
  persistSwitch(replica: Replica, restored: NonNullable<Ready['restored']>): void {
    const pending = this.#switches.get(replica)
    assert(
      pending?.checkpoint.applied.index === restored.index,
      'the Raft core was restored without a matching snapshot switch',
      restored.index,
    )
    this.#switches.delete(replica)
    const { checkpoint, done } = pending
    replica.beginCheckpointWrite(checkpoint)
    this.#deps.writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {
      replica.finishCheckpointWrite(checkpoint)
      // The snapshot supplied change logs only down to its own thresholds. Child ranges may still need older records.
      const { bookkeeping } = checkpoint
      if (replica.hasState) this.clearGaps(replica, snapshotSlices(bookkeeping, [], NO_PROGRESS), bookkeeping.clock)
      this.#orphanedData.deleteUnreferenced()
      done(true)
    })
  }

  /**
   * Tells the state store that these lost slices have been durably rewritten. Gaps that no local replica needs are
   * cleared too. `clock` is the version of the rewritten state, which the replica may since have passed.
   */
  clearGaps(replica: Replica, slices: readonly StateSlice[], clock = replica.clock): void {
    const { state, inUse } = this.#deps
    if (state.gaps.isEmpty) return
    const read = inUse().map((slice) => ({ kind: 'records' as const, ...slice }))
    const byOthers = slicesNeededBy(this.all.filter((each) => each !== replica))
    const replayed = replayedChangeLog(replica.range, clock, byOthers)
    state.gaps.markFilled([...slices, replayed], [...byOthers, ...slicesNeededBy([replica]), ...read])
  }

  // ---- references, for garbage collection ----

  /**
   * Counts new replicas and installed snapshots, the only events that can increase how much of the change logs is
   * needed.
   */
  get addedCount(): number {
    return this.#addedCount
  }

  add(replica: Replica): void {
    this.#deps.replicas.set(replica.range, replica)
    this.#addedCount++
    this.#orphanedData.track(replica.storages)
  }

  /** Call this when the replica has applied a merge, which moves it to a new storage id. */
  onAbsorbed(replica: Replica): void {
    this.#orphanedData.track(replica.storages)
  }

  /**
   * All local replicas, including removed ones that a restart would restore because their tombstone is not durable yet.
   */
  get all(): readonly Replica[] {
    return [...this.#deps.replicas.values(), ...this.#removing.values()]
  }

  /**
   * Whether the WAL has entries of a range whose replica does not exist yet. Replaying the parent's split will create
   * it, unless a snapshot has taken the parent past that entry. So the wait ends once all recovered logs are applied.
   */
  awaitsSplitReplay(range: RangeId): boolean {
    const { wal, replicas } = this.#deps
    const isMissing =
      wal.recovered.get(range)?.checkpoint === null && !replicas.has(range) && this.minReplicaId(range) === 0
    return (
      isMissing &&
      this.all.some((each) => !each.hasState || each.applied < (wal.recovered.get(each.range)?.lastIndex ?? 0))
    )
  }

  /**
   * Call this once all replicas are restored. Any other data in the state store was left by a crash, and is deleted.
   */
  onStartup(): void {
    this.#orphanedData.onStartup(storagesBelow(this.#deps.writer.nextStorage))
  }

  /** Call this regularly. */
  deleteOrphanedData(): void {
    this.#orphanedData.deleteUnreferenced()
  }
}

function storagesBelow(next: StorageId): readonly StorageId[] {
  return Array.from({ length: next - 1 }, (_, index) => (index + 1) as StorageId)
}
