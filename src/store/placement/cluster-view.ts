import type { NodeId, RangeId } from '../../common/base/ids.js'
import type { NodeHealth, NodeMembership, PlacementOperationKind, PlacementRule } from '../../common/base/placement.js'

// The input and output of the allocator, which decides on which nodes each range's replicas and leader belong.

/** What the allocator knows about a node. */
export interface NodeView {
  readonly node: NodeId
  /** The node's failure domains, from the widest to the host. Empty if unknown. */
  readonly locality: readonly string[]
  /** Nodes with the same boot id run on one machine, whatever their addresses. Null if there is none to compare. */
  readonly bootId: string | null
  /** The node's position in the leader preference. Lower ranks lead first, and without a preference all are 0. */
  readonly leaderRank: number
  readonly health: NodeHealth
  readonly membership: NodeMembership
  /** The size of the node's disk, or null if unknown. */
  readonly capacityBytes: number | null
  /** The free space on that disk beyond its reserve, or null if unknown. */
  readonly availableBytes: number | null
  /** Whether the node rejects writes for lack of disk space. */
  readonly isFull: boolean
  /** The percentage of recent time that the node spent working. */
  readonly busyPercent: number
}

/** What the allocator knows about a range. */
export interface RangeView {
  readonly range: RangeId
  readonly voters: readonly NodeId[]
  /** Nodes with a learner from a running or interrupted move. */
  readonly learners: readonly NodeId[]
  /** Whether the range is in a joint configuration, which its leader leaves without the allocator's help. */
  readonly isJoint: boolean
  readonly leader: NodeId | null
  /** The range's size, or null if it has not been measured yet. */
  readonly bytes: number | null
  /** The leader's load per second. Each request counts as one unit, plus one per 4 KiB (see `RangeLoad`). */
  readonly load: number
  /** Nodes whose replica is exempt from rebalancing, because it has just arrived or an operator made it the leader. */
  readonly pinnedNodes: readonly NodeId[]
  /** Whether the leadership is exempt from rebalancing, because it was moved recently or by an operator. */
  readonly isLeaderPinned: boolean
  /** Whether an operator chose the leader, which also exempts it from the leader preference. */
  readonly isLeaderManual: boolean
  /** Nodes that recently failed to take this range's replica or leadership. */
  readonly excludedNodes: readonly NodeId[]
  /** Nodes to which a move of this range was abandoned not long ago. Every other target is tried before them. */
  readonly failedNodes: readonly NodeId[]
  /** Nodes that have just refused the range's snapshot for lack of disk space. */
  readonly fullNodes: readonly NodeId[]
  /** Nodes whose learner has received nothing for minutes. */
  readonly stalledNodes: readonly NodeId[]
}

/** A replica move, leadership transfer or load-based split. Clients see it as a `PlacementOperation`. */
export interface AllocatorOperation {
  readonly range: RangeId
  readonly kind: PlacementOperationKind
  /** A move without `from` adds a voter, one without `to` removes a voter, and one with neither only drops learners. */
  readonly from: NodeId | null
  readonly to: NodeId | null
  /** The range's voters after the operation. */
  readonly voters: readonly NodeId[]
  readonly bytes: number
  readonly rule: PlacementRule
  /** A human-readable explanation of why the rule applies. */
  readonly reason: string
  /**
   * Whether the operation is overdue. It may never finish, for example if the only copy is corrupt, so it keeps running
   * but no longer counts towards the concurrency limits.
   */
  readonly isLate?: boolean
}

/** The complete input to placement decisions. `nodes` includes every node that a range refers to. */
export interface ClusterView {
  /** The replication factor: how many voters each range should have. */
  readonly replicas: number
  readonly nodes: readonly NodeView[]
  readonly ranges: readonly RangeView[]
  /** The operations in progress. */
  readonly running: readonly AllocatorOperation[]
}

export function isLive({ health }: NodeView): boolean {
  return health === 'up' || health === 'joining'
}

export function isBeingRemoved({ membership }: NodeView): boolean {
  return membership === 'decommissioning' || membership === 'decommissioned'
}

export const FULL_DISK = 'has a full disk'

/** Explains why the node cannot receive replicas or leaderships, or returns null if it can. */
export function whyIneligible(node: NodeView): string | null {
  if (node.membership !== 'active') return `is ${node.membership}`
  if (!isLive(node)) return `is ${node.health}`
  return node.isFull ? FULL_DISK : null
}

/**
 * Predicts the range after an operation. The sizes and loads after a split are unknown, so the prediction only pins the
 * leader, which keeps the split from being planned again. If a move removes the leader, its successor is unknown, and
 * `leader` becomes null.
 */
export function rangeAfter(range: RangeView, { kind, to, voters }: AllocatorOperation): RangeView {
  if (kind === 'split') return { ...range, isLeaderPinned: true }
  if (kind === 'transfer') return { ...range, leader: to }
  const leader = range.leader !== null && voters.includes(range.leader) ? range.leader : null
  return { ...range, voters, learners: [], isJoint: false, leader }
}
