import type { Generation, Key, NodeId, RangeId, ReplicaId } from './ids.js'

/** A half-open interval of keys: it includes `start` and excludes `end`. An `end` of null means unbounded. */
export interface Span {
  readonly start: Key
  readonly end: Key | null
}

/**
 * A replica's role in its Raft group. 'incoming' and 'outgoing' exist only during joint consensus (Raft thesis, section
 * 4.3): the new voters are 'voter' and 'incoming', the old ones 'voter' and 'outgoing', and decisions need a majority
 * of both sets.
 */
export type ReplicaRole = 'voter' | 'learner' | 'incoming' | 'outgoing'

export interface ReplicaDescriptor {
  readonly replica: ReplicaId
  readonly node: NodeId
  readonly role: ReplicaRole
}

/**
 * A range's span and replicas. The authoritative copy is replicated in the range itself; all others are caches, ordered
 * by generation, then epoch.
 */
export interface Descriptor {
  readonly range: RangeId
  readonly span: Span
  /** Rises with every change of the span. The successive owners of a key have increasing generations. */
  readonly generation: Generation
  /** Incremented by every change of the replicas. */
  readonly epoch: number
  readonly replicas: readonly ReplicaDescriptor[]
  /** The id of the next replica to be added: ids are never reused. */
  readonly nextReplica: ReplicaId
  /** The latest merge of this range, or of one that it was later split from. Undefined if there was none. */
  readonly lastMerge?: LastMerge | undefined
}

/** Identifies a merge by the range that absorbed its neighbour, and the generation that this gave it. */
export interface LastMerge {
  readonly range: RangeId
  readonly generation: Generation
}

/** A node and its addresses (host:port) for clients and for other nodes. */
export interface NodeInfo {
  readonly node: NodeId
  readonly clientAddress: string
  readonly peerAddress: string
  readonly pid: number
}

/** Upper bound of a descriptor's size in a command or message; keys may be long. */
export function descriptorBytes({ span, replicas }: Descriptor): number {
  return 80 + 32 * replicas.length + span.start.length + (span.end?.length ?? 0)
}

/** Whether the voters are being changed: during a joint configuration both the old and the new ones decide. */
export function isJoint({ replicas }: Pick<Descriptor, 'replicas'>): boolean {
  return replicas.some(({ role }) => role === 'incoming' || role === 'outgoing')
}

/** The nodes with a voting replica. During joint consensus, these are the new voters. */
export function voterNodes({ replicas }: Pick<Descriptor, 'replicas'>): NodeId[] {
  return replicas.filter(({ role }) => role === 'voter' || role === 'incoming').map(({ node }) => node)
}
