import type { BootstrapConfig } from '../common/base/acceptor.js'
import { type Descriptor, descriptorBytes, type NodeInfo, type ReplicaDescriptor } from '../common/base/descriptor.js'
import { HoldfastError } from '../common/base/errors.js'
import { splitPoint } from '../common/base/key-group.js'
import type { ClusterId, Generation, Key, NodeId, RangeId, ReplicaId } from '../common/base/ids.js'
import { META_RANGE } from '../common/base/ids.js'
import { DATA_SPAN, META_SPAN } from '../common/base/keyspace.js'
import { limits } from '../common/base/limits.js'
import { REPLICAS_MAX } from '../common/base/placement.js'
import { contains } from '../common/base/span.js'
import type { IdentifyResponse } from './peers/peer-types.js'

export const DEFAULT_REPLICAS = 3
/** Limits the initial ranges: one entry of the meta range's log must have room for all of them and the nodes. */
export const BIRTH_BYTES_MAX = limits.entryBytesMax / 2

export interface BirthOptions {
  /** Replicas of every range; null: 3, or the number of nodes if there are fewer. */
  readonly replicas: number | null
  /** Keys at which the initial ranges are separated. */
  readonly splitAt: readonly Key[]
}

/**
 * Creates the initial configuration of a cluster. Every node creates its replicas from it, once a majority has accepted
 * it (founding.ts).
 */
export function drawBirth(
  cluster: ClusterId,
  members: readonly Pick<IdentifyResponse, 'clientAddress' | 'peerAddress' | 'pid' | 'token'>[],
  options: BirthOptions,
): BootstrapConfig {
  const nodes: NodeInfo[] = members.map(({ clientAddress, peerAddress, pid }, at) => ({
    node: (at + 1) as NodeId,
    clientAddress,
    peerAddress,
    pid,
  }))
  const tokens = members.map(({ token }, at) => ({ node: (at + 1) as NodeId, token }))
  return { cluster, nodes, tokens, ranges: drawRanges(tokens, options) }
}

/** The first nodes get the replicas. */
function drawRanges(nodes: BootstrapConfig['tokens'], options: BirthOptions): Descriptor[] {
  const count = options.replicas ?? Math.min(DEFAULT_REPLICAS, nodes.length)
  if (!Number.isInteger(count) || count < 1 || count > nodes.length || count > REPLICAS_MAX) {
    const most = Math.min(nodes.length, REPLICAS_MAX)
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `replicas: expected 1 to ${most} on ${nodes.length} nodes, got ${options.replicas}`,
    )
  }
  const replicas: ReplicaDescriptor[] = nodes.slice(0, count).map(({ node }, at) => ({
    replica: (at + 1) as ReplicaId,
    node,
    role: 'voter',
  }))
  const nextReplica = (count + 1) as ReplicaId
  const generation = 1 as Generation
  const starts = [DATA_SPAN.start, ...sortedBoundaries(options.splitAt)]
  const data = starts.map(
    (start, at): Descriptor => ({
      range: (META_RANGE + 1 + at) as RangeId,
      span: { start, end: starts[at + 1] ?? DATA_SPAN.end },
      generation,
      epoch: 0,
      replicas,
      nextReplica,
    }),
  )
  const ranges = [{ range: META_RANGE, span: META_SPAN, generation, epoch: 0, replicas, nextReplica }, ...data]
  const bytes = ranges.reduce((sum, each) => sum + descriptorBytes(each), 0)
  if (bytes > BIRTH_BYTES_MAX) {
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `split-at: ${data.length} ranges with such long keys are too many at once; split some later`,
    )
  }
  return ranges
}

function sortedBoundaries(keys: readonly Key[]): Key[] {
  const sorted = [...new Set(keys.map((key) => splitPoint(key, DATA_SPAN) ?? key))].sort()
  for (const key of sorted) {
    if (!contains(DATA_SPAN, key) || key === DATA_SPAN.start) {
      throw new HoldfastError('INVALID_ARGUMENT', `split-at: ${JSON.stringify(key)} is outside the data key space`)
    }
  }
  return sorted
}
