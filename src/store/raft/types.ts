import type { IncarnationId, LogIndex, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Random } from '../../common/base/ports.js'
import type { EntryCache } from './entry-cache.js'

// The messages, settings and ports of the Raft module. Start with `Ready`, its contract with the caller. "Thesis" is
// Ongaro's Raft dissertation, a version is an MVCC timestamp, and an idle range "quiesces" by stopping its heartbeats.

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
  /** The incarnation of the sending node. It changes with every restart, which resets the leader's `Progress`. */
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
   * Makes voters ignore the leader lease. It is set for a leadership transfer, for the first election after a split (on
   * the parent leader's node), and when there is certainly no leader (leaderless.ts).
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
  /** Every replica has persisted the log up to this index, so no peer will need these entries again. */
  readonly allPersisted: LogIndex
}

/** Sent after the fsync of the entries that it acknowledges. */
export interface AppendAccepted extends Envelope {
  readonly type: 'appendAccepted'
  readonly matchIndex: LogIndex
}

/**
 * The log did not match. `hintIndex` and `hintTerm` identify the follower's last entry whose term is at most the
 * append's `previousTerm`, which lets the leader skip a whole term per round trip.
 */
export interface AppendRejected extends Envelope {
  readonly type: 'appendRejected'
  readonly rejectedIndex: LogIndex
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
  /** The follower is uninitialized, and rejects all appends until it has received a snapshot. */
  readonly needsSnapshot: boolean
}

/** `round` numbers the leader's heartbeat rounds in its term, from 1. A reply confirms every round up to it; 0 confirms none. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  readonly commit: LogIndex
  readonly allPersisted: LogIndex
  readonly round: number
  /** The leader is idle, and asks a caught-up follower to quiesce (see quiescence.ts). */
  readonly quiesce?: boolean
}

export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeatReply'
  readonly round: number
  /** Shows the leader that a follower lost entries or missed appends. */
  readonly lastIndex: LogIndex
  /** The follower's state is missing or corrupt. Its log may be intact, so it keeps acknowledging appends. */
  readonly needsSnapshot: boolean
  /** The follower has quiesced. */
  readonly quiesce?: boolean
}

/** Tells the caught-up target of a leadership transfer to campaign immediately (thesis 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow'
}

/** Asks the recipient to leave quiescence. The term is ignored (see quiescence.ts). */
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
  /** Returns the entries from `from` to `to` inclusive, limited to `bytesMax` of payload but always at least one. */
  entries(bounds: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[]
  /** Term of an entry at or above the truncation point. */
  term(index: LogIndex): Term
}

export interface RaftConfig {
  readonly range: RangeId
  readonly replica: ReplicaId
  readonly incarnation: IncarnationId
  readonly heartbeatTicks: number
  /** Each election timeout is chosen uniformly at random from [min, max). */
  readonly electionTicksMin: number
  readonly electionTicksMax: number
  readonly appendMessagesInFlightMax: number
  readonly appendBytesInFlightMax: number
  /** The payload limit of one append message. A single larger entry is sent alone. */
  readonly appendBytesMax: number
  /**
   * A leader accepts no more commands while this many payload bytes of its term are uncommitted. The last accepted
   * proposal may overshoot the limit.
   */
  readonly uncommittedBytesMax: number
  /** Called with the name of a limit whenever it is reached. */
  readonly onLimitHit: Limits['hit']
}

/** What a replica starts with: read from disk, or given by the split or the bootstrap that created it. */
export interface InitialState {
  readonly hardState: HardState
  /**
   * The configuration as of `applied`. It has no voters if the replica is uninitialized, that is, waiting for its first
   * snapshot.
   */
  readonly configuration: Configuration
  /**
   * True if the node's WAL proves that this replica id has never voted or acknowledged anything beyond `hardState`. The
   * replica may then vote while uninitialized. Defaults to false.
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
   * How the replica behaves during its first election timeout.
   *
   * - 'follow': it neither votes nor campaigns, because it may have confirmed a leader's lease before it restarted.
   *   Elections with `Vote.transfer` are exempt.
   * - 'campaign': it campaigns immediately, without pre-vote. Used after a split, on the node of the parent's leader.
   * - 'yield': it votes only for `to`. Used after a split on the other nodes, which must not lead the new range while
   *   the parent's leader may still serve reads of its keys.
   */
  readonly start:
    | { readonly kind: 'follow' }
    | { readonly kind: 'campaign' }
    | { readonly kind: 'yield'; readonly to: ReplicaId | null }
}

