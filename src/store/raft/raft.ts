import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId, Term, Version } from '../../common/base/ids.js'
import { RaftCore } from './core.js'
import { sendDeferred } from './deferred-appends.js'
import { becomeCandidate, maybeCountOwnVote, maybeResendVoteRequest, ticksUntilElectionEvent, tickElection } from './election.js'
import {
  appendAsLeader,
  canChangeConfiguration,
  canPropose,
  confirmedRound,
  flushLeaderMessages,
  isReadyToServe,
  tickHeartbeat,
  mayChangeTo,
  ticksUntilHeartbeat,
} from './leader.js'
import { commitsWhenPersisted, onMatchAdvanced } from './replication.js'
import { awaitsSuccessor, needsFailover, scheduleFailover, mayStayQuiescent, maySkipPreVote, silentTicksOf, unquiesceFollower } from './quiescence.js'
import { restore } from './restore.js'
import { step } from './step.js'
import { transferLeadership } from './transfer.js'
import type {
  AppendAccepted,
  Configuration,
  Entry,
  EntryKind,
  Eligibility,
  InitialState,
  Leadership,
  LogReader,
  Message,
  RaftConfig,
  RaftPorts,
  RaftStatus,
  Ready,
  Role,
  SnapshotPoint,
} from './types.js'
import type { PersistedWrite } from './write-tracker.js'

/**
 * The Raft core of one replica. Synchronous and deterministic: its effects are returned as data.
 *
 * The caller passes in messages, ticks and proposals, then takes a Ready and carries it out as described there: send,
 * write and sync, send the rest, report `persisted`. There is no waiting and there are no callbacks.
 */
export class Raft {
  readonly #core: RaftCore
  #reported: Leadership

