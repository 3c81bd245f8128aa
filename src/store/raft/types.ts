import type { IncarnationId, LogIndex, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Random } from '../../common/base/ports.js'
import type { EntryCache } from './entry-cache.js'

/** What an entry contains. An unknown kind stops the replica: skipping it would make replicas differ. */
export type EntryKind = 'noop' | 'commands' | 'configuration'

/** One log entry. Immutable, as it is shared between log, network and state machine. `payload` owns its memory. */
export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  /** The highest version in the entry; strictly increasing along a range's log. */
  readonly timestamp: Version
  readonly kind: EntryKind
  readonly payload: Uint8Array
}

/** What must be on disk before this replica sends messages that depend on it (thesis figure 3.1). `commit` is only a hint. */
export interface HardState {
  readonly term: Term
  readonly vote: ReplicaId | null
  readonly commit: LogIndex
}

/** The members of the group. `outgoing` is the old voter set during a joint change (thesis 4.3), else empty. */
export interface Configuration {
  readonly voters: readonly ReplicaId[]
  readonly outgoing: readonly ReplicaId[]
  readonly learners: readonly ReplicaId[]
}

interface Envelope {
  readonly range: RangeId
  readonly from: ReplicaId
  readonly to: ReplicaId
  /** Boot of the sending node. State learned from one boot says nothing about the next. */
  readonly incarnation: IncarnationId
  readonly term: Term
}

/**
 * Asks whether an election could be won, without raising any term (thesis 9.6). `term` is the one in which the sender
 * would campaign.
 */
export interface PreVote extends Envelope {
  readonly type: 'preVote'
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export interface PreVoteReply extends Envelope {
  readonly type: 'preVoteReply'
  readonly granted: boolean
}

export interface Vote extends Envelope {
  readonly type: 'vote'
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /**
   * Exempts the request from leader stickiness: the leader asked for the election, or a split's new range starts where
   * its parent's leader is, or it is certain that there is no leader (leaderless.ts).
   */
  readonly transfer: boolean
}

export interface VoteReply extends Envelope {
  readonly type: 'voteReply'
  readonly granted: boolean
}

export interface Append extends Envelope {
  readonly type: 'append'
  readonly previousIndex: LogIndex
  readonly previousTerm: Term
  readonly entries: readonly Entry[]
  readonly commit: LogIndex
  /** Every replica has the log on disk up to this index, so entries up to it are no longer needed. */
  readonly allPersisted: LogIndex
}

/** Sent after the fsync of the entries that it acknowledges. */
export interface AppendAccepted extends Envelope {
  readonly type: 'appendAccepted'
  readonly matchIndex: LogIndex
}

/**
 * `hintIndex`, `hintTerm`: the follower's last entry whose term is at most that of the rejected one. It lets the leader
 * skip a whole term per round trip.
 */
export interface AppendRejected extends Envelope {
  readonly type: 'appendRejected'
  readonly rejectedIndex: LogIndex
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
  /**
   * The follower has no configuration yet: it takes no appends before it has a snapshot, which also decides where the
   * log continues.
   */
  readonly needsSnapshot: boolean
}

/** `round` numbers the leader's heartbeat rounds in its term, from 1. A reply confirms every round up to it; 0 confirms none. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  readonly commit: LogIndex
  readonly allPersisted: LogIndex
  readonly round: number
  /** The leader is idle: a follower that has its whole log may stop its timer (see rest.ts). */
  readonly quiesce?: boolean
}

export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeatReply'
  readonly round: number
  /** Shows the leader that a follower lost entries or missed appends. */
  readonly lastIndex: LogIndex
  /** The follower's state is missing or damaged. Its log may be intact, so it goes on acknowledging while a snapshot is sent. */
  readonly needsSnapshot: boolean
  /** It has stopped its timer. */
  readonly quiesce?: boolean
}

