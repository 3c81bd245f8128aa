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
import { FRESH, NOTHING, type ReplicaFactory, unknownRange } from '../factory.js'
import { readIndex } from '../index/index-rows.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { LogWriter } from '../log/log-writer.js'
import { vacatedByRemoval } from '../membership/skipped-splits.js'
import type { SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { NOTHING_HELD, piecesOf } from '../snapshots/plan.js'
import type { SnapshotTarget } from '../snapshots/unfinished.js'
import { Leftovers } from './leftovers.js'
import { LostOutcomes } from './lost-outcomes.js'
import { isSole, logDamagedState, logLostState } from './lost-state.js'
import { neededBy, replayedJournal } from './needed.js'
import { restoreSessions } from './sessions-restore.js'
import type { StateSync } from './state-sync.js'

export interface LifecycleParts {
  readonly limits: Limits
  readonly replicas: Map<RangeId, Replica>
  readonly factory: ReplicaFactory
  readonly log: Pick<Wal, 'recovered' | 'tombstones' | 'node'>
  readonly writer: LogWriter
  readonly state: StateStore
  readonly stateSync: StateSync
  readonly index: MetaIndex
  readonly codec: Omit<MachinePorts, 'limits'>
  readonly logger: Logger
  touch(replica: Replica): void
  /** The state is no longer available: refuse requests that wait at the replica, and stop everything else that uses the state. */
  onStateGone(replica: Replica): void
  /** A state was given up only because records are missing. */
  onMendable(replica: Replica): void
  /** A split was applied and has created this replica. */
  onChild(replica: Replica): void
  /** The storages that are being read for other nodes or repaired, whether or not their replicas still have them. */
  inUse(): Checkpoint['storages']
}

/** A snapshot that was received completely and is durable. */
interface Staged {
  readonly replica: Replica
  readonly offer: SnapshotOfferMessage
  readonly machine: RangeMachine
  readonly target: SnapshotTarget
  /** For the meta range: the records from which its index is built. */
  readonly indexRows: readonly Row[]
  done(installed: boolean): void
}

const STATELESS = { applied: NOTHING, storages: [], truncated: NOTHING }

interface Switch {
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
export class Lifecycle {
  readonly #parts: LifecycleParts
  readonly #lowest: Map<RangeId, ReplicaId>
  readonly #switches = new Map<Replica, Switch>()
  /** Removed replicas whose tombstone is not durable yet. */
  readonly #leaving = new Map<RangeId, Replica>()
  readonly #leftovers: Leftovers
  readonly #lostOutcomes: LostOutcomes
  /**
   * Damaged storages that belonged to no replica when the damage was reported. A snapshot may be arriving under one of
   * them, and damage is reported only once.
   */
  readonly #damagedStaged = new Set<StorageId>()
  /**
   * Damaged journals, and the next free storage id at that time: a snapshot with a lower one may have written its
   * journal before the damage.
   */
  readonly #damagedJournals = new Map<RangeId, StorageId>()

  /**
   * Replicas that have lost their state, which our log does not say yet: that has to wait for a checkpoint of their
   * child ranges.
   */
  readonly #givingUp = new Set<Replica>()
  #arrivals = 0

  constructor(parts: LifecycleParts) {
    this.#parts = parts
    this.#lowest = new Map(parts.log.tombstones)
    this.#leftovers = new Leftovers(parts.state, () => [...this.all, { held: parts.inUse() }])
    this.#lostOutcomes = new LostOutcomes(parts)
  }

  /**
   * Replicas of the range with a lower id can't come back. While a replica is being removed, no other one may be
   * created: the tombstone yet to be written drops everything that the log has on the range, including votes of a new
   * replica (test: 'writes its tombstone before another one is created').
   */
  lowestAllowed(range: RangeId): ReplicaId {
    if (this.#leaving.has(range)) return Number.POSITIVE_INFINITY as ReplicaId
    return this.#lowest.get(range) ?? (0 as ReplicaId)
  }

  // ---- placement ----

  /**
   * Creates an empty replica, after a durable tombstone for older ids: their terms and votes in our log must not be
   * taken for those of the new replica.
   */
  create(range: RangeId, id: ReplicaId): void {
    assert(id >= this.lowestAllowed(range), 'a replica id that is out comes back', range, id)
    this.#lowest.set(range, id)
    this.#parts.writer.tombstone({ range, minReplicaId: id }, () => {
      if (this.#parts.replicas.has(range) || this.lowestAllowed(range) !== id) return
      const replica = this.#parts.factory.empty(range, id)
      this.add(replica)
      this.#parts.logger.log('info', 'replica placed', { range, replica: id })
      this.#parts.touch(replica)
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
    const { replicas, factory, writer, logger, touch } = this.#parts
    assert(
      !replicas.has(range) && this.lowestAllowed(range) === 0,
      'a range that had a replica here is created again',
      range,
      id,
    )
    this.#lowest.set(range, id)
    const checkpoint = { ...STATELESS, replica: id, bookkeeping: unknownRange(range, span) }
    writer.checkpoints([{ range, checkpoint }], () => {
      if (replicas.has(range) || this.lowestAllowed(range) !== id) return
      const replica = factory.recovered(range, FRESH, checkpoint)
      this.add(replica)
      logger.log('info', 'voter created for a skipped split', { range, replica: id })
      touch(replica)
    })
  }

  /** A split was applied: creates the child's replica, unless the range already has or had one here. */
  split(parent: Replica, effect: SplitEffect, storages: Checkpoint['storages']): boolean {
    const { range } = effect.bookkeeping.descriptor
    if (this.#parts.replicas.has(range)) return false
    const child = this.#parts.factory.child(parent, effect, { storages, lowest: this.lowestAllowed(range) })
    if (child === null) return false
    child.retention.inherit(parent.retention)
    const { generation } = parent.descriptor
    this.#parts.logger.log('info', 'split', { range: parent.range, child: range, generation })
    this.add(child)
    // If a start replays the split, our log may already have entries of the child, and some may be damaged.
    this.#parts.onChild(child)
    this.#parts.stateSync.wantForChild()
    // The child can be elected only where the split is applied.
    parent.raft.announceCommit()
    this.#parts.touch(parent)
    this.#parts.touch(child)
    return true
  }

  /**
   * The replica was removed from its range. It sends nothing from now on and leaves a tombstone. `heirs` take over its
   * records: their items are in the tombstone's batch, and they are opened before anything is deleted.
   */
  remove(replica: Replica, heirs?: { readonly items: readonly WalItem[]; open(): void }): void {
    const { range, id } = replica
    if (this.#parts.replicas.get(range) !== replica) return
    this.#parts.logger.log('info', 'replica removed', { range, replica: id })
    const vacated = vacatedByRemoval(replica)
    this.#parts.replicas.delete(range)
    replica.remove()
    if (range === META_RANGE && !heirs?.items.length) this.#parts.index.replace([])
    this.#parts.onStateGone(replica)
    this.#switches.get(replica)?.done(false)
    this.#switches.delete(replica)
    const minReplicaId = (id + 1) as ReplicaId
    this.#lowest.set(range, minReplicaId)
    this.#leaving.set(range, replica)
    this.#parts.stateSync.start(() => {
      this.#parts.writer.tombstone({ range, minReplicaId, ...(vacated && { vacated }) }, () => {
        this.#leaving.delete(range)
        heirs?.open()
        this.#leftovers.look()
      })
      if (heirs !== undefined) this.#parts.writer.append(heirs.items)
    })
  }

  // ---- damage ----

  /**
   * The replica's state is damaged. The replica keeps its id, term, vote and log, and waits for a snapshot, also after
   * a restart. If there is no other replica that could send one, the intact part of the state is still served.
   * `isRepairable`: only records are missing, at places that the state database knows, so they are fetched instead.
   */
  quarantine(replica: Replica, what: string, { isRepairable = false } = {}): void {
    if (!replica.hasState || this.#parts.replicas.get(replica.range) !== replica) return
    if (isSole(replica)) return logDamagedState(this.#parts.logger, replica, what)
    logLostState(this.#parts.logger, replica, { what, isRepairable })
    replica.giveUpState({ isRepairable })
    this.#parts.onStateGone(replica)
    if (isRepairable) this.#parts.onMendable(replica)
    // A snapshot may just have been installed, whose checkpoint is yet to be written.
    const open = this.#switches.get(replica)
    if (open === undefined) this.#noteGivenUp(replica)
    else {
      const mark = isRepairable ? { isInvalidated: true as const, isRepairable } : { isInvalidated: true as const }
      this.#switches.set(replica, { ...open, checkpoint: { ...open.checkpoint, ...mark } })
    }
    this.#parts.touch(replica)
  }

  /**
   * Writes to our log that the state is damaged. A child range without a checkpoint is recreated from its parent's
   * state at a start, so the parent's state must count as intact until the child has one.
   */
  #noteGivenUp(replica: Replica): void {
    const { replicas, stateSync, writer } = this.#parts
    this.#givingUp.delete(replica)
    // A snapshot has replaced the state meanwhile.
    if (replica.hasState || replicas.get(replica.range) !== replica) return
    if (this.hasUncheckpointedChild(replica) || !replica.isCheckpointed) {
      this.#givingUp.add(replica)
      return stateSync.start(() => this.#noteGivenUp(replica))
    }
    const checkpoint = replica.givenUpCheckpoint()
    if (checkpoint !== null) writer.checkpoints([{ range: replica.range, checkpoint }], () => {})
  }

  damaged({ reason, storages, changeLogs, gaps }: StateCorruption): void {
    const isHit = (replica: Replica) =>
      replica.storages.some(({ storage }) => storages.includes(storage)) ||
      replica.journals.some((range) => changeLogs.includes(range))
    const { state } = this.#parts
    const used = new Set([...this.#parts.replicas.values()].flatMap(({ held }) => held.map((each) => each.storage)))
    for (const storage of storages) if (!used.has(storage)) this.#damagedStaged.add(storage)
    for (const journal of changeLogs) this.#damagedJournals.set(journal, this.#parts.writer.nextStorage)
    for (const replica of [...this.#parts.replicas.values()]) {
      if (!isHit(replica)) continue
      const isRepairable = gaps.length > 0 && !replica.storages.some(({ storage }) => state.gaps.lacksAll(storage))
      this.quarantine(replica, reason, { isRepairable })
      if (replica.journals.some((range) => changeLogs.includes(range))) this.lacksOutcomes(replica)
    }
  }

  /** Some of the journal from which the replica's sessions are rebuilt is missing. */
  lacksOutcomes(replica: Replica): void {
    if (replica.hasState && isSole(replica)) this.#lostOutcomes.add(replica)
  }

  /** The replica has become the leader. */
  led(replica: Replica): void {
    this.#lostOutcomes.led(replica)
  }

  // ---- snapshots ----

  /** Allocates a new storage id; `done` is called once our log has that durably. */
  allocateStorage(done: (storage: StorageId) => void): void {
    const storage = this.#parts.writer.allocateStorage()
    this.#parts.writer.after(() => done(storage))
  }

  /** Makes a received snapshot the replica's state. `done(false)`: that was not possible, and nothing changed. */
  install(
    replica: Replica,
    offer: SnapshotOfferMessage,
    target: SnapshotTarget,
    done: (installed: boolean) => void,
  ): void {
    const { state, stateSync, codec, limits } = this.#parts
    const machine = new RangeMachine(replica.range, offer.bookkeeping, { ...codec, limits })
    stateSync.start(() =>
      restoreSessions(state, machine, (whole) => {
        if (!whole) return done(false)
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

  #switch(staged: Staged): void {
    const { replica, offer, machine, target, done } = staged
    const { storages, incarnation } = target
    // A range that was split off meanwhile and has no checkpoint would be lost with the log that created it.
    if (this.hasUncheckpointedChild(replica)) return this.#parts.stateSync.start(() => this.#switch(staged))
    if (this.#parts.replicas.get(replica.range) !== replica || this.overlapping(replica, offer) !== null)
      return done(false)
    if (storages.some(({ storage }) => this.#damagedStaged.delete(storage))) return done(false)
    if (incarnation === null && this.#lacksJournal(offer, storages)) return done(false)
    if (incarnation !== null && incarnation !== replica.incarnation) return done(false)
    // The replica may have learned of such entries while the snapshot was being received.
    if (replica.goesOnBefore(offer)) return done(false)
    const { index, entryTerm: term, timestamp, bookkeeping } = offer
    const configuration = configurationOf(bookkeeping.descriptor.replicas)
    // Cached records of the replica's former state would hide newer ones.
    if (!this.#parts.state.tryActivateIngested(storages)) return this.#parts.stateSync.start(() => this.#switch(staged))
    replica.takeTicks()
    if (!replica.raft.restore({ index, term, timestamp, configuration })) return done(false)
    if (replica.hasState) this.#parts.onStateGone(replica)
    replica.install({ machine, storages, applied: { index, term } })
    // In the same step as the installation, as entries applied from now on build on it.
    if (replica.range === META_RANGE) this.#parts.index.replace(staged.indexRows)
    this.add(replica)
    this.#switches.set(replica, { checkpoint: replica.checkpoint(), done })
    this.#parts.touch(replica)
  }

  /**
   * Whether part of the journal was damaged after the snapshot had started to write to these storages: its sessions
   * would be incomplete.
   */
  #lacksJournal({ bookkeeping }: SnapshotOfferMessage, storages: Checkpoint['storages']): boolean {
    const nextThen = journalsOf(bookkeeping).map((range) => this.#damagedJournals.get(range) ?? 0)
    return storages.some(({ storage }) => nextThen.some((next) => storage < next))
  }

  /** Whether a range that was split from this one has no checkpoint of its own yet. */
  hasUncheckpointedChild(parent: Replica): boolean {
    for (const replica of this.#parts.replicas.values()) {
      if (!replica.isCheckpointed && comesFrom(replica.lineage, parent.range)) return true
    }
    return false
  }

  /**
   * Another replica whose span overlaps the snapshot's, with a state or soon to have it again. With both, a key would
   * belong to two ranges.
   */
  overlapping(replica: Replica, { bookkeeping }: Pick<SnapshotOfferMessage, 'bookkeeping'>): Replica | null {
    for (const other of this.#parts.replicas.values()) {
      const hasState = other.hasState || other.isBeingRepaired
      if (other !== replica && hasState && other.overlaps(bookkeeping.descriptor.span)) return other
    }
    return null
  }

  /** The core's Ready contains the move to the snapshot: the checkpoint must be in the same log batch. */
  switched(replica: Replica, restored: NonNullable<Ready['restored']>): void {
    const open = this.#switches.get(replica)
    assert(open?.checkpoint.applied.index === restored.index, 'the core was moved by somebody else', restored.index)
    this.#switches.delete(replica)
    const { checkpoint, done } = open
    replica.checkpointLeaves(checkpoint)
    this.#parts.writer.checkpoints([{ range: replica.range, checkpoint }], () => {
      replica.checkpointWritten(checkpoint)
      // It brought the journals down to its own floors; ranges split from this one may need more.
      const { bookkeeping } = checkpoint
      if (replica.hasState) this.filled(replica, piecesOf(bookkeeping, [], NOTHING_HELD), bookkeeping.clock)
      this.#leftovers.look()
      done(true)
    })
  }

  /**
   * These parts of the replica's state were lost and written again, and that is durable. What no replica here needs does
   * not count as missing any more either. `clock`: of that state; the replica may have applied more since.
   */
  filled(replica: Replica, pieces: readonly StateSlice[], clock = replica.clock): void {
    const { state, inUse } = this.#parts
    if (state.gaps.isEmpty) return
    const read = inUse().map((piece) => ({ kind: 'records' as const, ...piece }))
    const byOthers = neededBy(this.all.filter((each) => each !== replica))
    const replayed = replayedJournal(replica.range, clock, byOthers)
    state.gaps.markFilled([...pieces, replayed], [...byOthers, ...neededBy([replica]), ...read])
  }

  // ---- what is needed ----

  /** Counts new replicas and installed snapshots: nothing else makes replicas need more of the journals than before. */
  get arrivals(): number {
    return this.#arrivals
  }

  add(replica: Replica): void {
    this.#parts.replicas.set(replica.range, replica)
    this.#arrivals++
  }

  /** The replicas here, and those that a start would still find, as their tombstone is not durable yet. */
  get all(): readonly Replica[] {
    return [...this.#parts.replicas.values(), ...this.#leaving.values()]
  }

  /** Our log has entries of the range, but there is no replica yet: replaying its parent's log up to the split will create it. */
  isUnborn(range: RangeId): boolean {
    const known = this.#parts.log.recovered.get(range)
    return known?.checkpoint === null && !this.#parts.replicas.has(range) && this.lowestAllowed(range) === 0
  }

  /** All replicas were restored. Whatever else is in the state store was left by a crash. */
  opened(): void {
    this.#leftovers.opened(storagesBelow(this.#parts.writer.nextStorage))
  }

  /** Call this regularly. */
  look(): void {
    this.#leftovers.look()
  }
}

function storagesBelow(next: StorageId): readonly StorageId[] {
  return Array.from({ length: next - 1 }, (_, at) => (at + 1) as StorageId)
}
