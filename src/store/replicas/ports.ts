import type { Descriptor, NodeInfo } from '../../common/base/descriptor.js'
import type { IncarnationId, Generation, Key, LogIndex, NodeId, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import type { PlacementOperationKind, PlacementRule } from '../../common/base/placement.js'
import type { PeerInventory, RecoveryRecord } from '../../common/base/recovery.js'
import type { Bookkeeping } from '../kv/types.js'
import type { Entry, Message } from '../raft/types.js'
import type { SnapshotPosition } from '../storage/types.js'

/** Sent by a node that leads a range, or just started, to the leader of the meta range. Repeated until the index has it. */
export interface ReportMessage {
  readonly type: 'report'
  readonly descriptors: readonly Descriptor[]
  readonly nodes: readonly NodeInfo[]
}

/** Asks the meta range's leader for new range ids. `request` identifies the answer. */
export interface AllocateMessage {
  readonly type: 'allocate'
  readonly request: number
  readonly count: number
}

/** `first` null: the node does not lead the meta range, or can't allocate now. */
export interface AllocatedMessage {
  readonly type: 'allocated'
  readonly request: number
  readonly first: number | null
}

/** Sent to all nodes when the record is new, and at the start of every session. */
export interface RecoveredMessage {
  readonly type: 'recovered'
  readonly record: RecoveryRecord
}

/** The sender's disk has no room for writes. Repeated while that lasts. */
export interface DiskFullMessage {
  readonly type: 'full'
}

/** From each node to each other one, every heartbeat interval: it stands in for the heartbeats of resting ranges. */
export interface NodeHeartbeatMessage {
  readonly type: 'beat'
  /** The nodes whose beats the sender gets. */
  readonly hears: readonly NodeId[]
}

// ---- between replicas, besides Raft's: each names the range, the sender's and the receiver's replica ----

interface BetweenReplicas {
  readonly range: RangeId
  readonly from: ReplicaId
  readonly to: ReplicaId
}

/**
 * A follower serves reads at `version`, or is asked to: the leader makes the log reach that version, with an empty
 * entry if necessary, and keeps the history from there on.
 */
export interface AdvanceMessage extends BetweenReplicas {
  readonly type: 'advance'
  readonly version: Version
}

/** Asks for a committed entry whose payload is damaged in the sender's log. */
export interface FetchEntryMessage extends BetweenReplicas {
  readonly type: 'fetchEntry'
  readonly index: LogIndex
  readonly term: Term
}

/** `entry` null: this replica's log no longer has it, or has it damaged too. */
export interface FetchedEntryMessage extends BetweenReplicas {
  readonly type: 'fetchedEntry'
  readonly index: LogIndex
  readonly entry: Entry | null
}

/**
 * Asks for records that are missing in the sender's state, up to version `upTo`. `id` is unique within the sender's
 * boot.
 */
export interface FetchRecordsMessage extends BetweenReplicas {
  readonly type: 'fetchRecords'
  readonly id: number
  /** Asks for journal records of this range with a version above that of `after`. Null: for the records of keys. */
  readonly journal: RangeId | null
  readonly after: SnapshotPosition
  /** The first key that is not wanted; null: there is none. */
  readonly end: Key | null
  readonly upTo: Version
}

/** Records from the asked place on. */
export interface FoundRecords {
  /** Reads below this version may lack records. For a journal: records up to this version may be missing. */
  readonly floor: Version
  /** Where the rest begins; null: these are all. */
  readonly next: SnapshotPosition | null
  /** Encoded like a chunk of a snapshot. */
  readonly bytes: Uint8Array
}

/** `found` null: this replica lacks some of them too. */
export interface FetchedRecordsMessage extends BetweenReplicas {
  readonly type: 'fetchedRecords'
  readonly id: number
  readonly found: FoundRecords | null
}

/** A replica's answer to a `digest` command: the digest of its state at that entry. */
export interface DigestMessage extends BetweenReplicas {
  readonly type: 'digest'
  readonly index: LogIndex
  readonly digest: number
}

/** Offers the range's state at `index` as a snapshot. `id` is unique within the sender's boot. */
export interface SnapshotOfferMessage extends BetweenReplicas {
  readonly type: 'snapshotOffer'
  /** The term in which the sender leads. */
  readonly term: Term
  readonly id: number
  readonly index: LogIndex
  readonly entryTerm: Term
  readonly timestamp: Version
  /** As of `index`. */
  readonly bookkeeping: Bookkeeping
  /** One of `URGENCY`. */
  readonly urgency: number
}

/**
 * Which part of a range's state a replica has: the journal up to version `upTo`, and for keys up to `after`, everything
 * written up to there, as far back as old versions are kept. A snapshot can add the rest.
 */
export interface SnapshotProgress {
  readonly upTo: Version
  /** The last key and version in the order of a snapshot; null: all keys. */
  readonly after: SnapshotPosition | null
}

/** The receiver asks for one chunk. Sequences start at 1. Repeating the last one makes the sender repeat its chunk. */
export interface SnapshotPullMessage extends BetweenReplicas {
  readonly type: 'snapshotPull'
  readonly id: number
  readonly sequence: number
  /** Only with the first pull: what the receiver already has and need not be sent. */
  readonly held: SnapshotProgress | null
  /** Clients use the receiving node, so the snapshot is to be paced. */
  readonly hasCallers: boolean
}

export interface SnapshotChunkMessage extends BetweenReplicas {
  readonly type: 'snapshotChunk'
  readonly id: number
  readonly sequence: number
  readonly last: boolean
  /** The snapshot builds on this, so only a receiver that has it can use the snapshot. */
  readonly since: SnapshotProgress
  /** What the receiver has after this chunk and all before it. */
  readonly held: SnapshotProgress
  /** What it counts against the pace of both nodes, in bytes; 0: it is not paced. */
  readonly cost: number
  /** Encoded by storage (codec/chunk) with its own checksum. At most limits.frameBytesMax. */
  readonly bytes: Uint8Array
}

/** From either side: the transfer ends here, for this reason. */
export interface SnapshotRejectedMessage extends BetweenReplicas {
  readonly type: 'snapshotRefused'
  readonly id: number
  readonly reason: string
}

// ---- about a replica, between nodes ----

interface AboutReplica {
  readonly range: RangeId
  readonly replica: ReplicaId
}

/** This node has no such replica, and does not know that it was removed. */
export interface AbsentMessage extends AboutReplica {
  readonly type: 'absent'
}

/** The replica was removed from its range for good: an applied descriptor does not list it and has a higher `nextReplica`. */
export interface RemovedMessage extends AboutReplica {
  readonly type: 'removed'
  /** Entries that the sender has applied: the range's last splits, and its last entry. */
  readonly committed: Bookkeeping['splits']
}

/**
 * From the leader to a node that reported `absent`. Without a nonce it asks whether the node would accept a new replica
 * of the range. With the nonce of the node's `vacant` answer, the node is to create `replica`, an empty learner.
 */
export interface PlaceMessage {
  readonly type: 'place'
  readonly replica: ReplicaId
  readonly descriptor: Descriptor
  readonly nonce: number | null
}

/**
 * The node has no other replica in the range's span and would accept a new one. The nonce is valid during this boot of
 * the node.
 */
export interface VacantMessage extends AboutReplica {
  readonly type: 'vacant'
  readonly nonce: number
}

/** From a leader to a node without a replica of the range: would it take one? */
export interface InviteMessage {
  readonly type: 'invite'
  readonly descriptor: Descriptor
}

/** It would; the nonce is that of `vacant`. */
export interface InviteAcceptedMessage {
  readonly type: 'willing'
  readonly range: RangeId
  readonly nonce: number
}

/** Was the sender's replica removed? Answered only if it was. */
export interface RemovalCheckMessage extends AboutReplica {
  readonly type: 'doubt'
}

// ---- placement ----

/** From the arranger to each node, every second. `heard`: the survey whose answer it got last; 0: none. */
export interface StatsRequestMessage {
  readonly type: 'survey'
  readonly survey: number
  readonly heard: number
}

export interface RangeStats {
  readonly range: RangeId
  /** In which the sender leads. */
  readonly term: Term
  readonly bytes: number | null
  readonly load: number
  readonly isPinned: boolean
}

export interface StatsResponseMessage {
  readonly type: 'figures'
  readonly survey: number
  readonly domains: readonly string[]
  readonly capacityBytes: number | null
  readonly busyPercent: number
  readonly isFull: boolean
  /** It has a replica besides that of the meta range. */
  readonly hasData: boolean
  /** What has changed since the answer that the arranger got last. */
  readonly ranges: readonly RangeStats[]
}

/** A hint, repeated until it is done. A replica with a newer descriptor than the arranger's ignores it. */
export interface PlacementOperationMessage {
  readonly type: 'order'
  readonly range: RangeId
  readonly generation: Generation
  readonly epoch: number
  readonly kind: PlacementOperationKind
  readonly to: NodeId | null
  readonly voters: readonly NodeId[]
  readonly rule: PlacementRule
}

/** If the receiver leads the range in this term, that is an operator's wish. */
export interface PinMessage {
  readonly type: 'pin'
  readonly range: RangeId
  readonly term: Term
}

export type AllocatorMessage = StatsRequestMessage | StatsResponseMessage | PlacementOperationMessage | PinMessage

export type MoveMessage = AllocatorMessage | InviteMessage | InviteAcceptedMessage | RemovalCheckMessage

export type SnapshotMessage = SnapshotOfferMessage | SnapshotPullMessage | SnapshotChunkMessage | SnapshotRejectedMessage

export type ReplicaMessage =
  | AdvanceMessage
  | FetchEntryMessage
  | FetchedEntryMessage
  | FetchRecordsMessage
  | FetchedRecordsMessage
  | DigestMessage
  | SnapshotMessage

export type PlacementMessage = AbsentMessage | RemovedMessage | PlaceMessage | VacantMessage

export type PeerMessage =
  | Message
  | NodeHeartbeatMessage
  | ReportMessage
  | RecoveredMessage
  | AllocateMessage
  | AllocatedMessage
  | DiskFullMessage
  | ReplicaMessage
  | PlacementMessage
  | MoveMessage

/** A frame from another node. All its messages come from one boot of that node. */
export interface PeerFrame {
  readonly from: NodeId
  readonly incarnation: IncarnationId
  /** The sender's wall clock at the time of sending. */
  readonly wallMs: number
  readonly messages: readonly PeerMessage[]
}

/** Which other nodes this one lets in, and the recoveries that have given some up. */
export interface Roster {
  readonly peers: readonly PeerInventory[]
  /** Whether any other node has ever connected. */
  readonly hasKnownPeers: boolean
  readonly records: readonly RecoveryRecord[]
  readonly durableRecords: readonly RecoveryRecord[]
  isFenced(node: NodeId): boolean
  /** Keeps the record's lost nodes out from now on. Calls `done` when it is on disk, or that has failed. */
  keep(record: RecoveryRecord, done: () => void): void
}

/** Unreliable and unordered; frames that do not fit are dropped. Called at most once per peer and turn. */
export interface PeerTransport {
  send(to: NodeId, messages: readonly PeerMessage[]): void
}