/** From the leader to the voter that is to take over, which has the whole log: campaign at once (thesis 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow'
}

/** The sender is awake and misses a leader's heartbeats. Changes no term (see rest.ts). */
export interface Unquiesce extends Envelope {
  readonly type: 'unquiesce'
}

export type Message =
  | PreVote
  | PreVoteReply
  | Vote
  | VoteReply
  | Append
  | AppendAccepted
  | AppendRejected
  | Heartbeat
  | HeartbeatReply
  | TimeoutNow
  | Unquiesce

/**
 * Reads log entries that are no longer in the core's memory. Synchronous: reads are bounded and mostly served by the
 * page cache.
 */
export interface LogReader {
  /** Entries from..to (inclusive), at least one, cut off after `bytesMax` of payload. */
  entries(bounds: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[]
  /** Term of an entry at or above the truncation point. */
  term(index: LogIndex): Term
}

export interface RaftConfig {
  readonly range: RangeId
  readonly replica: ReplicaId
  readonly incarnation: IncarnationId
  readonly heartbeatTicks: number
  /** Every election timeout is drawn uniformly from [min, max). */
  readonly electionTicksMin: number
  readonly electionTicksMax: number
  readonly appendMessagesInFlightMax: number
  readonly appendBytesInFlightMax: number
  /** Payload bytes in one append message; a single larger entry is sent alone. */
  readonly appendBytesMax: number
  /** Payload bytes from which on a peer's entries are not deferred (see deferral.ts); 0: they never are. */
  readonly deferredBytesMax: number
  /**
   * A leader takes no more commands while this many payload bytes of its term wait to be committed. The last one
   * accepted may exceed it.
   */
  readonly uncommittedBytesMax: number
  readonly onLimitHit: Limits['hit']
}

/** What a replica starts with: read from disk, or given by the split or the bootstrap that created it. */
export interface InitialState {
  readonly hardState: HardState
  /**
   * As of `applied`. Without voters the replica has no state yet and waits for a snapshot; until then it votes only if
   * `votesKnown` is set.
   */
  readonly configuration: Configuration
  /**
   * Default false. The node's log proves that no vote or acknowledgement was given under this replica id except what is
   * in `hardState`. So the replica may vote before it has a state.
   */
  readonly votesKnown?: boolean
  /**
   * Indexes of the 'configuration' entries above `applied`, ascending. Their entries are read through the LogReader;
   * the last one is in effect.
   */
  readonly configurationEntries: readonly LogIndex[]
  /** The last truncated entry; (0, 0) if nothing was truncated. */
  readonly truncated: { readonly index: LogIndex; readonly term: Term }
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  readonly lastTimestamp: Version
  readonly applied: LogIndex
  /**
   * The node's clock in ticks at the start. Default 0. Leaders with the same clock send their heartbeats in the same
   * ticks, and so in one frame.
   */
  readonly tick?: number
  /**
   * How the replica behaves at first.
   *
   * - 'follow': for one election timeout it neither votes nor campaigns, because it may have confirmed a leader's lease
   *   before it stopped. Exempt are elections that the leader asked for, or when there is certainly no leader.
   * - 'campaign': at once and without pre-vote, as it is on the node that leads the range it was split from.
   * - 'yield': for one election timeout it votes only for `to`. No other replica may lead the new range while the
   *   parent's leader may still serve reads of its keys.
   */
  readonly start:
    | { readonly kind: 'follow' }
    | { readonly kind: 'campaign' }
    | { readonly kind: 'yield'; readonly to: ReplicaId | null }
}

/** What a replica can do at present. */
export interface Eligibility {
  /** False: it votes and acknowledges, but does not campaign, and gives up leadership. */
  readonly mayCampaign: boolean
  /**
   * If it may not campaign for itself: it still may for a voter that can't be elected because it has fewer entries. It
   * then leads only until that voter has all of them, and hands leadership over.
   */
  readonly mayAssist: boolean
  /** It campaigns only if no other replica has done so for a while. */
  readonly campaignsLate: boolean
  readonly needsSnapshot: boolean
}

/** The position of a staged snapshot, for `restore`. `configuration` is the one as of `index`. */
export interface SnapshotPoint {
  readonly index: LogIndex
  readonly term: Term
  readonly timestamp: Version
  readonly configuration: Configuration
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/**
 * The effects of everything passed in since the last takeReady. The caller must
 * 1. hand `sendNow` to the network at any time,
 * 2. write `hardState`, the switch to the `restored` snapshot, and then `entries` (which replace everything from
 *    entries[0].index on),
 *    in one batch, and fsync,
 * 3. then send `sendAfterPersist`, and call `persisted(...)` with what it wrote.
 *
 * The Readies of a replica are persisted in the order taken; several may be in flight.
 */
export interface Ready {
  readonly sendNow: readonly Message[]
  readonly hardState: HardState | null
  /** There is a new term or vote, or entries, or a snapshot. A new commit index alone need not be synced. */
  readonly mustSync: boolean
  /**
   * The log restarts here: the snapshot replaces everything up to this entry; later entries stay only if they follow
   * it. Comes with `hardState` and `mustSync`, and before `entries`, which all have higher indexes.
   */
  readonly restored: { readonly index: LogIndex; readonly term: Term } | null
  readonly entries: readonly Entry[]
  readonly sendAfterPersist: readonly Message[]
  /** Confirmed reads: serve them once `index` is applied. */
  readonly reads: readonly { readonly context: number; readonly index: LogIndex }[]
  /** Reads that this replica can no longer confirm, as it lost leadership. */
  readonly failedReads: readonly number[]
  /**
   * Stream each of them a snapshot, and call `snapshotSent` with the result, whatever it is: until then no other one is
   * asked for.
   */
  readonly snapshots: readonly ReplicaId[]
  /** Set when role, leader or term changed. */
  readonly leadership: Leadership | null
}

export interface Leadership {
  readonly role: Role
  readonly term: Term
  readonly leader: ReplicaId | null
}

/** For status pages and checkers. */
export interface RaftStatus extends Leadership {
  readonly commit: LogIndex
  readonly lastIndex: LogIndex
  readonly persisted: LogIndex
  readonly allPersisted: LogIndex
  /** The last one in the log, committed or not. */
  readonly configuration: Configuration
  readonly isTransferring: boolean
  readonly progress: readonly {
    readonly replica: ReplicaId
    readonly match: LogIndex
    readonly next: LogIndex
    readonly state: 'probe' | 'replicate' | 'snapshot'
    /** Its log ends before what it has acknowledged, so it no longer counts towards majorities in this term. */
    readonly hasLostEntries: boolean
    /** It has no state, by its last answer to a heartbeat. Its log may be complete. */
    readonly needsSnapshot: boolean
    /** Ticks since it last answered. */
    readonly silentTicks: number
  }[]
}

/** What a node knows about the nodes of a range's other replicas. Two nodes are in contact while each hears the other. */
export interface Liveness {
  /** The boot of the replica's node; null: it is not in contact. */
  incarnationOf(replica: ReplicaId): IncarnationId | null
  /** Ticks since the last beat that showed it in contact. */
  silentTicks(replica: ReplicaId): number
  /** Its node is lost, and no message has come from there for the shortest election timeout in real time. */
  isLeaseOver(replica: ReplicaId): boolean
  /** Whether the node of `witness` is in contact, and says that it hears that of `replica`. */
  canReach(witness: ReplicaId, replica: ReplicaId): boolean
}

/** What the node provides to a replica. */
export interface RaftPorts {
  readonly random: Random
  readonly liveness: Liveness
  /** Shared by all replicas of the node. */
  readonly entryCache: EntryCache
  /**
   * The timestamp for the next entry that this replica proposes. Must be higher than `above`, the timestamp of its last
   * entry.
   */
  nextTimestamp(above: Version): Version
  /** Decodes the payload of an entry of kind 'configuration'. */
  decodeConfiguration(payload: Uint8Array): Configuration
}
