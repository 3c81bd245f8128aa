import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { Progress } from './progress.js'
import type { ReadRounds } from './reads.js'

// The in-memory state of each Raft role. "Thesis" is Ongaro's Raft dissertation. A quiescent range is idle, and has
// stopped its heartbeats and timers (see quiescence.ts).

export interface Follower {
  readonly role: 'follower'
  readonly leader: ReplicaId | null
}

/** Checks whether it could win an election before incrementing its term (thesis 9.6). */
export interface PreCandidate {
  readonly role: 'preCandidate'
  readonly votes: Map<ReplicaId, boolean>
}

export interface Candidate {
  readonly role: 'candidate'
  /** Includes its own vote once that is durable. */
  readonly votes: Map<ReplicaId, boolean>
  /** Whether voters should ignore the current leader's lease, as in a leadership transfer (see `Vote.transfer`). */
  readonly transfer: boolean
  /**
   * Whether this election replaces the failed leader of a quiescent range, and skipped pre-vote. Many such elections
   * run together, so the candidate waits longer before it first resends its requests. That resend clears the flag.
   */
  isFromQuiescence: boolean
}

export interface Leader {
  readonly role: 'leader'
  /** All other replicas of the current configuration. */
  readonly peers: Map<ReplicaId, Progress>
  /** The first entry of this term. Until it is committed, no reads are served (thesis 6.4, 3.6.2). */
  readonly noopIndex: LogIndex
  /**
   * Until this tick, heartbeats are sent only for reads. When a node fails, thousands of quiescent ranges may hold
   * elections together. The winners pause their periodic heartbeats, which would delay the remaining elections.
   */
  readonly heartbeatsPausedUntil: number
  readonly reads: ReadRounds
  /** The leadership transfer in progress. It blocks proposals, and is aborted at `untilTick`. */
  transfer: { readonly to: ReplicaId; readonly untilTick: number } | null
  /** Whether lease reads are allowed. False once a transfer has started, because its election ignores the lease. */
  mayLease: boolean
  /** Payload bytes of the uncommitted entries of this term. */
  uncommittedBytes: number
  /** The next takeReady sends heartbeats. */
  heartbeatDue: boolean
  /** The next takeReady sends appends to the peers that can take them. */
  appendsDue: boolean
  /**
   * Set while heartbeats ask the followers to quiesce. It holds the indexes that these heartbeats announce, and the
   * first heartbeat round that asked at those indexes.
   */
  quiesceOffer: { readonly round: number; readonly commit: LogIndex; readonly allPersisted: LogIndex } | null
}

/** A replica's role, with the volatile state that exists only in that role. */
export type RoleState = Follower | PreCandidate | Candidate | Leader
