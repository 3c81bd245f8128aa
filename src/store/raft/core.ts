import { assert } from '../../common/base/assert.js'
import {
  type IncarnationId,
  type LogIndex,
  NO_INDEX,
  type RangeId,
  type ReplicaId,
  type Term,
  type Version,
} from '../../common/base/ids.js'
import { randomBelow } from '../../common/base/ports.js'
import { ConfigurationHistory } from './configurations.js'
import { RaftLog } from './log.js'
import { RaftOutbox } from './outbox.js'
import { isVoter } from './quorum.js'
import type { RoleState } from './roles.js'
import type {
  Configuration,
  Eligibility,
  Entry,
  HardState,
  InitialState,
  Leadership,
  Liveness,
  LogReader,
  Message,
  RaftConfig,
  RaftPorts,
} from './types.js'
import { WriteTracker } from './write-tracker.js'

/** The extra delay, in election timeouts, before a replica with `Eligibility.campaignsLate` campaigns. */
const LATE_TIMEOUTS = 2

/** What a peer without a leader reported in its latest pre-vote request (see leaderless.ts). */
interface LeaderlessPeer {
  /** The peer does not lead in this term or any earlier one, and never will. */
  readonly term: Term
  readonly lastTerm: number
  readonly lastIndex: number
}

/**
 * The mutable Raft state of one replica, and the transitions that protect its invariants: the term and commit index
 * never decrease, there is one vote per term, and committed entries are never overwritten.
 *
 * The behaviour of each role is in election.ts, follower.ts, leader.ts and replication.ts. Code outside this folder
 * uses the `Raft` class instead.
 */
export class RaftCore {
  readonly config: RaftConfig
  readonly configurations: ConfigurationHistory
  readonly log: RaftLog
  readonly writes: WriteTracker
  readonly outbox = new RaftOutbox()
  readonly #ports: RaftPorts
  state: RoleState = { role: 'follower', leader: null }
  /** The node's clock in ticks, as of the last tick() of this replica. */
  clock: number
  /** Ticks since this replica last heard from a leader, granted a vote or changed its role. */
  electionElapsed = 0
  /** While true, no timers run and ticks only advance the clock (see quiescence.ts). */
  isQuiescent = false
  /**
   * Identifies the process (incarnation) that ran the leader when this follower last quiesced, so that a restart of
   * that node is noticed. Null if it has not quiesced under this leader.
   */
  quiescedLeaderIncarnation: IncarnationId | null = null
  #electionTimeout: number
  /** Until this tick, a leader may hold a lease that relies on this replica. See `isInLease`. */
  #inLeaseUntilTick: number
  /** The end of the first election timeout after a restart. See `isStartingUp`. */
  readonly #startupUntilTick: number
  /** The peers that have reported having no leader since this replica last heard from one. */
  readonly leaderlessPeers = new Map<ReplicaId, LeaderlessPeer>()
  /** Whether the stored vote can be trusted even before the first snapshot. See `InitialState.votesKnown`. */
  readonly #votesKnown: boolean
  eligibility: Eligibility = { mayCampaign: true, mayAssist: true, campaignsLate: false, needsSnapshot: false }
  /**
   * The voter on whose behalf this replica campaigns or leads, or null. A replica with a corrupt state cannot serve
   * requests, but its long log may keep the others from being elected. It then leads just long enough to bring this
   * voter up to date and transfer leadership. See `Eligibility.mayAssist`.
   */
  assistedVoter: ReplicaId | null = null
  /** After a split, this replica votes only for `to` until `untilTick`. See `InitialState.start`. */
  readonly #voteRestriction: { readonly to: ReplicaId | null; readonly untilTick: number } | null
  #term: Term
  #vote: ReplicaId | null
  #commit: LogIndex
  #applied: LogIndex
  /** Every replica of the range, not just a quorum, is known to have the log on disk up to this index. */
  #allPersisted: LogIndex
  /** The first commit index that this replica learned from the leader of `term`. See `hasCaughtUp`. */
  #catchUpTarget: { readonly term: Term; readonly index: LogIndex } | null = null

