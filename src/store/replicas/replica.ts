import type { Descriptor, ReplicaDescriptor } from '../../common/base/descriptor.js'
import type { Key, LogIndex, NodeId, RangeId, ReplicaId, StorageId, Term, Version } from '../../common/base/ids.js'
import { journalsOf } from '../kv/lineage.js'
import type { RangeMachine } from '../kv/machine.js'
import type { Bookkeeping, Command, Lineage } from '../kv/types.js'
import type { ReplicaStatus } from '../../common/protocol/status.js'
import type { Raft } from '../raft/raft.js'
import type { Entry, Message, Ready } from '../raft/types.js'
import type { Written } from '../raft/writes.js'
import { overlaps } from '../../common/range/span.js'
import type { Checkpoint, VacatedSpan } from '../storage/types.js'
import type { Schedulable } from './timer-wheel.js'
import type { AddressBook } from './index/address-book.js'
import { Load } from './load/load.js'
import type { WalClient } from './log/wal-writer.js'
import { vacatedBy } from './membership/skipped-splits.js'
import type { SnapshotOfferMessage } from './ports.js'
import { Lease, leaseMsOf } from './reads/lease.js'
import { ReadIndexQueue } from './reads/read-index-queue.js'
import type { ReplicaHost, ReplicaInit, StagedState } from './replica-types.js'
import { AppliedState } from './state/applied-state.js'
import { Checkpoints } from './state/checkpoints.js'
import { Retention } from './maintenance/retention.js'
import { Proposals, settleAll } from './writes/proposals.js'
import { Proposer } from './writes/proposer.js'

type SnapshotPosition = Pick<SnapshotOfferMessage, 'index' | 'entryTerm' | 'bookkeeping'>

/** One node's replica of a range: its Raft core, its state machine, and the requests that wait for them. */
export class Replica implements WalClient, Schedulable {
  readonly range: RangeId
  readonly id: ReplicaId
  readonly raft: Raft
  readonly addressBook: AddressBook
  readonly proposals: Proposals
  readonly reads: ReadIndexQueue
  readonly load: Load
  readonly retention: Retention
  readonly #state: AppliedState
  readonly #proposer: Proposer
  readonly #lease: Lease
  scheduledTick = 0
  /** Belongs to `Tally`. */
  counterFlags = 0
  readonly #host: ReplicaHost
  readonly #checkpoints: Checkpoints
  #isDraining = false
  #isFull = false
  #isRemoved = false
  #isBeingRepaired: boolean
  /**
   * Index of the first damaged log entry that is not applied yet. It must be fetched from another replica before
   * anything after it can be applied.
   */
  #firstCorruptIndex: LogIndex | null = null
  /** The tick up to which the core's clock was advanced. */
  #syncedTick: number

  constructor(host: ReplicaHost, deps: ReplicaInit) {
    this.#host = host
    this.#lease = new Lease(host, leaseMsOf(host.limits))
    this.proposals = new Proposals(host.limits)
    this.reads = new ReadIndexQueue(host.limits)
    this.load = new Load(host)
    this.retention = new Retention(host.limits, () => host.monotonicMs(), deps.bookkeeping.clock)
    this.range = deps.range
    this.id = deps.id
    this.raft = deps.raft
    this.addressBook = deps.addressBook
    this.#state = new AppliedState(host, deps, () => host.markActive(this))
    this.#proposer = new Proposer({ host, raft: this.raft, state: this.#state, proposals: this.proposals })
    this.#checkpoints = new Checkpoints(deps)
    this.#isBeingRepaired = deps.isRepairable
    this.#syncedTick = host.tick()
    this.#updateFitness()
  }

  get machine(): RangeMachine {
    return this.#state.machine
  }

  /** False: it is new, or its state was lost. It may still vote, but applies nothing and waits for a snapshot. */
  get hasState(): boolean {
    return this.storages.length > 0
  }

