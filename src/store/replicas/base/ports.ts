import type { Descriptor, NodeInfo } from '../../../common/base/descriptor.js'
import type {
  Generation,
  IncarnationId,
  Key,
  LogIndex,
  NodeId,
  RangeId,
  ReplicaId,
  Term,
  Version,
} from '../../../common/base/ids.js'
import type { PlacementOperationKind, PlacementRule } from '../../../common/base/placement.js'
import type { PeerInventory, RecoveryRecord } from '../../../common/base/recovery.js'
import type { RangeMetadata } from '../../kv/types.js'
import type { Entry, Message } from '../../raft/types.js'
import type { SnapshotPosition } from '../../storage/types.js'
import type { MergeMessage } from './merge-messages.js'
import type { ResolverMessage } from './resolver-messages.js'

// The messages that nodes exchange besides Raft's own, and the injected interfaces ("ports") through which the store
// reaches its peers.
//
// An incarnation is one run of a node's process, from start to exit. A range's change log lists, for each applied Raft
// entry, the keys that it wrote and the outcomes of its requests.

/** Reports descriptors and node addresses to the meta range's leader. Repeated until the meta index contains them. */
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

/**
 * The reply to `allocate`. `first` is the first new id, or null if the node does not lead the meta range or cannot
 * allocate now.
 */
export interface AllocatedMessage {
  readonly type: 'allocated'
  readonly request: number
  readonly first: number | null
}

/** Announces a loss-of-quorum recovery. Sent to all nodes when the record is new, and whenever a peer connects. */
export interface RecoveredMessage {
  readonly type: 'recovered'
  readonly record: RecoveryRecord
}

/** Reports that the sender's disk is full. Repeated for as long as it is. */
export interface DiskFullMessage {
  readonly type: 'full'
  /** Whether the sender has stopped replicating the ranges that can do without it (see `DiskSpace`). */
  readonly isCritical: boolean
  /** Whether the sender cannot store writes because its data files were deleted or replaced, whatever space it has. */
  readonly hasLostFiles: boolean
}

/** The reply to a report of lost files. Only a leader knows which of its voters respond. */
export interface NeededMessage {
  readonly type: 'needed'
  /** The ranges that the sender leads, and that cannot commit without a node that has lost files. */
  readonly ranges: readonly RangeId[]
}

/**
 * Sent by each node to its neighbours once per heartbeat interval. It replaces the Raft heartbeats of quiescent
 * ranges.
 */
export interface NodeHeartbeatMessage {
  readonly type: 'nodeHeartbeat'
  /** The nodes from which the sender currently receives node heartbeats. */
  readonly reachable: readonly NodeId[]
  /** Whether it is sent only because the receiver sends heartbeats. Otherwise it asks for heartbeats in return. */
  readonly isReply: boolean
}

// ---- replica-to-replica messages other than Raft's ----

interface BetweenReplicas {
  readonly range: RangeId
  readonly from: ReplicaId
  readonly to: ReplicaId
}

/**
 * Tells the leader that a follower is serving, or waiting to serve, a read at `version`. The leader advances the Raft
 * log to that version, with an empty entry if necessary, and retains the MVCC history from that version on. For a few
 * seconds it also tells that follower of each commit at once, instead of with the next heartbeat.
 */
export interface AdvanceMessage extends BetweenReplicas {
  readonly type: 'advance'
  readonly version: Version
}

/** Asks for a committed entry whose payload is corrupt in the sender's log. */
export interface FetchEntryMessage extends BetweenReplicas {
  readonly type: 'fetchEntry'
  readonly index: LogIndex
  readonly term: Term
}

/** The reply to `fetchEntry`. `entry` is null if the sender's copy is truncated or also corrupt. */
export interface FetchedEntryMessage extends BetweenReplicas {
  readonly type: 'fetchedEntry'
  readonly index: LogIndex
  readonly entry: Entry | null
}

/**
 * Requests records, up to version `upTo`, that the sender lost to corruption. `id` is unique within the sender's
 * incarnation.
 */
export interface FetchRecordsMessage extends BetweenReplicas {
  readonly type: 'fetchRecords'
  readonly id: number
  /** The range whose change log records above `after.version` are requested, or null to request MVCC records. */
  readonly changeLog: RangeId | null
  readonly after: SnapshotPosition
  /** The exclusive end key, or null for no upper bound. */
  readonly end: Key | null
  readonly upTo: Version
}

/** One page of records, starting at the requested position. */
export interface FoundRecords {
  /** Reads below this version may miss records. For a change log, records up to this version may be missing. */
  readonly gcThreshold: Version
  /** The start of the next page, or null if this is the last one. */
  readonly next: SnapshotPosition | null
  /** Encoded like a chunk of a snapshot. */
  readonly bytes: Uint8Array
}

