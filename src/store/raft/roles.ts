import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { Progress } from './progress.js'
import type { ReadRounds } from './reads.js'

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
  /** True if the candidate skipped pre-vote on leaving quiescence, until it first retries its vote requests. */
  isFromQuiescence: boolean
}

export interface Leader {
  readonly role: 'leader'
  /** All other replicas of the current configuration. */
  readonly peers: Map<ReplicaId, Progress>
  /** The first entry of this term. Until it is committed, no reads are served (thesis 6.4, 3.6.2). */
  readonly noopIndex: LogIndex
  /**
   * Until this tick, heartbeats are sent only for reads. After a failover of quiescent ranges, periodic ones would
   * delay other ranges' elections, and could not offer quiescence before the no-op commits anyway.
   */
  readonly heartbeatsPausedUntil: number
  readonly reads: ReadRounds
  /** The leadership transfer in progress. It blocks proposals, and is aborted at `untilTick`. */
  transfer: { readonly to: ReplicaId; readonly untilTick: number } | null
  /** False after the first transfer of the term: another replica may then be elected within a lease. */
  mayLease: boolean
  /** Payload bytes of the uncommitted entries of this term. */
  uncommittedBytes: number
  /** The next takeReady sends heartbeats. */
  heartbeatDue: boolean
  /** The next takeReady sends appends to the peers that can take them. */
  appendsDue: boolean
  /** Heartbeats since `round` have asked followers to quiesce at these indexes (see quiescence.ts). */
  quiesceOffer: { readonly round: number; readonly commit: LogIndex; readonly allPersisted: LogIndex } | null
}

/** A replica's role, with the volatile state that exists only in that role. */
export type RoleState = Follower | PreCandidate | Candidate | Leader