  get storages(): Checkpoint['storages'] {
    return this.#state.storages
  }

  /** The replica has no state, as that lacks records, but nothing else is wrong with it. */
  get isRepairable(): boolean {
    return !this.hasState && this.#state.isRepairable
  }

  /** The storages from which other replicas may get records. The state may lack some, if the database knows of that. */
  get readableStorages(): Checkpoint['storages'] {
    return this.isRepairable ? this.#state.invalidatedStorages : this.storages
  }

  /**
   * All storages that the replica may still need: of its state, of a damaged one not yet replaced, and of the
   * checkpoints in our log.
   */
  get referencedStorages(): readonly Checkpoint['storages'][number][] {
    return [...this.#state.storages, ...this.#state.invalidatedStorages, ...this.#checkpoints.storages]
  }

  get stateEpoch(): number {
    return this.#state.stateEpoch
  }

  /** Bookkeeping as of the last durable checkpoint; null if there is none yet. */
  get durable(): Bookkeeping | null {
    return this.#checkpoints.durable
  }

  get lineage(): Lineage | null {
    return this.machine.bookkeeping.lineage
  }

  /** The ranges whose journals are needed to rebuild its sessions, its own first. */
  get changeLogs(): readonly RangeId[] {
    return journalsOf(this.machine.bookkeeping)
  }

  /** Keys that it once had and that may have been split off without this node applying the split; null if there are none. */
  get vacated(): VacatedSpan | null {
    return this.#checkpoints.vacated
  }

  overlaps(span: Descriptor['span']): boolean {
    return overlaps(this.descriptor.span, span)
  }

  /** Term of an entry in its log; null if the log does not have the entry, or no longer. */
  termAt(index: LogIndex): Term | null {
    return index < this.truncated || index > this.raft.lastIndex ? null : this.raft.termAt(index)
  }

  get truncated(): LogIndex {
    return this.#checkpoints.truncated.index
  }

  get descriptor(): Descriptor {
    return this.machine.bookkeeping.descriptor
  }

  get clock(): Version {
    return this.machine.bookkeeping.clock
  }

  get applied(): LogIndex {
    return this.#state.applied.index
  }

  get appliedTerm(): Term {
    return this.#state.applied.term
  }

  /** Whether it serves writes and reads as the leader. Without a state it may only lead until another replica can. */
  get isLeader(): boolean {
    return this.raft.role === 'leader' && this.hasState
  }

  /** The node of the leader, as far as this replica knows. */
  get leaderNode(): NodeId | null {
    return this.raft.leader === null ? null : this.nodeOf(this.raft.leader)
  }

  nodeOf(replica: ReplicaId): NodeId | null {
    return this.addressBook.nodeOf(replica)
  }

  storageOf(key: Key): StorageId {
    return this.#state.storageOf(key)
  }

  // ---- time ----

  /** A removed replica gets no more turns, so its time stands still, though it may be in the timer wheel. */
  get dueAt(): number {
    return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + this.raft.ticksUntilDue
  }

  /**
   * Advances the core's clock to the current tick. This is done only when the replica has something else to do. Call it
   * before passing anything to the core: otherwise a timeout that starts now would be shortened by earlier ticks.
   */
  syncTicks(): void {
    const ticks = this.#host.tick() - this.#syncedTick
    if (ticks === 0 || this.#isRemoved) return
    this.#syncedTick += ticks
    this.raft.tick(ticks)
  }

  // ---- proposing ----

  /** Proposes waiting commands, in one entry per call. */
  propose(): void {
    this.#proposer.propose()
  }

  /** Whether a membership change may be proposed: the last one is applied, and the core would accept one. */
  get mayChangeReplicas(): boolean {
    return this.#proposer.mayChangeReplicas
  }

  /** Proposes a membership change in an entry of its own. False: not possible now. */
  proposeReplicas(change: { replicas: readonly ReplicaDescriptor[]; nextReplica: ReplicaId }): boolean {
    return this.#proposer.proposeReplicas(change)
  }

  /** Timestamp for an entry that the core itself writes, such as the no-op of a new term. */
  timestampAbove(above: Version): Version {
    return this.#proposer.timestampAbove(above)
  }

  /** Makes the log's timestamps reach `version`, with an empty entry unless one is in flight: the replicas' clocks follow. */
  advanceTo(version: Version): void {
    this.#proposer.advanceTo(version)
  }

  // ---- effects of the core ----

  /** Call this before the frames of the turn are sent: the lease counts from when a round is sent. */
  observeLease(): void {
    const { raft } = this
    if (!this.isLeader) return this.#lease.observe(null)
    const { last: lastRound, confirmed: confirmedRound } = raft.readRounds
    this.#lease.observe({ term: raft.term, lastRound, confirmedRound, mayLease: raft.mayLease })
  }

  /** The index that a read under the leader's lease must see; null if there is no valid lease now. */
  leaseIndex(): LogIndex | null {
    return this.raft.isReadyToServe() && this.#lease.isHeld() ? this.raft.commit : null
  }

  /** Handles the core's effects: what must be written is in `ready`, what must be sent goes to the host. */
  handleReady(ready: Ready): void {
    for (const message of ready.sendNow) this.#host.send(this, message)
    for (const { context, index } of ready.reads) this.reads.confirm(context, index)
    if (ready.leadership !== null) this.#host.onLeadership(this)
    this.#checkpoints.onAppended(ready.entries)
    if (ready.snapshots.length > 0) this.#host.onSnapshotsNeeded(this, ready.snapshots)
  }

  waitsFor({ sendAfterPersist, restored, entries, mustSync }: Ready): boolean {
    if (sendAfterPersist.length > 0 || restored !== null) return true
    const last = entries.at(-1)
    // Without entries it is a vote or a term, or only a commit index, for which nobody waits.
    return last === undefined ? mustSync : this.raft.commitsWhenPersisted(last.index)
  }

  /** Called when a write is durable. Ignored once the replica is removed. */
  persisted(written: Written): void {
    if (this.#isRemoved) return
    this.syncTicks()
    const { role, commit } = this.raft
    this.raft.persisted(written)
    // Nothing else follows from a durable write but votes and acknowledgements, which `release` sends.
    if (written.restored !== null || this.raft.commit > commit || this.raft.role !== role) this.#host.markActive(this)
  }

  release(messages: readonly Message[]): void {
    if (this.#isRemoved) return
    for (const message of messages) if (this.raft.stillValid(message)) this.#host.send(this, message)
  }

  // ---- applying ----

  get hasUnapplied(): boolean {
    return this.raft.commit > this.applied
  }

  /** Committed entries must wait until LevelDB has taken over earlier ones. Check again at the next tick. */
  get isApplyBlocked(): boolean {
    return this.hasUnapplied && this.#host.limits.exceeds('writeBufferBytesMax', this.#host.state.writeBufferBytes)
  }

  /**
   * Applies committed entries in log order. Stops at the first one that needs records from disk, and continues when
   * they are read. Limited per turn, and by what LevelDB has not taken over yet.
   */
  applyCommitted(): void {
    if (this.#state.isFetching || !this.hasUnapplied || !this.hasState || this.isApplyBlocked) return
    const from = (this.applied + 1) as LogIndex
    if (from === this.#firstCorruptIndex) return
    for (const entry of this.raft.committedEntries({ from, bytesMax: this.#host.limits.applyBytesPerIteration })) {
      if (!this.#applyEntry(entry) || this.isApplyBlocked) return
    }
    if (!this.hasUnapplied) return
    this.#host.limits.hit('applyBytesPerIteration')
    this.#host.markActive(this)
  }

  #applyEntry(entry: Entry): boolean {
    const applied = this.#state.apply(entry, this.#commandsOf(entry))
    if (applied === null) return false
    const proposed = this.proposals.takeApplied(entry)
    this.#host.onApplied(this, applied)
    if (applied.split !== null) this.#host.onSplit(this, applied.split, this.#state.split(applied.split))
    if (proposed !== null) settleAll(proposed.proposals, applied.outcomes)
    this.raft.appliedTo(entry.index)
    if (applied.replicas !== null) {
      this.addressBook.onDescriptorApplied()
      this.#host.onMembershipChange(this)
    }
    // The entry may have removed the replica, or shown that its state differs from the others'.
    return !this.#isRemoved && this.hasState
  }

  #commandsOf(entry: Entry): readonly Command[] {
    if (entry.kind === 'noop') return []
    return this.proposals.commandsAt(entry) ?? this.#host.codec.decodeCommands(entry.payload)
  }

  // ---- what becomes of its state ----

  /**
   * Whether the replica must apply entries of its own log before it installs this snapshot: it has a state, and
   * committed entries that it can apply. If one of them is a split and the snapshot skipped it, the child's keys would
   * be lost here. They are part of the parent's state, and this replica counted for the child when the split was
   * committed (decision 0014). Whether the entries are committed may have to be learned from the snapshot.
   */
  mustApplyLogBefore({ index, entryTerm, bookkeeping }: SnapshotPosition): boolean {
    return this.catchUpTo([...bookkeeping.splits, { index, term: entryTerm }])
  }

  catchUpTo(committed: Bookkeeping['splits']): boolean {
    if (!this.hasState) return false
    this.raft.learnCommitted(committed)
    const next = (this.applied + 1) as LogIndex
    if (!this.hasUnapplied || next === this.#firstCorruptIndex) return false
    this.#host.markActive(this)
    return true
  }

  /**
   * Replaces the state by a staged one. The core has moved to it already; the switch is written to our log with the
   * core's next Ready.
   */
  install(staged: StagedState): void {
    const before = this.descriptor
    this.#state.install(staged)
    this.#checkpoints.onStateInstalled(staged.applied, vacatedBy(this.id, { before, after: this.descriptor }))
    this.#proposer.raiseTo(this.clock)
    this.retention.recordWrite(this.clock)
    this.addressBook.onDescriptorApplied()
    this.#fitnessChanged()
  }

  /** The state is damaged: from now on the replica has none. `isRepairable`: it only lacks records at known places. */
  invalidateState({ isRepairable }: { readonly isRepairable: boolean }): void {
    this.#state.invalidate({ isRepairable })
    this.isBeingRepaired = isRepairable
  }

  /** The given up state is complete again. `machine` continues from it. */
  resume(machine: RangeMachine): void {
    const { invalidatedStorages: storages, applied } = this.#state
    this.#state.install({ machine, storages, applied })
    this.#proposer.raiseTo(this.clock)
    this.isBeingRepaired = false
  }

  /** Missing records are being fetched from other replicas, so that the leader need not send a snapshot. */
  get isBeingRepaired(): boolean {
    return this.#isBeingRepaired && !this.hasState
  }

  set isBeingRepaired(isBeingRepaired: boolean) {
    this.#isBeingRepaired = isBeingRepaired
    this.#fitnessChanged()
  }

  /** The replica was removed from its range or discarded: nothing uses it any more. */
  remove(): void {
    this.#isRemoved = true
    this.raft.end()
    this.#state.invalidate({ isRepairable: false })
  }

  /** This node shall not lead any range again. */
  setDraining(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    this.#fitnessChanged()
  }

  /** Whether this node lacks room for writes: other nodes should lead, if they can. */
  set isFull(isFull: boolean) {
    if (this.#isFull === isFull) return
    this.#isFull = isFull
    this.#fitnessChanged()
  }

  set firstCorruptIndex(index: LogIndex | null) {
    this.#firstCorruptIndex = index
    this.#fitnessChanged()
  }

  /** May change when the core is due, so its clock must be right before, and the store must look again afterwards. */
  #fitnessChanged(): void {
    this.syncTicks()
    this.#updateFitness()
    this.#host.markActive(this)
  }

  #updateFitness(): void {
    const needsSnapshot = !this.hasState && !this.#isBeingRepaired
    const mayAssist = this.#firstCorruptIndex === null && !this.#isDraining
    const mayCampaign = this.hasState && mayAssist
    this.raft.setFitness({ mayCampaign, mayAssist, campaignsLate: this.#isFull, needsSnapshot })
  }

  // ---- checkpoints ----

  /** The checkpoint as of this turn. It is written to our log once the state up to it is durable. */
  checkpoint(truncateTo: LogIndex = this.truncated): Checkpoint {
    const { applied, storages, invalidatedStorages } = this.#state
    return {
      replica: this.id,
      applied,
      bookkeeping: this.machine.bookkeeping,
      truncated: this.#checkpoints.truncation(truncateTo, applied, (index) => this.raft.termAt(index)),
      ...(this.hasState || invalidatedStorages.length === 0 ? { storages } : { storages: invalidatedStorages, ...this.#invalidationFlags }),
      ...(this.vacated === null ? {} : { vacated: this.vacated }),
    }
  }

  get #invalidationFlags(): Pick<Checkpoint, 'isInvalidated' | 'isRepairable'> {
    return this.#state.isRepairable ? { isInvalidated: true, isRepairable: true } : { isInvalidated: true }
  }

  /** The checkpoint that marks the state as damaged for the next start. Null: there is no checkpoint that needs it. */
  invalidatedCheckpoint(): Checkpoint | null {
    return this.#checkpoints.markInvalidated(this.#invalidationFlags)
  }

  /** This replica's part in deciding where its log may be truncated. */
  get truncatable(): { applied: LogIndex; allPersisted: LogIndex; bytesAbove(index: LogIndex): number } {
    const { lastIndex: last, allPersisted } = this.raft
    return { applied: this.applied, ...this.#checkpoints.truncatable({ last, allPersisted }) }
  }

  allowTruncationTo(index: LogIndex): void {
    this.#checkpoints.allowTruncationTo(index)
    this.raft.lostEntry(index)
  }

  /** Whether there is something to write into a checkpoint: a state, or the loss of a state that no checkpoint mentions yet. */
  get isCheckpointable(): boolean {
    return this.hasState || (this.#state.invalidatedStorages.length > 0 && !this.isCheckpointed)
  }

  needsCheckpoint(truncateTo: LogIndex): boolean {
    return this.#checkpoints.isNeeded({ applied: this.applied, truncateTo })
  }

  get isCheckpointed(): boolean {
    return this.#checkpoints.coversCurrentState
  }

  /** If this replica leads: how much longer history is kept because of reads, in milliseconds. */
  get historyHeldMs(): number {
    return this.isLeader ? this.retention.historyHeldMs : 0
  }

  status(): ReplicaStatus {
    const { commit, lastIndex, role, term } = this.raft
    return {
      descriptor: this.descriptor,
      replica: this.id,
      role,
      term,
      leader: this.leaderNode,
      applied: this.applied,
      commit,
      lastIndex,
      hasState: this.hasState,
      digest: this.machine.bookkeeping.digest,
      historyHeldMs: this.historyHeldMs,
    }
  }

  /** The checkpoint is being written to our log. The core must learn about truncated entries before they are gone. */
  beginCheckpointWrite(checkpoint: Checkpoint): void {
    const { truncated } = checkpoint
    if (truncated.index > this.truncated) this.raft.truncatedTo(truncated)
    this.#checkpoints.beginWrite(checkpoint)
  }

  /** The checkpoint is durable in our log. */
  finishCheckpointWrite(checkpoint: Checkpoint): void {
    this.#checkpoints.finishWrite(checkpoint)
  }
}