/** The reply to `fetchRecords`. `found` is null if the sender cannot supply the records either. */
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

/**
 * Snapshot priorities. For a `move` the range is healthy, for a `repair` it is under-replicated, and in an `outage` it
 * has no quorum without the receiver. The numbers are part of the wire protocol.
 */
export const URGENCY = { move: 0, repair: 1, outage: 2 } as const

/** Offers the range's state at `index` as a snapshot. `id` is unique within the sender's incarnation. */
export interface SnapshotOfferMessage extends BetweenReplicas {
  readonly type: 'snapshotOffer'
  /** The term in which the sender leads. */
  readonly term: Term
  readonly id: number
  readonly index: LogIndex
  readonly entryTerm: Term
  readonly timestamp: Version
  /** The range's metadata as of `index`. */
  readonly bookkeeping: RangeMetadata
  /** The range's last measured size on the sender's disk, or null if there is none. */
  readonly bytes: number | null
  /** The snapshot's priority when transfers compete (see `URGENCY`). */
  readonly urgency: number
}

/**
 * The part of a range's state that a snapshot receiver already has, so that only the rest needs to be sent. The
 * receiver has the change log up to version `upTo`. For keys up to `after`, it also has every retained MVCC record up
 * to that version.
 */
export interface SnapshotProgress {
  readonly upTo: Version
  /** The last key and version received, in snapshot order, or null if the receiver has all keys. */
  readonly after: SnapshotPosition | null
}

/** The receiver asks for one chunk. Sequences start at 1. Repeating the last one makes the sender repeat its chunk. */
export interface SnapshotPullMessage extends BetweenReplicas {
  readonly type: 'snapshotPull'
  readonly id: number
  readonly sequence: number
  /** What the receiver already has. Set only in the first pull. */
  readonly progress: SnapshotProgress | null
}

export interface SnapshotChunkMessage extends BetweenReplicas {
  readonly type: 'snapshotChunk'
  readonly id: number
  readonly sequence: number
  readonly last: boolean
  /** The progress that the snapshot builds on. Only a receiver with exactly this progress can use it. */
  readonly since: SnapshotProgress
  /** The receiver's progress once it has written this chunk. */
  readonly progress: SnapshotProgress
  /** The snapshot's current priority (see `URGENCY`), which decides how both nodes throttle it. */
  readonly urgency: number
  /** Encoded by storage (codec/chunk) with its own checksum. At most limits.frameBytesMax. */
  readonly bytes: Uint8Array
}

/** Declines or aborts a snapshot transfer. Either side can send it. */
export interface SnapshotRejectedMessage extends BetweenReplicas {
  readonly type: 'snapshotRejected'
  readonly id: number
  readonly reason: string
}

// ---- node-to-node messages about membership ----

interface AboutReplica {
  readonly range: RangeId
  readonly replica: ReplicaId
}

/** Reports that the sender does not have the addressed replica, and does not know it to be removed. */
export interface AbsentMessage extends AboutReplica {
  readonly type: 'absent'
}

