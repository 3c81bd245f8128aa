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
  Entry,
  Eligibility,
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

/** Election timeouts by which a replica with `campaignsLate` campaigns later than the others. */
const LATE_TIMEOUTS = 2

/** What a peer without a leader reported in its latest pre-vote request (see leaderless.ts). */
interface LeaderlessPeer {
  /** The peer does not lead in this term or any earlier one, and never will. */
  readonly term: Term
  readonly lastTerm: number
  readonly lastIndex: number
}

/**
 * The state of one replica and its few transitions: terms and commits only rise, there is one vote per term, and
 * committed entries stay. What each role does is in election.ts, follower.ts, leader.ts and replication.ts.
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
  /** Ticks since a leader was heard, a vote was granted, or the role changed. */
  electionElapsed = 0
  /** Nothing is due, and ticks only advance the clock (see rest.ts). */
  isQuiescent = false
  /** The boot of its present leader, if it has rested under it. */
  quiescedLeaderIncarnation: IncarnationId | null = null
  #electionTimeout: number
  /**
   * Until this tick a leader may hold a lease that this replica confirmed, so it grants only votes that are exempt (see
   * `Vote.transfer`).
   */
  #inLeaseUntilTick: number
  /** Until this tick it tells the others that it waits for a leader, unless it has heard from one. */
  readonly #startupUntilTick: number
  /** Other replicas that have said that they wait for a leader, since a leader was last heard. */
  readonly leaderlessPeers = new Map<ReplicaId, LeaderlessPeer>()
  readonly #votesKnown: boolean
  eligibility: Eligibility = { mayCampaign: true, mayAssist: true, campaignsLate: false, needsSnapshot: false }
  /** The voter for which this replica campaigns or leads; null: for itself. See `Fitness.mayAssist`. */
  assistedVoter: ReplicaId | null = null
  /** Until this tick it votes only for `to`. */
  readonly #voteRestriction: { readonly to: ReplicaId | null; readonly untilTick: number } | null
  #term: Term
  #vote: ReplicaId | null
  #commit: LogIndex
  #applied: LogIndex
  #allPersisted: LogIndex

  constructor(config: RaftConfig, initial: InitialState, reader: LogReader, ports: RaftPorts) {
    assert(config.electionTicksMin > config.heartbeatTicks, 'an election timeout must outlast a heartbeat')
    assert(config.electionTicksMax > config.electionTicksMin, 'election timeouts need room to differ')
    assert(config.appendMessagesInFlightMax > 0 && config.appendBytesInFlightMax > 0, 'the append window is closed')
    assert(initial.lastTerm <= initial.hardState.term, 'the log is ahead of the term', initial.lastTerm)
    this.config = config
    this.clock = initial.tick ?? 0
    this.#ports = ports
    this.log = new RaftLog(initial, reader, ports.entryCache)
    this.#term = initial.hardState.term
    this.#vote = initial.hardState.vote
    this.#applied = initial.applied
    this.#allPersisted = NO_INDEX
    this.#votesKnown = initial.votesKnown ?? false
    // The stored commit is a hint: it may be older than what was applied, or point behind a log whose tail was lost.
    this.#commit = Math.max(initial.applied, Math.min(initial.hardState.commit, initial.lastIndex)) as LogIndex
    this.writes = new WriteTracker(initial, this.#commit)
    this.configurations = new ConfigurationHistory(initial.configuration)
    for (const index of initial.configurationEntries) {
      assert(index > initial.applied && index <= initial.lastIndex, 'a configuration outside of the log', index)
      this.#learnConfiguration(this.log.read({ from: index, to: index, bytesMax: 0 })[0]!)
    }
    this.configurations.committed(this.#commit)
    const { start } = initial
    this.#startupUntilTick = start.kind === 'follow' ? this.clock + config.electionTicksMin : this.clock
    this.#inLeaseUntilTick = this.#startupUntilTick
    this.#voteRestriction = start.kind === 'yield' ? { to: start.to, untilTick: this.clock + config.electionTicksMin } : null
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

  get leader(): ReplicaId | null {
    if (this.state.role === 'leader') return this.self
    return this.state.role === 'follower' ? this.state.leader : null
  }

  get leadership(): Leadership {
    return { role: this.state.role, term: this.#term, leader: this.leader }
  }

  /** The last one in the log, committed or not. */
  get configuration(): Configuration {
    return this.configurations.current
  }

  /** The replica was created to receive a snapshot: it has no configuration yet and rejects appends. */
  get isUninitialized(): boolean {
    return this.configuration.voters.length === 0
  }

  /** It grants no votes: an empty replica may have forgotten a vote under its id, unless its node knows that there was none. */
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

  /** Ticks until the election timeout, if nothing resets it. */
  get ticksUntilElectionTimeout(): number {
    return this.#electionTimeout - this.electionElapsed
  }

  /**
   * Whether this replica must ignore candidates (leader stickiness): it leads, or heard from a leader less than the
   * shortest election timeout ago (thesis 4.2.3), or may have done so before it restarted. Only the time counts, not
   * who leads now: a leader's lease depends on it even after this replica has learned of a later term (thesis 6.4.1).
   */
  get isInLease(): boolean {
    return this.state.role === 'leader' || this.clock < this.#inLeaseUntilTick
  }

  /** It started less than an election timeout ago and knows no leader. */
  get isStartingUp(): boolean {
    return this.clock < this.#startupUntilTick && this.state.role === 'follower' && this.state.leader === null
  }

  /** The oldest unfinished write is older than an election timeout. A leader with such a disk would stall the range. */
  get isDiskStalled(): boolean {
    const since = this.writes.oldestSinceTick
    return since !== null && this.clock - since >= this.config.electionTicksMin
  }

  /** A voter with an intact log and state, or one that assists such a voter, and a disk that responds. */
  get mayCampaign(): boolean {
    const isEligible = this.eligibility.mayCampaign || this.assistedVoter !== null
    return this.configurations.mayBeVoter(this.self) && isEligible && !this.isDiskStalled
  }

  mayVoteFor(candidate: ReplicaId): boolean {
    return this.#voteRestriction === null || this.clock >= this.#voteRestriction.untilTick || this.#voteRestriction.to === candidate
  }

  /** Restarts the election timeout with a new random length, so that replicas that split the votes do not do so again. */
  resetElectionTimer(): void {
    this.electionElapsed = 0
    this.#electionTimeout = this.#randomElectionTimeout()
  }

  /**
   * Another replica campaigns in vain, as this one has more entries: it campaigns soon, without waiting for the end of its own timeout.
   * If several have more, they should not do so at the same moment.
   */
  expediteCampaign(candidate: ReplicaId, afterTicks = 0): void {
    const { mayCampaign, mayAssist, campaignsLate } = this.eligibility
    if (this.state.role !== 'follower' || campaignsLate || !(mayCampaign || mayAssist)) return
    if (!mayCampaign) this.assistedVoter = candidate
    this.isQuiescent = false
    const rivals = Math.max(1, this.configuration.voters.length - 2)
    this.#electionTimeout = Math.min(this.#electionTimeout, this.electionElapsed + afterTicks + 1 + randomBelow(this.#ports.random, rivals))
  }

  /** Its timeout ends as soon as the others, who have heard the same heartbeats, are no longer bound. */
  campaignAfterLease(): void {
    this.#electionTimeout = this.electionElapsed + 1 + Math.max(0, this.#inLeaseUntilTick - this.clock)
  }

  /** Its timeout leaves another one the time to campaign soon, and to ask twice. */
  campaignAfterSuccessor(): void {
    const { electionTicksMin, heartbeatTicks } = this.config
    this.#electionTimeout = Math.max(this.#electionTimeout, electionTicksMin + 2 * heartbeatTicks)
  }

  /** It is bound as if it had heard its leader at `tick`. */
  extendLeaseFrom(tick: number): void {
    this.#inLeaseUntilTick = Math.max(this.#inLeaseUntilTick, tick + this.config.electionTicksMin)
  }

  /** It owes its leader nothing any more. What it may have promised before its start stays. */
  releaseLease(): void {
    this.#inLeaseUntilTick = this.#startupUntilTick
  }

  /** Promises nothing, so it does not wait for the disk, which may hang. */
  sendUnquiesce(other: ReplicaId): void {
    this.outbox.sendNow({ type: 'unquiesce', ...this.envelope(other) })
  }

  moveToTerm(term: Term): void {
    assert(term > this.#term, 'the term does not rise', term, this.#term)
    this.#term = term
    this.#vote = null
    this.outbox.dropPendingResponses()
  }

  voteFor(replica: ReplicaId): void {
    assert(this.#vote === null || this.#vote === replica, 'a second vote in a term', this.#term, this.#vote, replica)
    this.#vote = replica
  }

  /**
   * The only way back to follower from any role. The vote of the current term is kept: forgetting it would allow a
   * second one.
   */
  becomeFollower({ term, leader }: { term: Term; leader: ReplicaId | null }): void {
    assert(leader !== this.self, 'a replica follows itself', leader)
    if (this.state.role === 'leader') this.outbox.failReads(this.state.reads.abandon())
    if (term !== this.#term) this.moveToTerm(term)
    else if (this.state.role === 'leader') {
      for (const { replica, quiesceRound } of this.state.peers.values()) if (quiesceRound > 0) this.sendUnquiesce(replica)
    }
    this.isQuiescent = false
    this.quiescedLeaderIncarnation = null
    this.state = { role: 'follower', leader }
    this.assistedVoter = null
    this.resetElectionTimer()
  }

  /** The leader of the current term was heard from. */
  follow(leader: ReplicaId): void {
    assert(this.state.role !== 'leader', 'two leaders in one term', this.#term, leader, this.self)
    this.#inLeaseUntilTick = this.clock + this.config.electionTicksMin
    if (this.leaderlessPeers.size > 0) this.leaderlessPeers.clear()
    this.isQuiescent = false
    this.assistedVoter = null
    if (this.state.role === 'follower' && this.state.leader !== null) {
      assert(this.state.leader === leader, 'two leaders in one term', this.#term, this.state.leader, leader)
      this.electionElapsed = 0
      // `hurry` or `campaignSoon` has cut the timeout short: it would vote for itself within the lease that it confirms now.
      if (this.#electionTimeout < this.config.electionTicksMin) this.resetElectionTimer()
    } else {
      this.becomeFollower({ term: this.#term, leader })
    }
  }

  commitTo(index: LogIndex): void {
    assert(index > this.#commit, 'the commit goes back', index, this.#commit)
    assert(index <= this.log.lastIndex, 'commits what it does not have', index, this.log.lastIndex)
    this.#commit = index
    this.configurations.committed(index)
    this.releaseLogMemory()
  }

  appliedTo(index: LogIndex): void {
    assert(index >= this.#applied && index <= this.#commit, 'applied out of order', index, this.#applied, this.#commit)
    this.#applied = index
    this.releaseLogMemory()
  }

  releaseLogMemory(): void {
    const index = Math.min(this.#commit, this.writes.persistedIndex) as LogIndex
    this.log.markStable({ index, evictTo: Math.min(this.#applied, this.#allPersisted) as LogIndex })
  }

  /** Keeps the highest index reported. One above what is persisted here cannot be right. */
  learnAllPersisted(index: LogIndex): void {
    if (index <= this.#allPersisted || index > this.writes.persistedIndex) return
    this.#allPersisted = index
    this.releaseLogMemory()
  }

  /** Replaces the log from entries[0].index on. */
  acceptEntries(entries: readonly Entry[]): void {
    const first = entries[0]!.index
    assert(first > this.#commit, 'a committed entry is replaced', first, this.#commit)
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

  /** The payload of a damaged log entry was restored from another replica. */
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

  /** Sends at once if the current term and vote are on disk, else after the write that makes them durable. */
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