/** Restrictions that the store puts on a replica's part in elections, for example because its state is corrupt. */
export interface Eligibility {
  /** If false, the replica steps down and does not campaign. It still votes and acknowledges appends. */
  readonly mayCampaign: boolean
  /**
   * Allows a replica without `mayCampaign` to campaign on behalf of another voter. Suppose that A has the longest log
   * but a corrupt state, B is intact but behind, and C is down. B cannot win A's vote, so the range would stay
   * leaderless. Instead A leads just until B has caught up, and then transfers leadership to it.
   */
  readonly mayAssist: boolean
  /** Lengthens the election timeout, so that other replicas campaign first. */
  readonly campaignsLate: boolean
  /** The state machine's data is missing or corrupt, so the replica asks its leader for a snapshot. */
  readonly needsSnapshot: boolean
}

/** The last log entry that a received snapshot covers, and the configuration as of that entry. */
export interface SnapshotPoint {
  readonly index: LogIndex
  readonly term: Term
  readonly timestamp: Version
  readonly configuration: Configuration
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/**
 * The effects of all input since the last `takeReady`. The caller must:
 * 1. Send `sendNow`, at any time.
 * 2. Write `hardState`, the switch to the `restored` snapshot, and `entries` in one batch, and fsync. The entries
 *   overwrite the log from the first one's index on.
 * 3. Then send `sendAfterPersist`, and call `Raft.persisted` with what it wrote.
 *
 * Several of these may be in flight for one replica, but they must be persisted in order.
 */
export interface Ready {
  readonly sendNow: readonly Message[]
  readonly hardState: HardState | null
  /** True for a new term, vote, entry or snapshot. A new commit index alone needs no fsync. */
  readonly mustSync: boolean
  /**
   * The position of a restored snapshot, which replaces the log up to there. Later entries on disk are kept only if the
   * log contains this position. Implies `hardState` and `mustSync`; all `entries` have higher indexes.
   */
  readonly restored: { readonly index: LogIndex; readonly term: Term } | null
  readonly entries: readonly Entry[]
  readonly sendAfterPersist: readonly Message[]
  /** Confirmed reads: serve them once `index` is applied. */
  readonly reads: readonly { readonly context: number; readonly index: LogIndex }[]
  /** Reads that this replica can no longer confirm, as it lost leadership. */
  readonly failedReads: readonly number[]
  /**
   * The peers to send a snapshot to. Always call `Raft.reportSnapshot` afterwards, even on failure, or the peer will
   * not get another one.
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

/** A snapshot of a replica's Raft state, including a leader's view of its peers. */
export interface RaftStatus extends Leadership {
  readonly commit: LogIndex
  readonly lastIndex: LogIndex
  readonly persisted: LogIndex
  readonly allPersisted: LogIndex
  /** The latest configuration in the log, whether committed or not. */
  readonly configuration: Configuration
  readonly isTransferring: boolean
  readonly progress: readonly {
    readonly replica: ReplicaId
    readonly match: LogIndex
    readonly next: LogIndex
    readonly state: 'probe' | 'replicate' | 'snapshot'
    /** The peer has lost entries that it acknowledged, so it no longer counts towards quorums in this term. */
    readonly hasLostEntries: boolean
    /** The peer's latest heartbeat reply said that its state is missing. Its log may still be complete. */
    readonly needsSnapshot: boolean
    /** Ticks since the peer last replied. */
    readonly silentTicks: number
  }[]
}

/**
 * The node-level failure detector, addressed by replica id. Two nodes are "in contact" while each receives the other's
 * node heartbeats.
 */
export interface Liveness {
  /** The incarnation of the replica's node, or null if it is not in contact. */
  incarnationOf(replica: ReplicaId): IncarnationId | null
  /** Ticks since the replica's node was last known to be in contact. */
  silentTicks(replica: ReplicaId): number
  /** Whether the replica's node is unreachable and has sent nothing for the minimum election timeout, in real time. */
  isLeaseOver(replica: ReplicaId): boolean
  /** Whether the node of `witness` is in contact, and reports receiving heartbeats from the node of `replica`. */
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
