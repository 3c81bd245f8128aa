import { assert } from '../../../common/base/assert.js'
import type { Descriptor } from '../../../common/base/descriptor.js'
import type { RangeId, ReplicaId, StorageId } from '../../../common/base/ids.js'
import { META_RANGE } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import { comesFrom, journalsOf } from '../../kv/lineage.js'
import { type MachinePorts, RangeMachine } from '../../kv/machine.js'
import type { SplitEffect } from '../../kv/types.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { Ready } from '../../raft/types.js'
import type { Checkpoint, WalItem, Wal, StateCorruption, StateSlice, StateStore } from '../../storage/types.js'
import { configurationOf } from '../configuration.js'
import { EMPTY_RAFT_STATE, LOG_START, type ReplicaFactory, placeholderBookkeeping } from '../factory.js'
import { readIndex } from '../index/index-rows.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { WalWriter } from '../log/wal-writer.js'
import { vacatedByRemoval } from '../membership/skipped-splits.js'
import type { SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { NO_PROGRESS, snapshotPieces } from '../snapshots/plan.js'
import type { SnapshotTarget } from '../snapshots/partial-snapshots.js'
import { OrphanedData } from './orphaned-data.js'
import { LostOutcomes } from './lost-outcomes.js'
import { isSoleVoter, logUnrepairableState, logLostState } from './lost-state.js'
import { piecesNeededBy, replayedChangeLog } from './needed-pieces.js'
import { restoreSessions } from './sessions-restore.js'
import type { StateSync } from './state-sync.js'

export interface ReplicaLifecycleDeps {
  readonly limits: Limits
  readonly replicas: Map<RangeId, Replica>
  readonly factory: ReplicaFactory
  readonly wal: Pick<Wal, 'recovered' | 'tombstones' | 'node'>
  readonly writer: WalWriter
  readonly state: StateStore
  readonly stateSync: StateSync
  readonly index: MetaIndex
  readonly codec: Omit<MachinePorts, 'limits'>
  readonly logger: Logger
  markActive(replica: Replica): void
  /** The state is no longer available: refuse requests that wait at the replica, and stop everything else that uses the state. */
  onStateGone(replica: Replica): void
  /** A state was given up only because records are missing. */
  onRepairable(replica: Replica): void
  /** A split was applied and has created this replica. */
  onChild(replica: Replica): void
  /** The storages that are being read for other nodes or repaired, whether or not their replicas still have them. */
  inUse(): Checkpoint['storages']
}

/** A snapshot that was received completely and is durable. */
interface StagedSnapshot {
  readonly replica: Replica
  readonly offer: SnapshotOfferMessage
  readonly machine: RangeMachine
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
 * Creates, replaces and removes replicas on this node. Replacing or removing a state is a switch recorded in our log,
 * always in this order:
 *
 * 1. The storage id of a new state is durable in our log before the first key is written under it, so that it is not
 *    reused after a crash.
 * 2. A state sync makes everything durable that the switch needs: the new state, and the checkpoints of ranges that
 *    were split from this one. Without a checkpoint those would be recreated by replaying the log that is about to be
 *    dropped (test: 'a split's child outlives the log of its parent').
 * 3. The switch is one log batch, with the list of storages, the applied index and the log's start, or with a
 *    tombstone. Until the batch is synced, the old state, log and replica id are all in effect; afterwards, the new
 *    ones. There is nothing in between.
 * 4. Only then is it acknowledged, and data that is no longer referenced is deleted (see Leftovers). A damaged state is
 *    kept until then too: its intact part may be the last copy (test: 'is kept until another one has replaced it').
 */
export class ReplicaLifecycle {
  readonly #deps: ReplicaLifecycleDeps
  readonly #minReplicaIds: Map<RangeId, ReplicaId>
  readonly #switches = new Map<Replica, PendingSwitch>()
  /** Removed replicas whose tombstone is not durable yet. */
  readonly #removing = new Map<RangeId, Replica>()
  readonly #orphanedData: OrphanedData
  readonly #lostOutcomes: LostOutcomes
  /**
   * Damaged storages that belonged to no replica when the damage was reported. A snapshot may be arriving under one of
   * them, and damage is reported only once.
   */
  readonly #corruptStagingStorages = new Set<StorageId>()
  /**
   * Damaged journals, and the next free storage id at that time: a snapshot with a lower one may have written its
   * journal before the damage.
   */
  readonly #corruptChangeLogs = new Map<RangeId, StorageId>()

  /**
   * Replicas that have lost their state, which our log does not say yet: that has to wait for a checkpoint of their
   * child ranges.
   */
  readonly #invalidating = new Set<Replica>()
  #addedCount = 0

  constructor(deps: ReplicaLifecycleDeps) {
    this.#deps = deps
    this.#minReplicaIds = new Map(deps.wal.tombstones)
    this.#orphanedData = new OrphanedData(deps.state, () => [...this.all, { referencedStorages: deps.inUse() }])
    this.#lostOutcomes = new LostOutcomes(deps)
  }

  /**
   * Replicas of the range with a lower id can't come back. While a replica is being removed, no other one may be
   * created: the tombstone yet to be written drops everything that the log has on the range, including votes of a new
   * replica (test: 'writes its tombstone before another one is created').
   */
  minReplicaId(range: RangeId): ReplicaId {
    if (this.#removing.has(range)) return Number.POSITIVE_INFINITY as ReplicaId
    return this.#minReplicaIds.get(range) ?? (0 as ReplicaId)
  }

  // ---- placement ----

  /**
   * Creates an empty replica, after a durable tombstone for older ids: their terms and votes in our log must not be
   * taken for those of the new replica.
   */
  create(range: RangeId, id: ReplicaId): void {
    assert(id >= this.minReplicaId(range), 'a replica id that is out comes back', range, id)
    this.#minReplicaIds.set(range, id)
    this.#deps.writer.writeTombstone({ range, minReplicaId: id }, () => {
      if (this.#deps.replicas.has(range) || this.minReplicaId(range) !== id) return
      const replica = this.#deps.factory.uninitialized(range, id)
      this.add(replica)
      this.#deps.logger.log('info', 'replica placed', { range, replica: id })
      this.#deps.markActive(replica)
    })
  }

  /**
   * Creates the voter that a split would have created here, if a snapshot had not skipped the split (see
   * SkippedSplits). It has no state, but a checkpoint that says so. Through this, our log knows the range before the
   * first vote, and the next start restores the replica with its votes. Otherwise a start would find votes of an
   * unknown replica, and the id would have to be replaced as after the loss of a disk (test: 'still has its vote after
   * a crash before its snapshot arrived').
   */
  createSplitVoter({ range, span }: Descriptor, id: ReplicaId): void {
    const { replicas, factory, writer, logger, markActive } = this.#deps
    assert(
      !replicas.has(range) && this.minReplicaId(range) === 0,
      'a range that had a replica here is created again',
      range,
      id,
    )
    this.#minReplicaIds.set(range, id)
    const checkpoint = { ...STATELESS, replica: id, bookkeeping: placeholderBookkeeping(range, span) }
    writer.writeCheckpoints([{ range, checkpoint }], () => {
      if (replicas.has(range) || this.minReplicaId(range) !== id) return
      const replica = factory.fromCheckpoint(range, EMPTY_RAFT_STATE, checkpoint)
      this.add(replica)
      logger.log('info', 'voter created for a skipped split', { range, replica: id })
      markActive(replica)
    })
  }

  /** A split was applied: creates the child's replica, unless the range already has or had one here. */
  split(parent: Replica, effect: SplitEffect, storages: Checkpoint['storages']): boolean {
    const { range } = effect.bookkeeping.descriptor
    if (this.#deps.replicas.has(range)) return false
    const child = this.#deps.factory.fromSplit(parent, effect, { storages, minReplicaId: this.minReplicaId(range) })
    if (child === null) return false
    child.retention.inherit(parent.retention)
    const { generation } = parent.descriptor
    this.#deps.logger.log('info', 'split', { range: parent.range, child: range, generation })
    this.add(child)
    // If a start replays the split, our log may already have entries of the child, and some may be damaged.
    this.#deps.onChild(child)
    this.#deps.stateSync.requestForChild()
    // The child can be elected only where the split is applied.
    parent.raft.announceCommit()
    this.#deps.markActive(parent)
    this.#deps.markActive(child)
    return true
  }

  /**
   * The replica was removed from its range. It sends nothing from now on and leaves a tombstone. `heirs` take over its
   * records: their items are in the tombstone's batch, and they are opened before anything is deleted.
   */
  remove(replica: Replica, successors?: { readonly items: readonly WalItem[]; open(): void }): void {
    const { range, id } = replica
    if (this.#deps.replicas.get(range) !== replica) return
    this.#deps.logger.log('info', 'replica removed', { range, replica: id })
    const vacated = vacatedByRemoval(replica)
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
        this.#orphanedData.deleteUnreferenced()
      })
      if (successors !== undefined) this.#deps.writer.append(successors.items)
    })
  }

  // ---- damage ----

  /**
   * The replica's state is damaged. The replica keeps its id, term, vote and log, and waits for a snapshot, also after
   * a restart. If there is no other replica that could send one, the intact part of the state is still served.
   * `isRepairable`: only records are missing, at places that the state database knows, so they are fetched instead.
   */
  quarantine(replica: Replica, reason: string, { isRepairable = false } = {}): void {
    if (!replica.hasState || this.#deps.replicas.get(replica.range) !== replica) return
    if (isSoleVoter(replica)) return logUnrepairableState(this.#deps.logger, replica, reason)
    logLostState(this.#deps.logger, replica, { what: reason, isRepairable })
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
   * Writes to our log that the state is damaged. A child range without a checkpoint is recreated from its parent's
   * state at a start, so the parent's state must count as intact until the child has one.
   */
  #persistInvalidation(replica: Replica): void {
    const { replicas, stateSync, writer } = this.#deps
    this.#invalidating.delete(replica)
    // A snapshot has replaced the state meanwhile.
    if (replica.hasState || replicas.get(replica.range) !== replica) return
    if (this.hasUncheckpointedChild(replica) || !replica.isCheckpointed) {
      this.#invalidating.add(replica)
      return stateSync.start(() => this.#persistInvalidation(replica))
    }
    const checkpoint = replica.invalidatedCheckpoint()
    if (checkpoint !== null) writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {})
  }

  onCorruption({ reason, storages, changeLogs, gaps }: StateCorruption): void {
    const isAffected = (replica: Replica) =>
      replica.storages.some(({ storage }) => storages.includes(storage)) ||
      replica.changeLogs.some((range) => changeLogs.includes(range))
    const { state } = this.#deps
    const used = new Set([...this.#deps.replicas.values()].flatMap(({ referencedStorages }) => referencedStorages.map((each) => each.storage)))
    for (const storage of storages) if (!used.has(storage)) this.#corruptStagingStorages.add(storage)
    for (const journal of changeLogs) this.#corruptChangeLogs.set(journal, this.#deps.writer.nextStorage)
    for (const replica of [...this.#deps.replicas.values()]) {
      if (!isAffected(replica)) continue
      const isRepairable = gaps.length > 0 && !replica.storages.some(({ storage }) => state.gaps.lacksAll(storage))
      this.quarantine(replica, reason, { isRepairable })
      if (replica.changeLogs.some((range) => changeLogs.includes(range))) this.onOutcomesLost(replica)
    }
  }

  /** Some of the journal from which the replica's sessions are rebuilt is missing. */
  onOutcomesLost(replica: Replica): void {
    if (replica.hasState && isSoleVoter(replica)) this.#lostOutcomes.add(replica)
  }

  /** The replica has become the leader. */
  onBecameLeader(replica: Replica): void {
    this.#lostOutcomes.onBecameLeader(replica)
  }

  // ---- snapshots ----

  /** Allocates a new storage id; `done` is called once our log has that durably. */
  allocateStorage(done: (storage: StorageId) => void): void {
    const storage = this.#deps.writer.allocateStorage()
    this.#deps.writer.whenDurable(() => done(storage))
  }

  /** Makes a received snapshot the replica's state. `done(false)`: that was not possible, and nothing changed. */
  install(
    replica: Replica,
    offer: SnapshotOfferMessage,
    target: SnapshotTarget,
    done: (installed: boolean) => void,
  ): void {
    const { state, stateSync, codec, limits } = this.#deps
    const machine = new RangeMachine(replica.range, offer.bookkeeping, { ...codec, limits })
    stateSync.start(() =>
      restoreSessions(state, machine, (isIntact) => {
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
    // The replica may have learned of such entries while the snapshot was being received.
    if (replica.mustApplyLogBefore(offer)) return done(false)
    const { index, entryTerm: term, timestamp, bookkeeping } = offer
    const configuration = configurationOf(bookkeeping.descriptor.replicas)
    // Cached records of the replica's former state would hide newer ones.
    if (!this.#deps.state.tryActivateIngested(storages)) return this.#deps.stateSync.start(() => this.#switch(staged))
    replica.syncTicks()
    if (!replica.raft.restore({ index, term, timestamp, configuration })) return done(false)
    if (replica.hasState) this.#deps.onStateGone(replica)
    replica.install({ machine, storages, applied: { index, term } })
    // In the same step as the installation, as entries applied from now on build on it.
    if (replica.range === META_RANGE) this.#deps.index.replace(staged.indexRows)
    this.add(replica)
    this.#switches.set(replica, { checkpoint: replica.checkpoint(), done })
    this.#deps.markActive(replica)
  }

  /**
   * Whether part of the journal was damaged after the snapshot had started to write to these storages: its sessions
   * would be incomplete.
   */
  #hasCorruptChangeLog({ bookkeeping }: SnapshotOfferMessage, storages: Checkpoint['storages']): boolean {
    const firstSafeStorages = journalsOf(bookkeeping).map((range) => this.#corruptChangeLogs.get(range) ?? 0)
    return storages.some(({ storage }) => firstSafeStorages.some((next) => storage < next))
  }

  /** Whether a range that was split from this one has no checkpoint of its own yet. */
  hasUncheckpointedChild(parent: Replica): boolean {
    for (const replica of this.#deps.replicas.values()) {
      if (!replica.isCheckpointed && comesFrom(replica.lineage, parent.range)) return true
    }
    return false
  }

  /**
   * Another replica whose span overlaps the snapshot's, with a state or soon to have it again. With both, a key would
   * belong to two ranges.
   */
  overlapping(replica: Replica, { bookkeeping }: Pick<SnapshotOfferMessage, 'bookkeeping'>): Replica | null {
    for (const other of this.#deps.replicas.values()) {
      const hasState = other.hasState || other.isBeingRepaired
      if (other !== replica && hasState && other.overlaps(bookkeeping.descriptor.span)) return other
    }
    return null
  }

  /** The core's Ready contains the move to the snapshot: the checkpoint must be in the same log batch. */
  persistSwitch(replica: Replica, restored: NonNullable<Ready['restored']>): void {
    const pending = this.#switches.get(replica)
    assert(pending?.checkpoint.applied.index === restored.index, 'the core was moved by somebody else', restored.index)
    this.#switches.delete(replica)
    const { checkpoint, done } = pending
    replica.beginCheckpointWrite(checkpoint)
    this.#deps.writer.writeCheckpoints([{ range: replica.range, checkpoint }], () => {
      replica.finishCheckpointWrite(checkpoint)
      // It brought the journals down to its own floors; ranges split from this one may need more.
      const { bookkeeping } = checkpoint
      if (replica.hasState) this.clearGaps(replica, snapshotPieces(bookkeeping, [], NO_PROGRESS), bookkeeping.clock)
      this.#orphanedData.deleteUnreferenced()
      done(true)
    })
  }

  /**
   * These parts of the replica's state were lost and written again, and that is durable. What no replica here needs does
   * not count as missing any more either. `clock`: of that state; the replica may have applied more since.
   */
  clearGaps(replica: Replica, pieces: readonly StateSlice[], clock = replica.clock): void {
    const { state, inUse } = this.#deps
    if (state.gaps.isEmpty) return
    const read = inUse().map((piece) => ({ kind: 'records' as const, ...piece }))
    const byOthers = piecesNeededBy(this.all.filter((each) => each !== replica))
    const replayed = replayedChangeLog(replica.range, clock, byOthers)
    state.gaps.markFilled([...pieces, replayed], [...byOthers, ...piecesNeededBy([replica]), ...read])
  }

  // ---- what is needed ----

  /** Counts new replicas and installed snapshots: nothing else makes replicas need more of the journals than before. */
  get addedCount(): number {
    return this.#addedCount
  }

  add(replica: Replica): void {
    this.#deps.replicas.set(replica.range, replica)
    this.#addedCount++
  }

  /** The replicas here, and those that a start would still find, as their tombstone is not durable yet. */
  get all(): readonly Replica[] {
    return [...this.#deps.replicas.values(), ...this.#removing.values()]
  }

  /** Our log has entries of the range, but there is no replica yet: replaying its parent's log up to the split will create it. */
  awaitsSplitReplay(range: RangeId): boolean {
    const known = this.#deps.wal.recovered.get(range)
    return known?.checkpoint === null && !this.#deps.replicas.has(range) && this.minReplicaId(range) === 0
  }

  /** All replicas were restored. Whatever else is in the state store was left by a crash. */
  onStartup(): void {
    this.#orphanedData.onStartup(storagesBelow(this.#deps.writer.nextStorage))
  }

  /** Call this regularly. */
  deleteOrphanedData(): void {
    this.#orphanedData.deleteUnreferenced()
  }
}

function storagesBelow(next: StorageId): readonly StorageId[] {
  return Array.from({ length: next - 1 }, (_, at) => (at + 1) as StorageId)
}
