import type { Descriptor, NodeInfo, Span } from '../../common/base/descriptor.js'
import type { Generation, Key, NodeId, RangeId, ReplicaId } from '../../common/base/ids.js'
import { META_RANGE } from '../../common/base/ids.js'
import { DATA_SPAN, META_SPAN } from '../../common/base/keyspace.js'
import { RANGE_VERSION } from '../../common/base/range-version.js'
import type { BootstrapConfig } from '../../store/replicas/base/bootstrap-config.js'

interface BootstrapOptions {
  readonly nodes: number
  /** The number of replicas per range, placed on the first nodes. Default: one per node. */
  readonly replicas?: number
  /** The initial split keys. Default: none, so there is one data range. */
  readonly splitAt?: readonly Key[]
  /** The nodes of each data range, in key order. Default: those of the meta range. */
  readonly placement?: readonly (readonly number[])[]
  /** Default: the newest. */
  readonly rangeVersion?: number
}

/** Returns the bootstrap config of a simulated cluster: its nodes, the meta range and the data ranges. */
export function simBootstrapConfig(options: BootstrapOptions): BootstrapConfig {
  const { nodes, replicas = nodes, splitAt = [], placement = [], rangeVersion = RANGE_VERSION } = options
  const infos = Array.from({ length: nodes }, (_, index) => simNodeInfo(index + 1))
  const nodesOf = (at: number) => placement[at - 1]?.map(simNodeInfo) ?? infos.slice(0, replicas)
  return { nodes: infos, ranges: initialRanges(nodesOf, splitAt), rangeVersion }
}

export function simNodeInfo(id: number): NodeInfo {
  return { node: id as NodeId, clientAddress: `node${id}:7400`, peerAddress: `node${id}:7500`, pid: id }
}

/** The meta range and the data ranges. `nodesOf` takes a position in that list. */
function initialRanges(nodesOf: (at: number) => readonly NodeInfo[], splitAt: readonly Key[]): Descriptor[] {
  const starts = [DATA_SPAN.start, ...splitAt]
  const spans: Span[] = [META_SPAN, ...starts.map((start, at) => ({ start, end: starts[at + 1] ?? DATA_SPAN.end }))]
  return spans.map((span, at) => ({
    range: (META_RANGE + at) as RangeId,
    span,
    generation: 1 as Generation,
    epoch: 0,
    replicas: nodesOf(at).map(({ node }, index) => ({ replica: (index + 1) as ReplicaId, node, role: 'voter' })),
    nextReplica: (nodesOf(at).length + 1) as ReplicaId,
  }))
}
