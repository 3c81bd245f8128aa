import type { Descriptor, NodeInfo } from '../base/descriptor.js'
import type { ClusterId, LogIndex, NodeId, RangeId, ReplicaId, Term } from '../base/ids.js'
import type { RequestTotals } from '../base/request-counter.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/** Requests the state of a node and its replicas. */
export interface StatusBody {
  readonly kind: 'status'
}

export interface StatusReplyBody {
  readonly kind: 'status'
  readonly status: NodeStatus
}

export interface ReplicaStatus {
  readonly descriptor: Descriptor
  readonly replica: ReplicaId
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  readonly term: Term
  readonly leader: NodeId | null
  readonly applied: LogIndex
  readonly commit: LogIndex
  readonly lastIndex: LogIndex
  /**
   * False while the replica waits for a snapshot because it is new or has lost its state. `applied` and `digest` are
   * meaningless until then.
   */
  readonly hasState: boolean
  /** A digest of all records up to `applied`. Replicas that have applied the same index have the same digest. */
  readonly digest: number
  /** On the leader, how far reads in progress hold back MVCC garbage collection. */
  readonly historyHeldMs: number
  /** Whether the range takes no writes, because it is being merged with a neighbour. */
  readonly isMerging: boolean
}

/**
 * How a node is protected. 'loopback' means no TLS, but only local connections. 'tls' means that callers are
 * authenticated. 'insecure' means that anyone who can reach the node may do anything.
 */
export type NodeSecurity = 'loopback' | 'tls' | 'insecure'

/** The transactions in the ranges that a node leads. */
export interface TransactionStatus {
  /** Prepared transactions and commit records. */
  readonly open: number
  /** The prepares and commits that have failed here since the node started. */
  readonly conflicts: number
  /** `home` is the range that decides the transaction, if the node knows it. */
  readonly oldestLock: { readonly range: RangeId; readonly home: RangeId | null; readonly ageMs: number } | null
}

/** Simultaneous readings on one node, in milliseconds since the Unix epoch. */
export interface NodeClocks {
  readonly ownMs: number
  /** The median of the nodes' wall clocks. */
  readonly medianMs: number
  /** The time that new versions bear. */
  readonly versionMs: number
}

/** What one node reports about itself and its replicas. */
export interface NodeStatus {
  /** Set by the server. It is undefined for simulated nodes. */
  readonly security?: NodeSecurity | undefined
  /** Undefined for simulated nodes. */
  readonly requests?: RequestTotals | undefined
  readonly cluster: ClusterId
  readonly node: NodeInfo
  readonly nodes: readonly NodeInfo[]
  readonly replicas: readonly ReplicaStatus[]
  /** The ranges in which the node has not caught up since it started. */
  readonly catchingUp: readonly RangeId[]
  /** Some of the data files that were deleted or replaced, although the node needs them. */
  readonly lostFiles: readonly string[]
  /** The node has too little disk space to help commit puts. */
  readonly isDiskFull: boolean
  /** Milliseconds since this process started serving. */
  readonly uptimeMs: number
  readonly writeBufferBytes: number
  readonly walBytes: number
  /** The version of Holdfast that the node runs. Null for simulated nodes. */
  readonly softwareVersion: string | null
  /** The free space on the file system of the data directory, or null if it is unknown. */
  readonly diskFreeBytes: number | null
  /** How many voters each range should have, or null if the node has not learned it yet. */
  readonly replicationFactor: number | null
  readonly transactions: TransactionStatus | null
  /** Undefined until the node has observed the clocks of a majority. */
  readonly clocks?: NodeClocks | undefined
}

export const status: Operation<StatusBody, StatusReplyBody> = {
  tags: { request: proto.RequestTags.status, reply: proto.ReplyTags.status },
  type: 'inquiry', // Answered by the receiving node itself, not by a range.
  replyKind: 'status',
  keysOf: () => [],
  bytesOf: () => 0,
  check() {},
  writeRequest: proto.Request_Status.write,
  readRequest: (reader) => ({ kind: 'status', ...proto.Request_Status.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: (writer, reply) => proto.NodeStatus.write(writer, toProtoStatus(reply.status)),
  readReply(reader) {
    const decoded = proto.NodeStatus.read(reader)
    return {
      kind: 'status',
      status: {
        ...decoded,
        security: decoded.security ?? undefined,
        requests: decoded.requests ?? undefined,
        clocks: decoded.clocks ?? undefined,
      },
    }
  },
}

export function toProtoStatus(nodeStatus: NodeStatus): proto.NodeStatus {
  return {
    ...nodeStatus,
    security: nodeStatus.security ?? null,
    requests: nodeStatus.requests ?? null,
    clocks: nodeStatus.clocks ?? null,
  }
}
