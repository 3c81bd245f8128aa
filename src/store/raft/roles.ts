import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { Progress } from './progress.js'
import type { ReadRounds } from './reads.js'

export interface Follower {
  readonly role: 'follower'
  readonly leader: ReplicaId | null
}

/** Asks whether an election could be won, without raising its term (thesis 9.6). Only the first answer of each replica counts. */
export interface PreCandidate {
  readonly role: 'preCandidate'
  readonly votes: Map<ReplicaId, boolean>
}

export interface Candidate {
  readonly role: 'candidate'
  /** Includes its own vote once that is durable. */
  readonly votes: Map<ReplicaId, boolean>
  readonly transfer: boolean
  /** It has woken from rest and skipped the pre-vote, and has asked only once. */
  isFromQuiescence: boolean
}

export interface Leader {
  readonly role: 'leader'
  /** All other replicas of the current configuration. */
  readonly peers: Map<ReplicaId, Progress>
  /** The first entry of this term. Until it is committed, no reads are served (thesis 6.4, 3.6.2). */
  readonly noopIndex: LogIndex
  /**
   * Up to this tick it sends heartbeats only for reads. After an election from rest they would hold up the elections of
   * other ranges, and could not offer rest before the first entry is committed.
   */
  readonly heartbeatsPausedUntil: number
  readonly reads: ReadRounds
  /** Leadership is being handed to `to`, and no proposals are taken. Given up at `untilTick`. */
  transfer: { readonly to: ReplicaId; readonly untilTick: number } | null
  /** False after the first transfer of the term: another replica may then be elected within a lease. */
  mayLease: boolean
  /** Payload bytes of the uncommitted entries of this term. */
  uncommittedBytes: number
  /** The next takeReady sends heartbeats. */
  heartbeatDue: boolean
  /** The next takeReady sends appends to the peers that can take them. */
  appendsDue: boolean
  /** Peers that get new entries at once (see deferral.ts). */
  preferred: readonly ReplicaId[]
  /** Some peers have not been sent the last entries yet. */
  hasDeferred: boolean
  /** The next appends go to all peers. */
  isDeferralOver: boolean
  /** Heartbeats from `round` on have offered rest, and told these indexes (see rest.ts). */
  quiesceOffer: { readonly round: number; readonly commit: LogIndex; readonly allPersisted: LogIndex } | null
}

export type RoleState = Follower | PreCandidate | Candidate | Leader
