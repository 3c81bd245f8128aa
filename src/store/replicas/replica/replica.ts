import type { Descriptor, ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { Key, LogIndex, NodeId, RangeId, ReplicaId, StorageId, Term, Version } from '../../../common/base/ids.js'
import { overlaps } from '../../../common/base/span.js'
import type { ReplicaStatus } from '../../../common/protocol/status.js'
import type { KnownRange } from '../../../common/range/absorbed.js'
import { neededChangeLogs } from '../../kv/lineage.js'
import { isMerging, isRetired } from '../../kv/merge.js'
import type { RangeStateMachine } from '../../kv/state-machine.js'
import type { Command, Lineage, RangeMetadata, SplitPosition } from '../../kv/types.js'
import type { Raft } from '../../raft/raft.js'
import type { Entry, Message, Ready } from '../../raft/types.js'
import type { PersistedWrite } from '../../raft/write-tracker.js'
import type { Checkpoint } from '../../storage/types.js'
import type { WalClient } from '../base/log/wal-writer.js'
import type { SnapshotOfferMessage } from '../base/ports.js'
import type { Schedulable } from '../base/time/timer-wheel.js'
import type { AddressBook } from './address-book.js'
import { ReplicaAppliedState } from './applied-state.js'
import { Checkpoints } from './checkpoints.js'
import { Lease, leaseMsOf } from './lease.js'
import { Proposals, settleAll } from './proposals.js'
import { Proposer } from './proposer.js'
import { RangeLoad } from './range-load.js'
import { ReadIndexQueue } from './read-index-queue.js'
import { Retention } from './retention.js'
import type { ReplicaHost, ReplicaInit, StagedState } from './types.js'

type SnapshotPosition = Pick<SnapshotOfferMessage, 'index' | 'entryTerm' | 'bookkeeping'>

/**
 * One node's replica of a range: its Raft core, its state machine, and the requests that wait for them. A replica does
 * nothing by itself. `Store` drives it, in each loop iteration for which it was marked active.
 *
 * Terms used here:
 * - The *state* is the applied data, as opposed to the Raft log.
 * - A corrupt state is *invalidated*: kept on disk, but not used. Its *gaps* are the key intervals that lost records.
 * - `storages` say under which storage id (a node-local LevelDB key prefix) each part of the span is stored.
 * - `bookkeeping` is the range's replicated metadata, such as its descriptor and GC threshold.
 * - A *checkpoint* is the WAL record of how far the state is durable. Replay after a restart begins there.
 */
export class Replica implements WalClient, Schedulable {
  readonly range: RangeId
  readonly id: ReplicaId
  readonly raft: Raft
  readonly addressBook: AddressBook
  readonly proposals: Proposals
  readonly reads: ReadIndexQueue
  readonly load: RangeLoad
  readonly retention: Retention
  readonly #state: ReplicaAppliedState
  readonly #proposer: Proposer
  readonly #lease: Lease
  scheduledTick = 0
  /** Owned by `ReplicaCounters`. */
  counterFlags = 0
  /** What the leader said about the range when it placed this replica. Until a snapshot, nothing else is known. */
  placedBy: KnownRange | null = null
  readonly #host: ReplicaHost<Replica>
  readonly #checkpoints: Checkpoints
  #isDraining = false
  #isFull = false
  #isRemoved = false
  #isBeingRepaired: boolean
  /**
   * Index of the first corrupt log entry that is not applied yet. It must be fetched from another replica before
   * anything after it can be applied.
   */
  #firstCorruptIndex: LogIndex | null = null
  /** The tick up to which the Raft core's clock was advanced. */
  #syncedTick: number
  /** The tick at which the replica was created or lost its leader. Null while it knows one. */
  #leaderlessSinceTick: number | null

  constructor(host: ReplicaHost<Replica>, deps: ReplicaInit) {
    this.#host = host
    this.#lease = new Lease(host, leaseMsOf(host.limits))
    this.proposals = new Proposals(host.limits)
    this.reads = new ReadIndexQueue(host.limits)
    this.load = new RangeLoad(host)
    this.retention = new Retention(host.limits, () => host.monotonicMs(), deps.bookkeeping.clock)
    this.range = deps.range
    this.id = deps.id
    this.raft = deps.raft
    this.addressBook = deps.addressBook
    this.#state = new ReplicaAppliedState(host, deps, () => host.markActive(this))
    this.#proposer = new Proposer({ host, raft: this.raft, state: this.#state, proposals: this.proposals })
    this.#checkpoints = new Checkpoints(deps)
    this.#isBeingRepaired = deps.isRepairable
    this.#syncedTick = host.tick()
    this.#leaderlessSinceTick = host.tick()
    this.#updateEligibility()
  }

  get machine(): RangeStateMachine {
    return this.#state.machine
  }

  /**
   * False if the replica is new or has lost its state. It may still vote, but it applies nothing until a snapshot or
   * repair completes.
   */
  get hasState(): boolean {
    return this.storages.length > 0
  }

  get storages(): Checkpoint['storages'] {
    return this.#state.storages
  }

  /** Whether the state is invalidated only because of known gaps, which can be fetched from other replicas. */
  get isRepairable(): boolean {
    return !this.hasState && this.#state.isRepairable
  }

  /**
   * The storages from which other replicas may fetch records for a repair. They may have gaps, which the state store
   * tracks.
   */
  get readableStorages(): Checkpoint['storages'] {
    return this.isRepairable ? this.#state.invalidatedStorages : this.storages
  }

  /**
   * All storages that must not be deleted: those of the current state, of an invalidated state that has not been
   * replaced yet, and of the checkpoints in the WAL.
   */
  get referencedStorages(): readonly Checkpoint['storages'][number][] {
    return [...this.#state.storages, ...this.#state.invalidatedStorages, ...this.#checkpoints.storages]
  }

  /** Changes whenever the state is replaced or invalidated. Asynchronous work compares it to detect stale results. */
  get stateEpoch(): number {
    return this.#state.stateEpoch
  }

  /** The range metadata as of the last durable checkpoint; null if there is none yet. */
  get durable(): RangeMetadata | null {
    return this.#checkpoints.durable
  }

  /** The chain of ranges that this one was split from, or null if no split created it. */
  get lineage(): Lineage | null {
    return this.machine.bookkeeping.lineage
  }

  /** The ranges whose change logs are needed to rebuild the session table: this range first, then its ancestors. */
  get changeLogs(): readonly RangeId[] {
    return neededChangeLogs(this.machine.bookkeeping)
  }

  overlaps(span: Descriptor['span']): boolean {
    return overlaps(this.descriptor.span, span)
  }

  /** The term of the Raft log entry at `index`, or null if it is truncated or beyond the end of the log. */
  termAt(index: LogIndex): Term | null {
    return index < this.truncated || index > this.raft.lastIndex ? null : this.raft.termAt(index)
  }

  get truncated(): LogIndex {
    return this.#checkpoints.truncated.index
  }

  get descriptor(): Descriptor {
    return this.machine.bookkeeping.descriptor
  }

  /** Whether the range has given up its keys in a merge. */
  get isRetired(): boolean {
    return isRetired(this.machine.bookkeeping)
  }

  /** The timestamp of the last applied entry. The replica has every write up to this version, except on locked keys. */
  get clock(): Version {
    return this.machine.bookkeeping.clock
  }

  get applied(): LogIndex {
    return this.#state.applied.index
  }

  get appliedTerm(): Term {
    return this.#state.applied.term
  }

  /**
   * Whether this replica serves requests as the leader. A Raft leader without state does not count: it leads only until
   * another replica can.
   */
  get isLeader(): boolean {
    return this.raft.role === 'leader' && this.hasState
  }

  /** The node of the leader, as far as this replica knows. */
  get leaderNode(): NodeId | null {
    return this.raft.leader === null ? null : this.nodeOf(this.raft.leader)
  }

  /** Whether the replica has known no leader for an election timeout. A split or a leadership transfer takes less. */
  get isLongLeaderless(): boolean {
    const since = this.#leaderlessSinceTick
    return since !== null && this.#host.tick() - since >= this.#host.limits.electionTicksMin
  }

  nodeOf(replica: ReplicaId): NodeId | null {
    return this.addressBook.nodeOf(replica)
  }

  storageOf(key: Key): StorageId {
    return this.#state.storageOf(key)
  }

  // ---- time ----

  /** The tick of the next Raft timeout. A removed replica is never due, although it may still be in the timer wheel. */
  get dueAt(): number {
    return this.#isRemoved ? Number.POSITIVE_INFINITY : this.#syncedTick + this.raft.ticksUntilDue
  }

  /**
   * Advances the Raft core's clock to the current tick. Ticks are delivered lazily, only when the replica has other
   * work. Call this before passing any input to the Raft core. Otherwise the undelivered ticks would shorten a timeout that
   * the input starts.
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

  /** Whether a membership change may be proposed: the last one is applied, and the Raft core would accept one. */
  get mayChangeReplicas(): boolean {
    return this.#proposer.mayChangeReplicas
  }

  /** Proposes a membership change as a separate entry. Returns false if that is not possible now. */
  proposeReplicas(change: { replicas: readonly ReplicaDescriptor[]; nextReplica: ReplicaId }): boolean {
    return this.#proposer.proposeReplicas(change)
  }

  /** Timestamp for an entry that the Raft core itself writes, such as the no-op of a new term. */
  timestampAbove(above: Version): Version {
    return this.#proposer.timestampAbove(above)
  }

  /** Advances the Raft log, and so every replica's clock, to `version`. Proposes an empty entry if necessary. */
  advanceTo(version: Version): void {
    this.#proposer.advanceTo(version)
  }

  /** A watched follower asks again every `changesWaitMs`, so this outlasts one request that is lost. */
  announceCommitsTo(follower: ReplicaId): void {
    const { changesWaitMs, tickMs } = this.#host.limits
    this.syncTicks()
    this.raft.announceCommitsTo(follower, { ticks: (3 * changesWaitMs) / tickMs })
    this.#host.markActive(this)
  }

  // ---- effects of the Raft core ----

  /**
   * Updates the leader lease. Call it before the iteration's frames are sent, because a lease must start no later than
   * its heartbeats leave.
   */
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

  /** Handles the parts of a Raft `Ready` that need no disk write. The caller passes the rest to `WalWriter`. */
  handleReady(ready: Ready): void {
    for (const message of ready.sendNow) this.#host.send(this, message)
    for (const { context, index } of ready.reads) this.reads.confirm(context, index)
    if (ready.leadership !== null) this.#onLeadership()
    this.#checkpoints.onAppended(ready.entries)
    if (ready.snapshots.length > 0) this.#host.onSnapshotsNeeded(this, ready.snapshots)
  }

  #onLeadership(): void {
    if (this.raft.leader === null) this.#leaderlessSinceTick ??= this.#host.tick()
    else this.#leaderlessSinceTick = null
    this.#host.onLeadership(this)
  }

  waitsFor({ sendAfterPersist, restored, entries, mustSync }: Ready): boolean {
    if (sendAfterPersist.length > 0 || restored !== null) return true
    const last = entries.at(-1)
    // Without entries, the write is either a term or vote (`mustSync`), or just a commit index, which nothing waits
    // for.
    return last === undefined ? mustSync : this.raft.commitsWhenPersisted(last.index)
  }

  /** Called when a write is durable. Ignored once the replica is removed. */
  persisted(written: PersistedWrite): void {
    if (this.#isRemoved) return
    this.syncTicks()
    const { role, commit } = this.raft
    this.raft.persisted(written)
    // In all other cases the write only unblocks votes and acknowledgements, and `release` sends those.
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

  /**
   * Backpressure: whether committed entries must wait for the write buffer to drain. The store retries at the next
   * tick.
   */
  get isApplyBlocked(): boolean {
    return this.hasUnapplied && this.#host.limits.exceeds('writeBufferBytesMax', this.#host.state.writeBufferBytes)
  }

  /**
   * Applies committed entries in log order. If an entry needs records from disk, applying resumes once they have been
   * read. It also pauses when the byte budget of the loop iteration is used up or the write buffer is full.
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
    const applied = this.#state.apply(entry, () => this.#commandsOf(entry))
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

  // ---- replacing and invalidating the state ----

  /**
   * Whether the replica must apply more of its own Raft log before it may install this snapshot. It must if it has a
   * state and committed entries that it can apply. The snapshot names some committed entries, so this call may also
   * raise the commit index.
   *
   * The reason is that an unapplied entry may be a split. The child range counts on this node for a copy of its keys,
   * but until the split is applied they are part of the parent's state. A snapshot from after the split would replace
   * that state and destroy the copy (decision 0013).
   */
  mustApplyLogBefore({ index, entryTerm, bookkeeping }: SnapshotPosition): boolean {
    return this.catchUpTo([...bookkeeping.splits, { index, term: entryTerm }])
  }

  /**
   * Tells the Raft core that these entries are committed. Returns whether the replica now has entries that it can
   * apply.
   */
  catchUpTo(committed: RangeMetadata['splits']): boolean {
    if (!this.hasState) return false
    this.raft.learnCommitted(committed)
    const next = (this.applied + 1) as LogIndex
    if (!this.hasUnapplied || next === this.#firstCorruptIndex) return false
    this.#host.markActive(this)
    return true
  }

  /** The splits in the part of the log that is not known to be committed, up to the first corrupt entry. */
  uncommittedSplits(): readonly (SplitPosition & { readonly child: RangeId })[] {
    const to = Math.min(this.raft.lastIndex, (this.#firstCorruptIndex ?? Number.POSITIVE_INFINITY) - 1) as LogIndex
    return this.raft.uncommittedEntries(to).flatMap((entry) => {
      const last = this.#commandsOf(entry).at(-1)
      return last?.kind === 'split' ? [{ index: entry.index, term: entry.term, child: last.child }] : []
    })
  }

  /**
   * Replaces the state with a staged snapshot. The Raft core has already been restored to it, and the switch is written
   * to the WAL with the Raft core's next `Ready`.
   */
  install(staged: StagedState): void {
    this.#state.install(staged)
    this.#checkpoints.onStateInstalled(staged.applied)
    this.#proposer.raiseTo(this.clock)
    this.retention.recordWrite(this.clock)
    this.addressBook.onDescriptorApplied()
    this.#onEligibilityChanged()
  }

  /** Stops using the state because it is corrupt. `isRepairable` means that it only has known gaps. */
  invalidateState({ isRepairable }: { readonly isRepairable: boolean }): void {
    this.#state.invalidate({ isRepairable })
    this.isBeingRepaired = isRepairable
  }

  /** Puts the invalidated state back into use after a repair, with a state machine that was rebuilt from it. */
  resume(machine: RangeStateMachine): void {
    const { invalidatedStorages: storages, applied } = this.#state
    this.#state.install({ machine, storages, applied })
    this.#proposer.raiseTo(this.clock)
    this.isBeingRepaired = false
  }

  /** Whether missing records are being fetched from other replicas, in which case the replica requests no snapshot. */
  get isBeingRepaired(): boolean {
    return this.#isBeingRepaired && !this.hasState
  }

  set isBeingRepaired(isBeingRepaired: boolean) {
    this.#isBeingRepaired = isBeingRepaired
    this.#onEligibilityChanged()
  }

  /** Shuts the replica down after it was removed from its range or discarded. */
  remove(): void {
    this.#isRemoved = true
    this.raft.close()
    this.#state.invalidate({ isRepairable: false })
  }

  /** Stops the replica from ever campaigning again, because the node is draining. */
  setDraining(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    this.#onEligibilityChanged()
  }

  /** While the local disk is full, the replica campaigns late so that other nodes win elections. */
  set isFull(isFull: boolean) {
    if (this.#isFull === isFull) return
    this.#isFull = isFull
    this.#onEligibilityChanged()
  }

  set firstCorruptIndex(index: LogIndex | null) {
    this.#firstCorruptIndex = index
    this.#onEligibilityChanged()
  }

  /**
   * Tells the Raft core that its eligibility to lead has changed. This can move its next timeout, so ticks are synced
   * first and the store reschedules the replica afterwards.
   */
  #onEligibilityChanged(): void {
    this.syncTicks()
    this.#updateEligibility()
    this.#host.markActive(this)
  }

  #updateEligibility(): void {
    const needsSnapshot = !this.hasState && !this.#isBeingRepaired
    const mayAssist = this.#firstCorruptIndex === null && !this.#isDraining
    const mayCampaign = this.hasState && mayAssist
    this.raft.setEligibility({ mayCampaign, mayAssist, campaignsLate: this.#isFull, needsSnapshot })
  }

  // ---- checkpoints ----

  /** Captures a checkpoint of the current state. It may be written to the WAL only once that state is durable. */
  checkpoint(truncateTo: LogIndex = this.truncated): Checkpoint {
    const { applied, storages, invalidatedStorages } = this.#state
    return {
      replica: this.id,
      applied,
      bookkeeping: this.machine.bookkeeping,
      truncated: this.#checkpoints.truncation(truncateTo, applied, (index) => this.raft.termAt(index)),
      ...(this.hasState || invalidatedStorages.length === 0
        ? { storages }
        : { storages: invalidatedStorages, ...this.#invalidationFlags }),
    }
  }

  get #invalidationFlags(): Pick<Checkpoint, 'isInvalidated' | 'isRepairable'> {
    return this.#state.isRepairable ? { isInvalidated: true, isRepairable: true } : { isInvalidated: true }
  }

  /**
   * Returns the newest checkpoint, flagged as invalidated so that a restart does not trust it. Null if there is none.
   */
  invalidatedCheckpoint(): Checkpoint | null {
    return this.#checkpoints.markInvalidated(this.#invalidationFlags)
  }

  /** This replica's input to `truncationPoints`. */
  get truncationBounds(): { applied: LogIndex; allPersisted: LogIndex; bytesAbove(index: LogIndex): number } {
    const { lastIndex: last, allPersisted } = this.raft
    return { applied: this.applied, ...this.#checkpoints.truncatable({ last, allPersisted }) }
  }

  /** Stops retaining the entries up to `index` for other replicas. One that still needs them gets a snapshot. */
  releaseLogUpTo(index: LogIndex): void {
    this.#checkpoints.allowTruncationTo(index)
  }

  allowTruncationTo(index: LogIndex): void {
    this.#checkpoints.allowTruncationTo(index)
    this.raft.reportCorruptEntry(index)
  }

  /** Whether a checkpoint has anything to record: a state, or an invalidated state that no checkpoint covers yet. */
  get isCheckpointable(): boolean {
    return this.hasState || (this.#state.invalidatedStorages.length > 0 && !this.isCheckpointed)
  }

  needsCheckpoint(truncateTo: LogIndex): boolean {
    return this.#checkpoints.isNeeded({ applied: this.applied, truncateTo })
  }

  get isCheckpointed(): boolean {
    return this.#checkpoints.coversCurrentState
  }

  /** How many milliseconds of extra MVCC history are retained for readers. Always 0 on a follower. */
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
      isMerging: isMerging(this.machine.bookkeeping),
    }
  }

  /**
   * Call this before the checkpoint is written to the WAL. The Raft core must learn of the truncation before the
   * entries disappear.
   */
  beginCheckpointWrite(checkpoint: Checkpoint): void {
    const { truncated } = checkpoint
    if (truncated.index > this.truncated) this.raft.truncatedTo(truncated)
    this.#checkpoints.beginWrite(checkpoint)
  }

  /** Call this once the checkpoint is durable in the WAL. */
  finishCheckpointWrite(checkpoint: Checkpoint): void {
    this.#checkpoints.finishWrite(checkpoint)
  }
}