/** Reports that the replica was permanently removed: an applied descriptor omits it and has a higher `nextReplica`. */
export interface RemovedMessage extends AboutReplica {
  readonly type: 'removed'
  /** Entries that the sender knows to be committed: the range's latest splits, and its last applied entry. */
  readonly committed: RangeMetadata['splits']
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
 * Reports that the sender has no other replica in the range's span and would accept a new one. The nonce is valid until
 * the sender restarts.
 */
export interface VacantMessage extends AboutReplica {
  readonly type: 'vacant'
  readonly nonce: number
}

/** Sent by a leader to ask a node that has no replica of the range whether it would accept one. */
export interface InviteMessage {
  readonly type: 'invite'
  readonly descriptor: Descriptor
}

/** Accepts an invitation. The nonce works as in `VacantMessage`. */
export interface InviteAcceptedMessage {
  readonly type: 'inviteAccepted'
  readonly range: RangeId
  readonly nonce: number
}

/** Asks whether the sender's replica has been removed from its range. The receiver replies only if it has. */
export interface RemovalCheckMessage extends AboutReplica {
  readonly type: 'removalCheck'
}

// ---- placement ----

/**
 * Sent by the allocator to each node every second to poll its stats. It carries the number of this poll, and of the
 * last poll to which the allocator received the node's response (0 if none).
 */
export interface StatsRequestMessage {
  readonly type: 'statsRequest'
  readonly poll: number
  readonly lastReceived: number
}

export interface RangeStats {
  readonly range: RangeId
  /** The term in which the sender leads the range. */
  readonly term: Term
  readonly bytes: number | null
  readonly load: number
  readonly isPinned: boolean
  /** The nodes that have just refused the range's snapshot for lack of disk space. */
  readonly fullNodes: readonly NodeId[]
  /** The nodes whose learner has received nothing for minutes. */
  readonly stalledNodes: readonly NodeId[]
}

/** A node's locality and capacity, which the allocator uses to place replicas. */
export interface NodeSite {
  /** Locality tiers, from the widest failure domain down to the host. */
  readonly locality: readonly string[]
  /** The boot id of the node's kernel, which containers share. Null if it is unknown, or the operator has named the host. */
  readonly bootId: string | null
  /** The size of the node's disk, or null if it is unknown. */
  readonly capacityBytes: number | null
}

export interface StatsResponseMessage extends NodeSite {
  readonly type: 'statsResponse'
  readonly poll: number
  readonly busyPercent: number
  readonly isFull: boolean
  /** The free disk space beyond the reserve, or null if it is unknown. */
  readonly availableBytes: number | null
  /** Whether the node has a replica of any range other than the meta range. */
  readonly hasData: boolean
  /** The range stats that changed since the last response that the allocator received. */
  readonly ranges: readonly RangeStats[]
}

/**
 * Asks a range's replicas to carry out a placement operation. It is only a hint, and the allocator repeats it until the
 * operation is complete. A replica whose descriptor is newer than the allocator's ignores it.
 */
export interface PlacementOperationMessage {
  readonly type: 'placementOperation'
  readonly range: RangeId
  readonly generation: Generation
  readonly epoch: number
  readonly kind: PlacementOperationKind
  readonly to: NodeId | null
  readonly voters: readonly NodeId[]
  readonly rule: PlacementRule
}

/**
 * Tells the receiver that an operator chose it as the range's leader for this term, so the allocator should not move
 * the leadership.
 */
export interface PinMessage {
  readonly type: 'pin'
  readonly range: RangeId
  readonly term: Term
}

export type AllocatorMessage = StatsRequestMessage | StatsResponseMessage | PlacementOperationMessage | PinMessage

export type MoveMessage = AllocatorMessage | InviteMessage | InviteAcceptedMessage | RemovalCheckMessage

type SnapshotMessage = SnapshotOfferMessage | SnapshotPullMessage | SnapshotChunkMessage | SnapshotRejectedMessage

export interface ReplicaTerm {
  readonly range: RangeId
  readonly replica: ReplicaId
  readonly term: Term
}

/** Asks whether the receiver's replicas are still in the terms in which the sender leads. See `TermChecks`. */
export interface TermCheckMessage {
  readonly type: 'termCheck'
  readonly id: number
  readonly replicas: readonly ReplicaTerm[]
}

export interface TermCheckReplyMessage {
  readonly type: 'termCheckReply'
  readonly id: number
  /** The incarnation that asked, because ids restart with the process. */
  readonly asker: number
  /** The ranges whose replicas are missing, or in another term. */
  readonly refused: readonly RangeId[]
}

export type ReplicaMessage =
  | AdvanceMessage
  | TermCheckMessage
  | TermCheckReplyMessage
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
  | NeededMessage
  | ResolverMessage
  | MergeMessage
  | ReplicaMessage
  | PlacementMessage
  | MoveMessage

/** A frame from another node. All its messages come from one incarnation of that node. */
export interface PeerFrame {
  readonly from: NodeId
  readonly incarnation: IncarnationId
  /** The sender's wall clock at the time of sending. */
  readonly wallMs: number
  readonly messages: readonly PeerMessage[]
}

/** Records which peers this node admits, and which ones loss-of-quorum recoveries have excluded. */
export interface PeerRegistry {
  readonly peers: readonly PeerInventory[]
  /** Whether any other node has ever connected. */
  readonly hasKnownPeers: boolean
  readonly records: readonly RecoveryRecord[]
  readonly durableRecords: readonly RecoveryRecord[]
  isFenced(node: NodeId): boolean
  /** Stores the record and excludes its lost nodes from now on. Calls `done` when the write has succeeded or failed. */
  saveRecovery(record: RecoveryRecord, done: () => void): void
}

/**
 * Sends messages to other nodes. Delivery is unreliable and unordered, and frames are dropped when the send buffer is
 * full. The store calls `send` at most once per peer and loop iteration.
 */
export interface PeerTransport {
  send(to: NodeId, messages: readonly PeerMessage[]): void
}
