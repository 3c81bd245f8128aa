import type { Descriptor, Span } from './descriptor.js'
import type { Generation, IncarnationId, LogIndex, NodeId, RangeId, ReplicaId, Term, Version } from './ids.js'

/** The position of an entry in a Raft log. */

export interface RaftLogPosition {
  readonly index: LogIndex
  readonly term: Term
}

/** What a node reports about one replica during loss-of-quorum recovery (decision 0038). */
export interface ReplicaInventory {
  readonly replica: ReplicaId
  /** The descriptor in the replica's applied state. */
  readonly descriptor: Descriptor
  /**
   * The voters of the last configuration in the log: one set, or two during joint consensus. Empty if the replica never
   * had state.
   */
  readonly voters: readonly (readonly ReplicaId[])[]
  /**
   * The condition of the replica's data. 'repairing' means that it is corrupt, and is fetching lost records from other
   * replicas.
   */
  readonly state: 'intact' | 'repairing' | 'corrupt' | 'none'
  /** Whether the replica is the leader and has committed an entry in its term. */
  readonly isServing: boolean
  /** The version (MVCC timestamp) of the last applied entry. */
  readonly clock: Version
  /** The index up to which the Raft log has been truncated. */
  readonly truncated: LogIndex
  readonly applied: LogIndex
  /** The last entry that the replica could apply: the end of its log, or the entry before a corrupt one. */
  readonly replayLimit: RaftLogPosition
  readonly last: RaftLogPosition
  readonly isLogCorrupt: boolean
  /** Set during a merge: 'sealed' in the left range, and 'retired' in the right one. */
  readonly merge?: 'sealed' | 'retired' | undefined
}

/**
 * A node and its rejoins. To rejoin is to discard all replicas and return under the same node id (`holdfast node
 * rejoin`), and each rejoin adds a marker to the list. A node that was declared lost is readmitted only after a later
 * rejoin.
 */
export interface NodeRejoins {
  readonly node: NodeId
  readonly rejoins: readonly IncarnationId[]
}

/**
 * A recovery also retires some node ids as a precaution, in case they belong to nodes that no survivor knows. It lists
 * such an id as lost, with this value as its only rejoin marker.
 */
export const RESERVED_ID_MARKER = 0 as IncarnationId

/** The lost nodes that are known to exist, without the ids that were retired as a precaution. */
export function knownLostNodes(lost: readonly NodeRejoins[]): NodeId[] {
  return lost.filter(({ rejoins }) => !rejoins.includes(RESERVED_ID_MARKER)).map(({ node }) => node)
}

export interface PeerInventory extends NodeRejoins {
  /** Whether a message from the peer arrived within the last few seconds. */
  readonly isReachable: boolean
  /** Whether the node rejects this peer because an earlier recovery declared it lost. */
  readonly isFenced: boolean
}

/** One value for each kind of id that the cluster allocates. */
export interface IdCounters {
  readonly node: NodeId
  readonly range: RangeId
  readonly generation: Generation
  /** A replica id within the meta range, which indexes the cluster's ranges and nodes. */
  readonly metaReplica: ReplicaId
}

/** Everything that a surviving node reports for planning a loss-of-quorum recovery. */
export interface NodeInventory {
  readonly node: NodeId
  readonly replicas: readonly ReplicaInventory[]
  readonly peers: readonly PeerInventory[]
  /** The highest ids that this node knows to be in use. */
  readonly highest: IdCounters
  readonly records: readonly RecoveryRecord[]
}

/** Acknowledged writes to `span` with a version above `after` may be missing. */
export interface PossibleLoss {
  readonly span: Span
  readonly after: Version
}

/** The immutable record of one recovery. Every node stores it permanently. */
export interface RecoveryRecord {
  /** Milliseconds since the epoch. Identifies the record. */
  readonly atMs: number
  readonly lost: readonly NodeRejoins[]
  readonly losses: readonly PossibleLoss[]
}

/**
 * Identifies the replica that a recovery step acts on, and the end of its log when the step was planned. If the replica
 * no longer matches, the step is skipped.
 */
export interface ReplicaRef {
  readonly range: RangeId
  readonly replica: ReplicaId
  readonly replayLimit: RaftLogPosition
}

/** An action that the recovery planner assigns to a node. */
export type RecoveryStep =
  /** Makes a leader give up a merge, because the keys of its right neighbour are about to be recovered. */
  | { readonly kind: 'unseal'; readonly source: ReplicaRef }
  /** Applies the log, committed or not. */
  | { readonly kind: 'replay'; readonly source: ReplicaRef }
  /** Removes a replica whose keys are all covered by newer replicas. */
  | { readonly kind: 'discard'; readonly source: ReplicaRef }
  /**
   * Forces a new quorum: replaces the source with one new range per span. Without a source, the new ranges are empty.
   */
  | { readonly kind: 'forceQuorum'; readonly source: ReplicaRef | null; readonly spans: readonly Span[] }

/** A request from the client that coordinates a recovery to a surviving node. */
export type RecoveryCommand =
  /**
   * Requests a page of the node's inventory as JSON. Offset 0 takes a new inventory. `reader` is an id chosen by the
   * client, which ties the later pages to that same inventory.
   */
  | { readonly kind: 'inventory'; readonly reader: number; readonly offset: number }
  | { readonly kind: 'record'; readonly record: RecoveryRecord }
  /** Executes recovery steps. The ids in `next` are higher than any id that was in use. */
  | { readonly kind: 'steps'; readonly steps: readonly RecoveryStep[]; readonly next: IdCounters }

/** The page size of an inventory. A shorter page is the last one. */
export const INVENTORY_PAGE_CHARACTERS = 256 * 1024
