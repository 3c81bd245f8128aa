import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId, Term, Version } from '../../common/base/ids.js'
import { RaftCore } from './core.js'
import {
  becomeCandidate,
  maybeCountOwnVote,
  maybeResendVoteRequest,
  tickElection,
  ticksUntilElectionEvent,
} from './election.js'
import {
  appendAsLeader,
  canChangeConfiguration,
  canPropose,
  confirmedRound,
  flushLeaderMessages,
  isReadyToServe,
  isRedundantReply,
  maybeScheduleHeartbeat,
  mayChangeTo,
  tickHeartbeat,
  ticksUntilHeartbeat,
} from './leader.js'
import {
  awaitsSuccessor,
  maySkipPreVote,
  mayStayQuiescent,
  needsFailover,
  scheduleFailover,
  silentTicksOf,
  unquiesceFollower,
} from './quiescence.js'
import { commitsWhenPersisted, onMatchAdvanced } from './replication.js'
import { restore } from './restore.js'
import { step } from './step.js'
import { transferLeadership } from './transfer.js'
import type {
  AppendAccepted,
  Configuration,
  Eligibility,
  Entry,
  EntryKind,
  HeartbeatReply,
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
 * The Raft state machine of one replica, modelled on `RawNode` in etcd-io/raft. It is synchronous and deterministic,
 * and returns its effects as data.
 *
 * The caller feeds in messages (`step`), time (`tick`) and proposals (`propose`), then calls `takeReady` and processes
 * the result as described at `Ready`.
 *
 * In this folder, "thesis" is Ongaro's "Consensus: Bridging Theory and Practice" (2014), and "paper" is "In Search of
 * an Understandable Consensus Algorithm".
 */
export class Raft {
  readonly #core: RaftCore
  /** The role, term and leader that the caller last learned of, so that a `Ready` reports only changes. */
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

  /** The highest index that every replica is known to have persisted. It resets to 0 on restart. */
  get allPersisted(): LogIndex {
    return this.#core.allPersisted
  }

  /** Whether this replica has applied the log up to a commit index that its leader had after the replica started. */
  get hasCaughtUp(): boolean {
    return this.#core.hasCaughtUp
  }

  /**
   * Whether this replica is the leader and has committed an entry of its own term. It must also apply that entry before
   * serving reads.
   */
  isReadyToServe(): boolean {
    return isReadyToServe(this.#core)
  }

  /** Whether this replica is the leader, is not transferring leadership, and is below `uncommittedBytesMax`. */
  canPropose(): boolean {
    return canPropose(this.#core)
  }

  /** The memory used by cached entries that could be read from disk instead. Takes linear time. */
  get evictableBytes(): number {
    const { log, commit, writes } = this.#core
    return log.bytesTo(Math.min(commit, writes.persistedIndex) as LogIndex)
  }

  /** Releases this replica's share of the entry cache. Call it when the replica stops. */
  close(): void {
    this.#core.log.close()
  }

  /** Payload bytes that this leader has proposed and that are not committed; 0 if it does not lead. */
  get uncommittedBytes(): number {
    const { state } = this.#core
    return state.role === 'leader' ? state.uncommittedBytes : 0
  }

  /** Whether this leader has committed an entry of its term and has no configuration change or transfer in progress. */
  canChangeConfiguration(): boolean {
    return canChangeConfiguration(this.#core)
  }

  /** The latest configuration in the log, whether committed or not (thesis 4.1). */
  get configuration(): Configuration {
    return this.#core.configuration
  }

  get isTransferring(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.transfer !== null
  }

  /**
   * The latest heartbeat round that this leader has sent, and the latest that a quorum has acknowledged. Both are 0 on
   * a non-leader.
   */
  get readRounds(): { readonly last: number; readonly confirmed: number } {
    const { state } = this.#core
    if (state.role !== 'leader') return { last: 0, confirmed: 0 }
    return { last: state.reads.lastRound, confirmed: confirmedRound(this.#core, state) }
  }

  /**
   * Whether this leader may serve lease reads. After attempting a transfer it may not for the rest of its term, because
   * the target can be elected during the lease (thesis 6.4.1).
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

  /** Whether the replica has stopped its timers and heartbeats, normally because the range is idle (quiescence.ts). */
  get isQuiescent(): boolean {
    return this.#core.isQuiescent
  }

  /** Whether the caller must call `unquiesce`. Check this whenever `Liveness`, the node failure detector, changes. */
  get mustUnquiesce(): boolean {
    return this.#core.isQuiescent && !mayStayQuiescent(this.#core)
  }

  /**
   * Whether this is an active follower whose leader's node is down. Check this whenever `Liveness` changes, and call
   * `scheduleFailover`.
   */
  get needsFailover(): boolean {
    return needsFailover(this.#core)
  }

  /**
   * Whether this follower is quiescent, and is not the voter designated to campaign first if the leader fails. That
   * voter's request will wake this follower, so the caller needs `unquiesce` only in case no request arrives.
   */
  get awaitsSuccessor(): boolean {
    return awaitsSuccessor(this.#core)
  }

  /** Adjusts the election timer so that the followers of a failed leader campaign in an agreed order. */
  scheduleFailover(): void {
    if (this.needsFailover) scheduleFailover(this.#core)
  }

  /**
   * Stops the election timer of a leaderless replica until `unquiesce`, so that a node can limit concurrent elections.
   * The replica still votes. Returns false if it has a leader or is a candidate.
   */
  maybePauseElection(): boolean {
    const core = this.#core
    if (core.leader !== null || core.state.role === 'candidate') return false
    // Do not reset a follower's timer. With a long timeout (`campaignsLate`), it might otherwise be paused again and
    // again without ever campaigning.
    if (core.state.role !== 'follower') core.becomeFollower({ term: core.term, leader: null })
    core.isQuiescent = true
    return true
  }

  /** Restarts the timers. The range needs at least one more heartbeat round before it can quiesce again. */
  unquiesce(): void {
    const core = this.#core
    if (core.state.role === 'leader') core.state.quiesceOffer = null
    else if (core.isQuiescent) {
      unquiesceFollower(core)
      if (maySkipPreVote(core)) becomeCandidate(core, { isFromQuiescence: true })
    }
  }

  /** Makes a leader send heartbeats with its next `Ready`. Call it when ticks fall behind real time. */
  maybeScheduleHeartbeat(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && maybeScheduleHeartbeat(this.#core, state)
  }

  /** Ticks until this replica's next timer fires: at least 1, and infinite while it is quiescent. */
  get ticksUntilDue(): number {
    const core = this.#core
    if (core.isQuiescent) return Number.POSITIVE_INFINITY
    return core.state.role === 'leader'
      ? ticksUntilHeartbeat(core, core.state)
      : ticksUntilElectionEvent(core, core.state)
  }

  /**
   * Advances the clock by at most `ticksUntilDue`. Earlier ticks only change counters, so the caller may batch them,
   * provided that it reports them before any other input.
   */
  tick(ticks = 1): void {
    const core = this.#core
    assert(ticks > 0 && ticks <= this.ticksUntilDue, 'ticks must be between 1 and ticksUntilDue', ticks)
    core.clock += ticks
    if (core.isQuiescent) return
    if (core.state.role === 'leader') tickHeartbeat(core, core.state)
    else tickElection(core, core.state, ticks)
  }

  /**
   * Appends an entry to the leader's log and returns its position. Returns null if this replica is not the leader, or
   * if a configuration change is not allowed (see `mayChangeTo`). For other kinds of entry, check `canPropose` first.
   * `payload` must own its memory.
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
      assert(
        canPropose(core),
        'cannot propose above the uncommitted limit or during a leadership transfer',
        state.uncommittedBytes,
      )
    }
    assert(proposal.timestamp > log.lastTimestamp, 'timestamps must increase', proposal.timestamp, log.lastTimestamp)
    return appendAsLeader(core, state, proposal)
  }

  /**
   * Starts a ReadIndex request (thesis 6.4), or returns false on a non-leader. A later `Ready` lists `context` either
   * in `reads`, with the index to apply first, or in `failedReads`. Reads wait until the leader has committed an entry
   * of its term.
   */
  readIndex(context: number): boolean {
    const { state } = this.#core
    if (state.role !== 'leader') return false
    state.reads.add(context)
    return true
  }

  /**
   * Whether this is a leader that forms a quorum with any one other voter, and whose commit index covers all earlier
   * terms. A read then needs only that voter's word that it is still in this term.
   */
  get mayReadWithOneVoter(): boolean {
    const core = this.#core
    const { voters, outgoing } = core.configuration
    return voters.length === 3 && outgoing.length === 0 && core.isVoter && canChangeConfiguration(core)
  }

  /** Whether the other replica is a voter that has acknowledged an entry of this leader, and has not lost it. */
  isFollowingVoter(replica: ReplicaId): boolean {
    const { state, configuration } = this.#core
    if (state.role !== 'leader' || !configuration.voters.includes(replica)) return false
    const progress = state.peers.get(replica)
    return progress !== undefined && !progress.hasLostEntries && progress.match >= state.noopIndex
  }

  /**
   * Transfers leadership to a voter once it has caught up (thesis 3.10). Returns false if this replica is not the
   * leader, or if `to` cannot take over.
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
   * Advances the commit index from positions that are known to be committed. If this log contains one of them,
   * everything before it is committed too, by the log matching property (paper 5.3).
   */
  learnCommitted(positions: readonly { readonly index: LogIndex; readonly term: Term }[]): void {
    const core = this.#core
    const known = positions.filter((position) => core.log.has(position)).map(({ index }) => index)
    const last = Math.max(core.commit, ...known) as LogIndex
    if (last > core.commit) core.commitTo(last)
  }

  /**
   * Moves the log, commit index and applied index to a snapshot that is staged and durable. If this returns false, the
   * snapshot is not needed and the caller should discard it.
   */
  restore(point: SnapshotPoint): boolean {
    return restore(this.#core, point)
  }

  /** Reports the result of a snapshot that a `Ready` requested: its index, or null if sending failed. */
  reportSnapshot(replica: ReplicaId, done: { readonly index: LogIndex } | null): void {
    const { state, clock } = this.#core
    if (state.role !== 'leader') return
    state.peers.get(replica)?.onSnapshotFinished(done, clock)
    state.appendsDue = true
  }

  /** Reports that a corrupt log entry has been fetched again from another replica. */
  repaired(entry: Entry): void {
    this.#core.repaired(entry)
  }

  /** Call this before deleting the entries up to `point` from disk. */
  truncatedTo(point: { readonly index: LogIndex; readonly term: Term }): void {
    assert(point.index <= this.#core.applied, 'cannot truncate unapplied entries', point.index, this.#core.applied)
    this.#core.log.truncateTo(point)
  }

  /** Updates whether this replica may campaign, and steps down if necessary. Report any batched ticks first. */
  setEligibility(changes: Partial<Eligibility>): void {
    const core = this.#core
    const eligibility = { ...core.eligibility, ...changes }
    const mustResetTimer = eligibility.campaignsLate !== core.eligibility.campaignsLate
    core.eligibility = eligibility
    // A replica normally steps down when it may no longer campaign. One that campaigned only on behalf of another voter
    // (`Eligibility.mayAssist`) steps down when it may no longer assist, or when it regains its state machine data.
    const mustStepDown =
      core.assistedVoter === null ? !eligibility.mayCampaign : eligibility.mayCampaign || !eligibility.mayAssist
    if (mustStepDown && core.state.role !== 'follower') core.becomeFollower({ term: core.term, leader: null })
    else if (mustResetTimer && core.state.role === 'follower') core.resetElectionTimer()
    if (eligibility.mayCampaign) core.assistedVoter = null
    if (core.leader !== null && this.mustUnquiesce) this.unquiesce()
  }

  /**
   * Reports that an applied entry is corrupt on disk. Peers that need it, or an earlier one, get a snapshot instead.
   */
  reportCorruptEntry(index: LogIndex): void {
    assert(index <= this.#core.applied, 'corrupt entry has not been applied', index, this.#core.applied)
    this.#core.log.unreadable = index
  }

  /**
   * Whether to call `takeReady` again in the next loop iteration, as when a lagging follower is caught up from disk.
   */
  get hasMoreToSend(): boolean {
    const { state } = this.#core
    return state.role === 'leader' && state.appendsDue
  }

  /** Makes a leader broadcast its commit index now, instead of with the next append or periodic heartbeat. */
  announceCommit(): void {
    const { state } = this.#core
    if (state.role !== 'leader') return
    state.heartbeatDue = true
  }

  /** For some ticks, makes a leader tell a peer of each commit at once, with an empty append if it has no other. */
  announceCommitsTo(peer: ReplicaId, { ticks }: { readonly ticks: number }): void {
    const { state, clock, isQuiescent } = this.#core
    const progress = state.role === 'leader' ? state.peers.get(peer) : undefined
    if (progress === undefined) return
    // The commit that the peer waits for may have happened already.
    if (clock >= progress.announceUntilTick && !isQuiescent) this.announceCommit()
    progress.announceUntilTick = clock + ticks
  }

  /**
   * Whether this reply would only update the leader's record of a peer, because other replies have already formed the
   * quorum. It may then be handled late, and needs no `takeReady` afterwards.
   */
  isRedundantReply(message: AppendAccepted | HeartbeatReply): boolean {
    const { state } = this.#core
    return state.role === 'leader' && isRedundantReply(this.#core, state, message)
  }

  /** Whether persisting the leader's own entries up to `index` would advance its commit index. True on a non-leader. */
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
      const message = {
        type: 'appendAccepted',
        range,
        from: core.self,
        to,
        incarnation,
        term: core.term,
        matchIndex,
      } as const
      if (isDurable && matchIndex <= core.writes.persistedIndex) core.outbox.sendNow(message)
      else core.outbox.sendAfterPersist(message)
    }
    const { hardState, mustSync, restored, entries } = write
    const { sendNow, sendAfterPersist, reads, failedReads, snapshots } = core.outbox.take()
    // The fields are listed explicitly, because two object spreads would double the cost of an idle call.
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
   * Reports that a `Ready` has been written and synced. Call it once for each `Ready` with `mustSync`, in order; calls
   * for others do nothing. Entries that were overwritten meanwhile are not counted as persisted.
   */
  persisted(written: PersistedWrite): void {
    const core = this.#core
    core.writes.persisted(written)
    core.releaseLogMemory()
    maybeCountOwnVote(core)
    if (core.state.role === 'leader') onMatchAdvanced(core, core.state)
  }

  /**
   * Check this just before sending a message from `sendAfterPersist`. It returns false if the term has changed since.
   * An acknowledged entry may then have been overwritten, and the old leader must not count it.
   */
  stillValid(message: Message): boolean {
    // A pre-vote reply promises nothing, so it is always safe to send.
    if (message.type === 'preVoteReply') return true
    return message.term === (message.type === 'preVote' ? this.#core.term + 1 : this.#core.term)
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  appliedTo(index: LogIndex): void {
    this.#core.appliedTo(index)
  }

  /** Returns the next committed entries from `from` on: at least one if any exist, limited as in `RaftLog.read`. */
  committedEntries({ from, bytesMax }: { from: LogIndex; bytesMax: number }): readonly Entry[] {
    const { commit, log } = this.#core
    return from > commit ? [] : log.read({ from, to: commit, bytesMax })
  }

  /** Returns the entries after the commit index, up to `to`. */
  uncommittedEntries(to: LogIndex): readonly Entry[] {
    const { commit, log } = this.#core
    let entries: readonly Entry[] = []
    while (commit + entries.length < to) {
      const from = (commit + entries.length + 1) as LogIndex
      entries = entries.concat(log.read({ from, to, bytesMax: Number.POSITIVE_INFINITY }))
    }
    return entries
  }

  /** The term of the entry at `index`, which must lie between the truncation point and the last index. */
  termAt(index: LogIndex): Term {
    return this.#core.log.term(index)
  }

  /** Call this when a peer connects. Returns true if the next `Ready` may have a vote request for it. */
  maybeResendVoteRequest(replica: ReplicaId): boolean {
    return maybeResendVoteRequest(this.#core, replica)
  }

  /** Reports that the connection to a peer broke, so messages to it may have been lost. */
  reportUnreachable(replica: ReplicaId): void {
    const { state } = this.#core
    if (state.role !== 'leader') return
    state.peers.get(replica)?.becomeUnreachable()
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