  constructor(config: RaftConfig, initial: InitialState, log: LogReader, ports: RaftPorts) {
    this.#core = new RaftCore(config, initial, log, ports)
    this.#reported = this.#core.leadership
    if (initial.start.kind === 'campaign') becomeCandidate(this.#core, { transfer: true })
  }

  get role(): Role {
    return this.#core.state.role
  }

  get term(): Term {
    return this.#core.term
  }

  /** The leader of the current term, if this replica knows it. */
  get leader(): ReplicaId | null {
    return this.#core.leader
  }

  get commit(): LogIndex {
    return this.#core.commit
  }

  get lastIndex(): LogIndex {
    return this.#core.log.lastIndex
  }

  /** Timestamp of the last entry, committed or not. The next proposal must have a higher one. */
  get lastTimestamp(): Version {
    return this.#core.log.lastTimestamp
  }

  /** Every replica has the log on disk up to this index. The highest value known; lost on a restart. */
  get allPersisted(): LogIndex {
    return this.#core.allPersisted
  }

  /**
   * This replica leads, and an entry of its own term is committed. Before it serves reads it must also have applied
   * that entry.
   */
  isReadyToServe(): boolean {
    return isReadyToServe(this.#core)
  }

  /** This replica leads, is not handing leadership over, and has less than `uncommittedBytesMax` waiting to be committed. */
  canPropose(): boolean {
    return canPropose(this.#core)
  }

  /** Memory of committed entries that could be read from disk instead, in bytes. Iterates over them, so don't call it often. */
  get evictableBytes(): number {
    const { log, commit, writes } = this.#core
    return log.bytesTo(Math.min(commit, writes.persistedIndex) as LogIndex)
  }

  /** Frees the memory: the replica has stopped. */
  close(): void {
    this.#core.log.close()
  }

  /** Payload bytes that this leader has proposed and that are not committed; 0 if it does not lead. */
  get uncommittedBytes(): number {
    const { state } = this.#core
    return state.role === 'leader' ? state.uncommittedBytes : 0
  }

  /** Whether a configuration change may be proposed: an entry of the own term is committed, and no other change is open. */
  canChangeConfiguration(): boolean {
    return canChangeConfiguration(this.#core)
  }

  /** The last one in the log, committed or not (thesis 4.1). */
  get configuration(): Configuration {
    return this.#core.configuration
  }

  get isTransferring(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.transfer !== null
  }

  /**
   * Heartbeat rounds of this leader in its term: `last` was sent, `confirmed` was answered by a majority. Zeros if it
   * does not lead.
   */
  get readRounds(): { readonly last: number; readonly confirmed: number } {
    const { state } = this.#core
    if (state.role !== 'leader') return { last: 0, confirmed: 0 }
    return { last: state.reads.lastRound, confirmed: confirmedRound(this.#core, state) }
  }

  /**
   * False after the first leadership transfer of the term: another replica may then be elected within the lease (thesis
   * 6.4.1).
   */
  get mayLease(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.mayLease
  }

  /**
   * Handles a message. Messages for other replicas and outdated ones are ignored; nothing that a correct peer may send
   * throws.
   */
  step(message: Message): void {
    step(this.#core, message)
  }

  get isQuiescent(): boolean {
    return this.#core.isQuiescent
  }

  /** It rests, but may not any longer. Check this whenever its `Liveness` has changed, and call `wake`. */
  get mustUnquiesce(): boolean {
    return this.#core.isQuiescent && !mayStayQuiescent(this.#core)
  }

  /** It is awake, and its leader's node is lost. Check this like `mustWake`, and call `lineUp`. */
  get needsFailover(): boolean {
    return needsFailover(this.#core)
  }

  /** If its leader is lost, the request for its vote will wake it. `wake` is needed only in case that none comes. */
  get awaitsSuccessor(): boolean {
    return awaitsSuccessor(this.#core)
  }

  scheduleFailover(): void {
    if (this.needsFailover) scheduleFailover(this.#core)
  }

  /** Stops the election timer of a replica without a leader until `wake`. It still votes. False: it is not waiting. */
  maybePauseElection(): boolean {
    const core = this.#core
    if (core.leader !== null || core.state.role === 'candidate') return false
    // A follower keeps the time that it has waited: one that campaigns late may be parked before its timeout, every time.
    if (core.state.role !== 'follower') core.becomeFollower({ term: core.term, leader: null })
    core.isQuiescent = true
    return true
  }

  /** There is at least one more round of heartbeats before the range rests. */
  unquiesce(): void {
    const core = this.#core
    if (core.state.role === 'leader') core.state.quiesceOffer = null
    else if (core.isQuiescent) {
      unquiesceFollower(core)
      if (maySkipPreVote(core)) becomeCandidate(core, { isFromQuiescence: true })
    }
  }

  /** Ticks until this replica has something to do, at least 1, if no message comes before. */
  get ticksUntilDue(): number {
    const core = this.#core
    if (core.isQuiescent) return Number.POSITIVE_INFINITY
    return core.state.role === 'leader' ? ticksUntilHeartbeat(core, core.state) : ticksUntilElectionEvent(core, core.state)
  }

  /**
   * Advances the clock by `ticks` (default 1), never more than `ticksUntilDue`. Ticks before the one that is due only
   * change counters, so the caller may report them late and in one call, but before it passes in anything else.
   */
  tick(ticks = 1): void {
    const core = this.#core
    assert(ticks > 0 && ticks <= this.ticksUntilDue, 'ticks beyond the one that is due', ticks)
    core.clock += ticks
    if (core.isQuiescent) return
    if (core.state.role === 'leader') tickHeartbeat(core, core.state)
    else tickElection(core, core.state, ticks)
  }

  /**
   * Appends an entry to the leader's log. Null: this replica does not lead, or the configuration may not follow the
   * current one (see mayChangeTo). For other kinds, check canPropose first. `payload` must own its memory.
   */
  propose(proposal: {
    kind: EntryKind
    timestamp: Version
    payload: Uint8Array
  }): { index: LogIndex; term: Term } | null {
    const core = this.#core
    const { state, log } = core
    if (state.role !== 'leader') return null
    if (proposal.kind === 'configuration') {
      if (!mayChangeTo(core, core.decodeConfiguration(proposal.payload))) return null
    } else {
      assert(canPropose(core), 'proposed beyond the bound, or while the lead is handed on', state.uncommittedBytes)
    }
    assert(proposal.timestamp > log.lastTimestamp, 'timestamps must increase', proposal.timestamp, log.lastTimestamp)
    return appendAsLeader(core, state, proposal)
  }

  /**
   * Asks for a read index (thesis 6.4); false: this replica does not lead. A later Ready answers: either `reads` has
   * `context` with the index that must be applied first, or `failedReads` has it. Reads wait until the leader has
   * committed an entry of its term.
   */
  readIndex(context: number): boolean {
    const { state } = this.#core
    if (state.role !== 'leader') return false
    state.reads.add(context)
    return true
  }

  /**
   * Hands leadership to a voter as soon as it has the whole log (thesis 3.10). False: this replica does not lead, or
   * `to` cannot take over.
   */
  transferLeadership(to: ReplicaId): boolean {
    const { state } = this.#core
    return state.role === 'leader' && transferLeadership(this.#core, state, to)
  }

  /** Gives up leadership without changing the term. Does nothing if this replica does not lead. */
  stepDown(): void {
    const core = this.#core
    if (core.state.role === 'leader') core.becomeFollower({ term: core.term, leader: null })
  }

  /**
   * The range has committed the entries at these positions. If this log has one of them, everything up to it is
   * committed too, by log matching (paper 5.3).
   */
  learnCommitted(positions: readonly { readonly index: LogIndex; readonly term: Term }[]): void {
    const core = this.#core
    const known = positions.filter((position) => core.log.has(position)).map(({ index }) => index)
    const last = Math.max(core.commit, ...known) as LogIndex
    if (last > core.commit) core.commitTo(last)
  }

  /**
   * A snapshot of the state at `point` is staged and durable: moves log, commit and applied index there. False: this
   * replica has all of it already; discard the snapshot.
   */
  restore(point: SnapshotPoint): boolean {
    return restore(this.#core, point)
  }

  /** The result of a snapshot stream that a Ready asked for: installed up to `index`, or null if it failed. */
  reportSnapshot(replica: ReplicaId, done: { readonly index: LogIndex } | null): void {
    const { state, clock } = this.#core
    if (state.role !== 'leader') return
    state.peers.get(replica)?.onSnapshotFinished(done, clock)
    state.appendsDue = true
  }

  /** The payload of a damaged log entry was restored from another replica. */
  repaired(entry: Entry): void {
    this.#core.repaired(entry)
  }

  /** The log on disk is about to drop the entries up to this point: call this first. */
  truncatedTo(point: { readonly index: LogIndex; readonly term: Term }): void {
    assert(point.index <= this.#core.applied, 'truncated before it was applied', point.index, this.#core.applied)
    this.#core.log.truncateTo(point)
  }

  /** Call `tick` with the time passed so far first. */
  setEligibility(changes: Partial<Eligibility>): void {
    const core = this.#core
    const eligibility = { ...core.eligibility, ...changes }
    const mustResetTimer = eligibility.campaignsLate !== core.eligibility.campaignsLate
    core.eligibility = eligibility
    // Who leads only for another voter has no state, so it can't go on with a state that it just got.
    const mustStepDown = core.assistedVoter === null ? !eligibility.mayCampaign : eligibility.mayCampaign || !eligibility.mayAssist
    if (mustStepDown && core.state.role !== 'follower') core.becomeFollower({ term: core.term, leader: null })
    else if (mustResetTimer && core.state.role === 'follower') core.resetElectionTimer()
    if (eligibility.mayCampaign) core.assistedVoter = null
    if (core.leader !== null && this.mustUnquiesce) this.unquiesce()
  }

  /** The payload of an applied entry on disk is damaged: replicas that need it or an earlier one get a snapshot. */
  reportCorruptEntry(index: LogIndex): void {
    assert(index <= this.#core.applied, 'an entry is lost before it was applied', index, this.#core.applied)
    this.#core.log.unreadable = index
  }

  /** Entries read from disk for a slow follower are sent in several portions: call takeReady again in another turn. */
  get hasMoreToSend(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.appendsDue
  }

  /** Some peers have not been sent the last entries: call `sendDeferred` after a few milliseconds. */
  get hasDeferred(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.hasDeferred
  }

  sendDeferred(): void {
    const { state } = this.#core
    if (state.role === 'leader') sendDeferred(state)
  }

  /** A leader's next Ready tells all peers what is committed, which they else hear with the next entry or heartbeat. */
  announceCommit(): void {
    const { state } = this.#core
    if (state.role !== 'leader') return
    state.heartbeatDue = true
    sendDeferred(state)
  }

  /**
   * Whether nothing waits for this acknowledgement: a leader has committed its whole log, and that peer has all of it.
   */
  isRedundantAck({ term, matchIndex }: AppendAccepted): boolean {
    const { state, commit, log, term: own } = this.#core
    if (state.role !== 'leader' || term !== own || state.transfer !== null) return false
    return commit === log.lastIndex && matchIndex === log.lastIndex
  }

  /** Whether a leader can commit its entries up to `index` as soon as its own disk has them. True for other replicas. */
  commitsWhenPersisted(index: LogIndex): boolean {
    const { state } = this.#core
    return state.role !== 'leader' || commitsWhenPersisted(this.#core, state, index)
  }

  /** The effects since the last call, or null if there are none. */
  takeReady(): Ready | null {
    const core = this.#core
    if (core.state.role === 'leader') flushLeaderMessages(core, core.state)
    const leadership = this.#newLeadership()
    if (leadership === null && core.outbox.isEmpty && !core.writes.hasWork(core, core.log)) return null
    const isDurable = core.isHardStateDurable
    const write = core.writes.take(core.hardState, core.log, core.clock)
    const acknowledgement = core.outbox.takeAcknowledgement()
    if (acknowledgement !== null) {
      const { to, matchIndex } = acknowledgement
      const { range, incarnation } = core.config
      const message = { type: 'appendAccepted', range, from: core.self, to, incarnation, term: core.term, matchIndex } as const
      if (isDurable && matchIndex <= core.writes.persistedIndex) core.outbox.sendNow(message)
      else core.outbox.sendAfterPersist(message)
    }
    const { hardState, mustSync, restored, entries } = write
    const { sendNow, sendAfterPersist, reads, failedReads, snapshots } = core.outbox.take()
    // By name: spreading two objects costs as much as all the rest of an idle call.
    return {
      hardState,
      mustSync,
      restored,
      entries,
      sendNow,
      sendAfterPersist,
      reads,
      failedReads,
      snapshots,
      leadership,
    }
  }

  /**
   * A Ready was written and synced. Call this once for each with `mustSync`, in the order taken; calls for others are
   * allowed and do nothing. Entries that were replaced meanwhile do not count.
   */
  persisted(written: PersistedWrite): void {
    const core = this.#core
    core.writes.persisted(written)
    core.releaseLogMemory()
    maybeCountOwnVote(core)
    if (core.state.role === 'leader') onMatchAdvanced(core, core.state)
  }

  /**
   * Check this just before sending a message of `sendAfterPersist`. False: the replica has moved to another term since,
   * and an acknowledgement of the old term must not be sent: the entry may be replaced, and the old leader would count
   * it.
   */
  stillValid(message: Message): boolean {
    if (message.type === 'preVoteReply') return true
    return message.term === (message.type === 'preVote' ? this.#core.term + 1 : this.#core.term)
  }

  /** The state machine has applied all entries up to `index`. */
  appliedTo(index: LogIndex): void {
    this.#core.appliedTo(index)
  }

  /** Entries from..commit, at least one if there is any, cut off after `bytesMax` of payload or where the part on disk ends. */
  committedEntries({ from, bytesMax }: { from: LogIndex; bytesMax: number }): readonly Entry[] {
    const { commit, log } = this.#core
    return from > commit ? [] : log.read({ from, to: commit, bytesMax })
  }

  /** Term of the entry at `index`, between the truncation point known at the start and the last entry. */
  termAt(index: LogIndex): Term {
    return this.#core.log.term(index)
  }

  /** A connection to a peer was opened. True: the next Ready has messages for it. */
  maybeResendVoteRequest(replica: ReplicaId): boolean {
    return maybeResendVoteRequest(this.#core, replica)
  }

  /** The connection to a peer was lost, and possibly messages with it. */
  reportUnreachable(replica: ReplicaId): void {
    const { state } = this.#core
    if (state.role !== 'leader') return
    state.peers.get(replica)?.becomeUnreachable()
    sendDeferred(state)
  }

  status(): RaftStatus {
    const core = this.#core
    const peers = core.state.role === 'leader' ? [...core.state.peers.values()] : []
    return {
      ...core.leadership,
      commit: core.commit,
      lastIndex: core.log.lastIndex,
      persisted: core.writes.persistedIndex,
      allPersisted: core.allPersisted,
      configuration: core.configuration,
      isTransferring: this.isTransferring,
      progress: peers.map((peer) => {
        const { replica, match, next, state, hasLostEntries, needsSnapshot } = peer
        return { replica, match, next, state, hasLostEntries, needsSnapshot, silentTicks: silentTicksOf(core, peer) }
      }),
    }
  }

  #newLeadership(): Leadership | null {
    const { role, term, leader } = this.#reported
    const core = this.#core
    if (core.state.role === role && core.term === term && core.leader === leader) return null
    this.#reported = core.leadership
    return this.#reported
  }
}
