import type {
  NodeHealth,
  NodeMembership,
  PlacementOperationKind,
  PlacementProgress,
  PlacementRule,
  PlacementSettings,
} from '../base/placement.js'
import { checkCount } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/** The state of one node, as seen by the allocator, which decides where replicas and leaders belong. */
export interface NodePlacement {
  /** The id of the node. */
  readonly id: number
  /** Whether the node responds to the allocator. */
  readonly health: NodeHealth
  /** Whether an operator is draining or decommissioning the node. */
  readonly membership: NodeMembership
  /**
   * The node's locality, from the widest tier to the narrowest. It is empty until the node has reported to an
   * allocator.
   */
  readonly locality: readonly string[]
  /** The number of ranges that have a voting replica on this node. */
  readonly replicas: number
  /** The total size of those ranges in bytes, as measured by their leaders. */
  readonly bytes: number
  /** The number of ranges that this node leads. */
  readonly leaders: number
  /** Requests per second to the ranges that this node leads. Every 4 KiB of data counts as one more request. */
  readonly load: number
  /** The utilization of the node's main loop, from 0 to 100. */
  readonly busyPercent: number
}

/** A replica move, leadership transfer or split that the allocator asks a range's leader to perform. */
export interface PlacementOperation {
  /** The id of the range. */
  readonly range: number
  /** What the operation does. */
  readonly kind: PlacementOperationKind
  /** The node that loses a replica or the leadership, or null if none does. */
  readonly from: number | null
  /** The node that gains a replica or the leadership, or null if none does. */
  readonly to: number | null
  /** The size of the range in bytes. */
  readonly bytes: number
  /** The placement rule that caused the operation. */
  readonly rule: PlacementRule
  /** A human-readable explanation of why the rule applies. */
  readonly reason: string
}

/**
 * The distribution of replicas and leaderships, and the allocator's operations to improve it. Sizes and loads are a few
 * seconds old.
 *
 * @diagnostic
 */
export interface PlacementReport {
  /** The id of the node that runs the allocator, which is the leader of the meta range. */
  readonly allocator: number
  /** The cluster's placement settings. */
  readonly settings: PlacementSettings
  /** Whether all ranges have reported stats and no operation is running or needed. There may still be `problems`. */
  readonly balanced: boolean
  /** How much remains to be copied and how long that will take, or null if nothing does. */
  readonly progress: PlacementProgress | null
  /** The state of each node. */
  readonly nodes: readonly NodePlacement[]
  /** The operations in progress. */
  readonly running: readonly PlacementOperation[]
  /** The last 50 operations that this allocator saw complete, newest first. */
  readonly completed: readonly PlacementOperation[]
  /** In a dry run, the first 1,000 operations that would follow if nothing else changed. Otherwise empty. */
  readonly planned: readonly PlacementOperation[]
  /** The first 1,000 ranges that have too few live voters, or cannot move off a node that they should leave. */
  readonly problems: readonly {
    /** The id of the range. */
    readonly range: number
    /** A human-readable description of the problem. */
    readonly reason: string
  }[]
}

/** Asks the allocator for a placement report. */
export interface PlacementBody {
  readonly kind: 'placement'
  readonly dryRun: boolean
  /** The id of a range whose placement should be explained, or null. */
  readonly explain: number | null
}

export interface PlacementReplyBody {
  readonly kind: 'placement'
  readonly report: PlacementReport
  readonly explanation: readonly string[]
}

/** The approximate encoded size of one operation or problem. */
const ROW_BYTES = 100

export const placement: Operation<PlacementBody, PlacementReplyBody> = {
  tags: { request: proto.RequestTags.placement, reply: proto.ReplyTags.placement },
  type: 'read',
  replyKind: 'placement',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ explain }) {
    if (explain !== null) checkCount('the range', explain, Number.MAX_SAFE_INTEGER)
  },
  writeRequest: proto.Request_Placement.write,
  readRequest: (reader) => ({ kind: 'placement', ...proto.Request_Placement.read(reader) }),
  bytesOfReply: ({ report }) => ROW_BYTES * (report.completed.length + report.planned.length + report.problems.length),
  writeReply: proto.Reply_Placement.write,
  readReply: (reader) => ({ kind: 'placement', ...proto.Reply_Placement.read(reader) }),
}
