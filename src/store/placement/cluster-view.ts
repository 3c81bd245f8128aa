import type { NodeId, RangeId } from '../../common/base/ids.js'
import type { NodeHealth, NodeMembership, PlacementOperationKind, PlacementRule } from '../../common/base/placement.js'

export interface NodeView {
  readonly node: NodeId
  /** Failure domains, the widest first and the host last. Empty: unknown. */
  readonly locality: readonly string[]
  readonly health: NodeHealth
  readonly membership: NodeMembership
  /** Size of its disk; null: unknown. */
  readonly capacityBytes: number | null
  /** Its disk refuses writes. */
  readonly isFull: boolean
  /** Share of time in turns. */
  readonly busyPercent: number
}

export interface RangeView {
  readonly range: RangeId
  readonly voters: readonly NodeId[]
  /** Nodes with a learner that some move has left behind. */
  readonly learners: readonly NodeId[]
  /** In a joint configuration, which its leader ends by itself. */
  readonly isJoint: boolean
  readonly leader: NodeId | null
  /** Null: not measured yet. */
  readonly bytes: number | null
  readonly load: number
  /** Nodes whose replica is not moved for balance: it has just arrived, or leads by an operator's wish. */
  readonly pinnedNodes: readonly NodeId[]
  /** The same for the lead. */
  readonly isLeaderPinned: boolean
  /** Nodes that lately did not take the replica or the lead that they were to get. */
  readonly excludedNodes: readonly NodeId[]
}

export interface AllocatorOperation {
  readonly range: RangeId
  readonly kind: PlacementOperationKind
  /** A move without `from` adds a voter, one without `to` removes one, and one without both only drops learners. */
  readonly from: NodeId | null
  readonly to: NodeId | null
  /** The voters once it is done. */
  readonly voters: readonly NodeId[]
  readonly bytes: number
  readonly rule: PlacementRule
  /** For people: the numbers by which the rule applies. */
  readonly reason: string
  /** It may never end, as when the only copy is damaged. It goes on, but takes no slot from other moves. */
  readonly isLate?: boolean
}

/** All that placement depends on. Every node that a range names is among `nodes`. */
export interface ClusterView {
  readonly replicas: number
  readonly nodes: readonly NodeView[]
  readonly ranges: readonly RangeView[]
  /** Orders that were given and are not done. */
  readonly running: readonly AllocatorOperation[]
}

export function isLive({ health }: NodeView): boolean {
  return health === 'up' || health === 'joining'
}

export function isBeingRemoved({ membership }: NodeView): boolean {
  return membership === 'decommissioning' || membership === 'decommissioned'
}

/** Why the node gets neither replicas nor leads; null if it does. */
export function whyIneligible(node: NodeView): string | null {
  if (node.membership !== 'active') return `is ${node.membership}`
  if (!isLive(node)) return `is ${node.health}`
  return node.isFull ? 'has a full disk' : null
}

/** The range once the order is done. Where a split cuts can't be foreseen, nor who follows a leader that is removed. */
export function rangeAfter(range: RangeView, { kind, to, voters }: AllocatorOperation): RangeView {
  if (kind === 'split') return { ...range, isLeaderPinned: true }
  if (kind === 'transfer') return { ...range, leader: to }
  const leader = range.leader !== null && voters.includes(range.leader) ? range.leader : null
  return { ...range, voters, learners: [], isJoint: false, leader }
}
