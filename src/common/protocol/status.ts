import type { Descriptor, NodeInfo } from '../base/descriptor.js'
import type { ClusterId, LogIndex, NodeId, ReplicaId, Term } from '../base/ids.js'
import type { Operation } from './operation.js'
import {
  clusterOf,
  idOf,
  readDescriptorOrPlaceholder,
  readNode,
  writeDescriptor,
  writeNode,
} from './wire/descriptors.js'
import { type Reader, WireError } from './wire/reader.js'
import { bytes, varint, type Writer } from './wire/writer.js'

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
}

const securities = ['loopback', 'tls', 'insecure'] as const

/**
 * How a node is protected. 'loopback' means no TLS, but only local connections. 'tls' means that callers are
 * authenticated. 'insecure' means that anyone who can reach the node may do anything.
 */
export type NodeSecurity = 'loopback' | 'tls' | 'insecure'

/** What one node reports about itself and its replicas. */
export interface NodeStatus {
  /** Set by the server. It is undefined for simulated nodes. */
  readonly security?: NodeSecurity | undefined
  readonly cluster: ClusterId
  readonly node: NodeInfo
  readonly nodes: readonly NodeInfo[]
  readonly replicas: readonly ReplicaStatus[]
  /** Milliseconds since this process started serving. */
  readonly uptimeMs: number
  readonly overlayBytes: number
  readonly logBytes: number
}

const STATUS = {
  security: varint(12),
  cluster: bytes(1),
  node: bytes(2),
  nodes: bytes(3),
  replicas: bytes(4),
  uptimeMs: varint(5),
  overlayBytes: varint(6),
  logBytes: varint(7),
}
const REPLICA_STATUS = {
  descriptor: bytes(1),
  replica: varint(2),
  role: varint(3),
  term: varint(4),
  leader: varint(5),
  applied: varint(6),
  commit: varint(7),
  lastIndex: varint(8),
  digest: varint(9),
  stateless: varint(10),
  historyHeldMs: varint(11),
}

export const status: Operation<StatusBody, StatusReplyBody> = {
  tags: { request: bytes(11), reply: bytes(8) },
  type: 'inquiry',
  replyKind: 'status',
  keysOf: () => [],
  bytesOf: () => 0,
  check() {},
  writeRequest() {},
  readRequest: () => ({ kind: 'status' }),
  bytesOfReply: () => 0,
  writeReply: (writer, answer) => writeStatus(writer, answer.status),
  readReply: (reader) => ({ kind: 'status', status: readStatus(reader) }),
}

const roles: readonly ReplicaStatus['role'][] = ['follower', 'preCandidate', 'candidate', 'leader']

export function writeStatus(writer: Writer, status: NodeStatus): void {
  if (status.security !== undefined) writer.uint(STATUS.security, securities.indexOf(status.security) + 1)
  writer.utf8(STATUS.cluster, status.cluster)
  writeNode(writer, STATUS.node, status.node)
  for (const node of status.nodes) writeNode(writer, STATUS.nodes, node)
  for (const replica of status.replicas) writeReplica(writer, replica)
  writer.uint(STATUS.uptimeMs, Math.round(status.uptimeMs))
  writer.uint(STATUS.overlayBytes, status.overlayBytes)
  writer.uint(STATUS.logBytes, status.logBytes)
}

function writeReplica(writer: Writer, status: ReplicaStatus): void {
  writer.open(STATUS.replicas)
  writeDescriptor(writer, REPLICA_STATUS.descriptor, status.descriptor)
  writer.uint(REPLICA_STATUS.replica, status.replica)
  writer.uint(REPLICA_STATUS.role, roles.indexOf(status.role))
  writer.uint(REPLICA_STATUS.term, status.term)
  writer.uint(REPLICA_STATUS.leader, status.leader ?? 0)
  writer.uint(REPLICA_STATUS.applied, status.applied)
  writer.uint(REPLICA_STATUS.commit, status.commit)
  writer.uint(REPLICA_STATUS.lastIndex, status.lastIndex)
  writer.uint(REPLICA_STATUS.digest, status.digest)
  writer.flag(REPLICA_STATUS.stateless, !status.hasState)
  writer.uint(REPLICA_STATUS.historyHeldMs, status.historyHeldMs)
  writer.close()
}

function readStatus(reader: Reader): NodeStatus {
  let cluster = ''
  let security: NodeSecurity | undefined
  let node: NodeInfo | null = null
  const nodes: NodeInfo[] = []
  const replicas: ReplicaStatus[] = []
  let uptimeMs = 0
  let overlayBytes = 0
  let logBytes = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === STATUS.cluster) cluster = reader.utf8()
    else if (tag === STATUS.security) security = securities[reader.uint() - 1]
    else if (tag === STATUS.node) node = readNode(reader)
    else if (tag === STATUS.nodes) nodes.push(readNode(reader))
    else if (tag === STATUS.replicas) replicas.push(readReplica(reader))
    else if (tag === STATUS.uptimeMs) uptimeMs = reader.uint()
    else if (tag === STATUS.overlayBytes) overlayBytes = reader.uint()
    else if (tag === STATUS.logBytes) logBytes = reader.uint()
    else reader.skip()
  }
  if (node === null) throw new WireError('a status names no node')
  return { cluster: clusterOf(cluster), security, node, nodes, replicas, uptimeMs, overlayBytes, logBytes }
}

function readReplica(reader: Reader): ReplicaStatus {
  const outer = reader.enter()
  let descriptor: Descriptor | null = null
  let stateless = false
  let historyHeldMs = 0
  const numbers = { replica: 0, role: 0, term: 0, leader: 0, applied: 0, commit: 0, lastIndex: 0, digest: 0 }
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === REPLICA_STATUS.descriptor) descriptor = readDescriptorOrPlaceholder(reader)
    else if (tag === REPLICA_STATUS.replica) numbers.replica = reader.uint()
    else if (tag === REPLICA_STATUS.role) numbers.role = reader.uint()
    else if (tag === REPLICA_STATUS.term) numbers.term = reader.uint()
    else if (tag === REPLICA_STATUS.leader) numbers.leader = reader.uint()
    else if (tag === REPLICA_STATUS.applied) numbers.applied = reader.uint()
    else if (tag === REPLICA_STATUS.commit) numbers.commit = reader.uint()
    else if (tag === REPLICA_STATUS.lastIndex) numbers.lastIndex = reader.uint()
    else if (tag === REPLICA_STATUS.digest) numbers.digest = reader.uint()
    else if (tag === REPLICA_STATUS.stateless) stateless = reader.flag()
    else if (tag === REPLICA_STATUS.historyHeldMs) historyHeldMs = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  const role = roles[numbers.role]
  if (descriptor === null) throw new WireError('the status of a replica names no range')
  if (role === undefined) throw new WireError(`role ${numbers.role} is not known, expected 0 to ${roles.length - 1}`)
  return {
    descriptor,
    replica: idOf<ReplicaId>(numbers.replica, 'replica id'),
    role,
    term: numbers.term as Term,
    leader: numbers.leader === 0 ? null : (numbers.leader as NodeId),
    applied: numbers.applied as LogIndex,
    commit: numbers.commit as LogIndex,
    lastIndex: numbers.lastIndex as LogIndex,
    hasState: !stateless,
    digest: numbers.digest,
    historyHeldMs,
  }
}