  constructor(config: RaftConfig, initial: InitialState, reader: LogReader, ports: RaftPorts) {
    assert(config.electionTicksMin > config.heartbeatTicks, 'electionTicksMin must exceed heartbeatTicks')
    assert(config.electionTicksMax > config.electionTicksMin, 'electionTicksMax must exceed electionTicksMin')
    assert(
      config.appendMessagesInFlightMax > 0 && config.appendBytesInFlightMax > 0,
      'in-flight append limits must be positive',
    )
    assert(initial.lastTerm <= initial.hardState.term, 'last log term exceeds the current term', initial.lastTerm)
    this.config = config
    this.clock = initial.tick ?? 0
    this.#ports = ports
    this.log = new RaftLog(initial, reader, ports.entryCache)
    this.#term = initial.hardState.term
    this.#vote = initial.hardState.vote
    this.#applied = initial.applied
    this.#allPersisted = NO_INDEX
    this.#votesKnown = initial.votesKnown ?? false
    // The stored commit index is only a hint. It may be below the applied index, or past the end of a log that lost its
    // tail.
    this.#commit = Math.max(initial.applied, Math.min(initial.hardState.commit, initial.lastIndex)) as LogIndex
    this.writes = new WriteTracker(initial, this.#commit)
    this.configurations = new ConfigurationHistory(initial.configuration)
    for (const index of initial.configurationEntries) {
      assert(
        index > initial.applied && index <= initial.lastIndex,
        'configuration index is outside the unapplied log',
        index,
      )
      this.#learnConfiguration(this.log.read({ from: index, to: index, bytesMax: 0 })[0]!)
    }
    this.configurations.committed(this.#commit)
    const { start } = initial
    this.#startupUntilTick = start.kind === 'follow' ? this.clock + config.electionTicksMin : this.clock
    this.#inLeaseUntilTick = this.#startupUntilTick
    this.#voteRestriction =
      start.kind === 'yield' ? { to: start.to, untilTick: this.clock + config.electionTicksMin } : null
    this.#electionTimeout = this.#randomElectionTimeout()
  }

  get self(): ReplicaId {
    return this.config.replica
  }

  get liveness(): Liveness {
    return this.#ports.liveness
  }

  get term(): Term {
    return this.#term
  }

  get vote(): ReplicaId | null {
    return this.#vote
  }

  get commit(): LogIndex {
    return this.#commit
  }

  get applied(): LogIndex {
    return this.#applied
  }

  get allPersisted(): LogIndex {
    return this.#allPersisted
  }

  /**
   * Whether this replica has applied the log up to a commit index that its leader had after the replica started. The
   * target does not move with later writes, so steady load cannot keep this false. Once true, it stays true.
   */
  get hasCaughtUp(): boolean {
    return this.#catchUpTarget !== null && this.#applied >= this.#catchUpTarget.index
  }

  get leader(): ReplicaId | null {
    if (this.state.role === 'leader') return this.self
    return this.state.role === 'follower' ? this.state.leader : null
  }

  get leadership(): Leadership {
    return { role: this.state.role, term: this.#term, leader: this.leader }
  }

  /** The latest configuration in the log, whether committed or not. */
  get configuration(): Configuration {
    return this.configurations.current
  }

  /** Whether the replica is waiting for its first snapshot. Until then it has no configuration and rejects appends. */
  get isUninitialized(): boolean {
    return this.configuration.voters.length === 0
  }

  /**
   * An uninitialized replica must not vote, because it may have forgotten an earlier vote, unless its node can rule
   * that out (`InitialState.votesKnown`).
   */
  get mayNotVote(): boolean {
    return this.isUninitialized && !this.#votesKnown
  }

  get needsSnapshot(): boolean {
    return this.isUninitialized || this.eligibility.needsSnapshot
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.self)
  }

  get hardState(): HardState {
    return { term: this.#term, vote: this.#vote, commit: this.#commit }
  }

  /** Whether the current term and vote are on disk. */
  get isHardStateDurable(): boolean {
    return this.writes.isDurable(this.#term, this.#vote)
  }

  get isPastElectionTimeout(): boolean {
    return this.electionElapsed >= this.#electionTimeout
  }

  get ticksUntilElectionTimeout(): number {
    return this.#electionTimeout - this.electionElapsed
  }

  /**
   * Whether this replica must ignore vote requests (leader stickiness; `inLease` in etcd). That is the case if it is
   * the leader, heard from a leader within the minimum election timeout (thesis 4.2.3), or may have done so just before
   * it restarted. It stays true even after the replica learns of a later term, because the old leader's lease still
   * relies on it (thesis 6.4.1).
   */
  get isInLease(): boolean {
    return this.state.role === 'leader' || this.clock < this.#inLeaseUntilTick
  }

  /**
   * Whether this replica started less than an election timeout ago and knows no leader. It then announces that to its
   * peers (see leaderless.ts).
   */
  get isStartingUp(): boolean {
    return this.clock < this.#startupUntilTick && this.state.role === 'follower' && this.state.leader === null
  }

  /** Whether a write has been pending for an election timeout. A leader with such a disk would stall the range. */
  get isDiskStalled(): boolean {
    const since = this.writes.oldestSinceTick
    return since !== null && this.clock - since >= this.config.electionTicksMin
  }

  /** To campaign, a replica must be a voter with a responsive disk, and be eligible or assisting another voter. */
  get mayCampaign(): boolean {
    const isEligible = this.eligibility.mayCampaign || this.assistedVoter !== null
    return this.configurations.mayBeVoter(this.self) && isEligible && !this.isDiskStalled
  }

  mayVoteFor(candidate: ReplicaId): boolean {
    return (
      this.#voteRestriction === null ||
      this.clock >= this.#voteRestriction.untilTick ||
      this.#voteRestriction.to === candidate
    )
  }

  /** Restarts the election timer with a new random timeout, so that a split vote is unlikely to repeat. */
  resetElectionTimer(): void {
    this.electionElapsed = 0
    this.#electionTimeout = this.#randomElectionTimeout()
  }

  /**
   * Shortens the election timeout after rejecting `candidate` for its outdated log, since this replica is better placed
   * to win. Random jitter keeps several such replicas from campaigning at the same moment.
   */
  expediteCampaign(candidate: ReplicaId, afterTicks = 0): void {
    const { mayCampaign, mayAssist, campaignsLate } = this.eligibility
    if (this.state.role !== 'follower' || campaignsLate || !(mayCampaign || mayAssist)) return
    if (!mayCampaign) this.assistedVoter = candidate
    this.isQuiescent = false
    // Any voter other than the candidate and the lost leader may be doing the same.
    const rivals = Math.max(1, this.configuration.voters.length - 2)
    this.#electionTimeout = Math.min(
      this.#electionTimeout,
      this.electionElapsed + afterTicks + 1 + randomBelow(this.#ports.random, rivals),
    )
  }

  /**
   * Makes the election timeout expire just after the leader's lease. The other followers received the same heartbeats,
   * so they are free to vote by then.
   */
  campaignAfterLease(): void {
    this.#electionTimeout = this.electionElapsed + 1 + Math.max(0, this.#inLeaseUntilTick - this.clock)
  }

  /** Extends the election timeout so that the designated successor can campaign first and retry its request once. */
  campaignAfterSuccessor(): void {
    const { electionTicksMin, heartbeatTicks } = this.config
    this.#electionTimeout = Math.max(this.#electionTimeout, electionTicksMin + 2 * heartbeatTicks)
  }

  /** Honours the leader's lease as if a heartbeat had arrived at `tick`. */
  extendLeaseFrom(tick: number): void {
    this.#inLeaseUntilTick = Math.max(this.#inLeaseUntilTick, tick + this.config.electionTicksMin)
  }

  /** Stops honouring the current leader's lease. A lease confirmed before the last restart is still honoured. */
  releaseLease(): void {
    this.#inLeaseUntilTick = this.#startupUntilTick
  }

  /** This message depends on no durable state, so it does not wait for the disk, which may be stalled. */
  sendUnquiesce(other: ReplicaId): void {
    this.outbox.sendNow({ type: 'unquiesce', ...this.envelope(other) })
  }

  moveToTerm(term: Term): void {
    assert(term > this.#term, 'term must increase', term, this.#term)
    this.#term = term
    this.#vote = null
    this.outbox.dropPendingResponses()
  }

  voteFor(replica: ReplicaId): void {
    assert(this.#vote === null || this.#vote === replica, 'already voted in this term', this.#term, this.#vote, replica)
    this.#vote = replica
  }

  /**
   * The only transition to the follower role. If the term is unchanged the vote is kept, because forgetting it would
   * allow a second vote.
   */
  becomeFollower({ term, leader }: { term: Term; leader: ReplicaId | null }): void {
    assert(leader !== this.self, 'a replica cannot follow itself', leader)
    if (this.state.role === 'leader') this.outbox.failReads(this.state.reads.abandon())
    if (term !== this.#term) this.moveToTerm(term)
    else if (this.state.role === 'leader') {
      // Quiescent followers expect no heartbeats, so they would not notice that this leader has stepped down.
      for (const { replica, quiesceRound } of this.state.peers.values())
        if (quiesceRound > 0) this.sendUnquiesce(replica)
    }
    this.isQuiescent = false
    this.quiescedLeaderIncarnation = null
    this.state = { role: 'follower', leader }
    this.assistedVoter = null
    this.resetElectionTimer()
  }

  /** Records a message from the leader of the current term: renews its lease and resets the election timer. */
  follow(leader: ReplicaId): void {
    assert(this.state.role !== 'leader', 'two leaders in one term', this.#term, leader, this.self)
    this.#inLeaseUntilTick = this.clock + this.config.electionTicksMin
    if (this.leaderlessPeers.size > 0) this.leaderlessPeers.clear()
    this.isQuiescent = false
    this.assistedVoter = null
    if (this.state.role === 'follower' && this.state.leader !== null) {
      assert(this.state.leader === leader, 'two leaders in one term', this.#term, this.state.leader, leader)
      this.electionElapsed = 0
      // Undo a timeout shortened by `expediteCampaign` or `campaignAfterLease`. Otherwise this replica would vote for
      // itself during the lease that it is confirming now.
      if (this.#electionTimeout < this.config.electionTicksMin) this.resetElectionTimer()
    } else {
      this.becomeFollower({ term: this.#term, leader })
    }
  }

  commitTo(index: LogIndex): void {
    assert(index > this.#commit, 'commit index must increase', index, this.#commit)
    assert(index <= this.log.lastIndex, 'commit index is past the end of the log', index, this.log.lastIndex)
    this.#commit = index
    this.configurations.committed(index)
    this.releaseLogMemory()
  }

  appliedTo(index: LogIndex): void {
    assert(index >= this.#applied && index <= this.#commit, 'applied out of order', index, this.#applied, this.#commit)
    this.#applied = index
    this.releaseLogMemory()
  }

  /** Tells the log which entries may be evicted, and which are no longer needed in memory at all. */
  releaseLogMemory(): void {
    const index = Math.min(this.#commit, this.writes.persistedIndex) as LogIndex
    this.log.markStable({ index, evictTo: Math.min(this.#applied, this.#allPersisted) as LogIndex })
  }

  /** Advances the index that all replicas have persisted. Ignores a value above this replica's own persisted index. */
  learnAllPersisted(index: LogIndex): void {
    if (index <= this.#allPersisted || index > this.writes.persistedIndex) return
    this.#allPersisted = index
    this.releaseLogMemory()
  }

  /**
   * Sets the index for `hasCaughtUp`, once per term. Appends and snapshots tell it. Heartbeats do not, because their
   * commit index is capped at what this replica has. A leader probes every restarted peer with an append, even in a
   * quiescent range (`Progress.observeIncarnation`).
   */
  learnCatchUpTarget(index: LogIndex): void {
    if (this.#catchUpTarget?.term === this.#term || this.hasCaughtUp) return
    this.#catchUpTarget = { term: this.#term, index }
  }

  /** Appends entries from the leader, overwriting any existing entries from the first one's index on. */
  acceptEntries(entries: readonly Entry[]): void {
    const first = entries[0]!.index
    assert(first > this.#commit, 'cannot overwrite a committed entry', first, this.#commit)
    if (first <= this.log.lastIndex) {
      this.writes.truncateFrom(first)
      this.log.truncateFrom(first)
      this.configurations.truncateFrom(first)
    }
    for (const entry of entries) this.append(entry)
  }

  /** A configuration takes effect when it is appended, before it is committed or written (thesis 4.1). */
  append(entry: Entry): void {
    this.log.append(entry)
    if (entry.kind === 'configuration') this.#learnConfiguration(entry)
  }

  /** Picks up the configuration, if any, in a corrupt entry that has been fetched again from another replica. */
  repaired(entry: Entry): void {
    if (entry.kind !== 'configuration' || entry.index <= this.#applied || !this.log.has(entry)) return
    this.configurations.insert(entry.index, this.decodeConfiguration(entry.payload))
  }

  nextTimestamp(): Version {
    return this.#ports.nextTimestamp(this.log.lastTimestamp)
  }

  /** The fields common to all messages. */
  envelope(to: ReplicaId): { range: RangeId; from: ReplicaId; to: ReplicaId; incarnation: IncarnationId; term: Term } {
    return { range: this.config.range, from: this.self, to, incarnation: this.config.incarnation, term: this.#term }
  }

  /** Sends the message immediately if the current term and vote are durable, and otherwise once they are. */
  send(message: Message): void {
    if (this.isHardStateDurable) this.outbox.sendNow(message)
    else this.outbox.sendAfterPersist(message)
  }

  decodeConfiguration(payload: Uint8Array): Configuration {
    return this.#ports.decodeConfiguration(payload)
  }

  #learnConfiguration({ index, kind, payload }: Entry): void {
    assert(kind === 'configuration', 'not a configuration', index, kind)
    this.configurations.append(index, this.decodeConfiguration(payload))
  }

  #randomElectionTimeout(): number {
    const { electionTicksMin, electionTicksMax } = this.config
    const lateTicks = this.eligibility.campaignsLate ? LATE_TIMEOUTS * electionTicksMax : 0
    return electionTicksMin + lateTicks + randomBelow(this.#ports.random, electionTicksMax - electionTicksMin)
  }
}
