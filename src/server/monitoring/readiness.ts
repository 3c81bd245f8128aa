import type { RangeId } from '../../common/base/ids.js'
import type { StoreStats } from '../../store/replicas/loop/stats.js'

/** The lifecycle of a node: `starting` until `startNode` returns, and `draining` while it shuts down. */
export type NodePhase = 'starting' | 'running' | 'draining'

/** The response of /readyz: whether this node can do its part in its ranges and, if not, why. */
export type Readiness =
  | { readonly ready: true }
  | {
      readonly ready: false
      readonly reason:
        | 'starting'
        | 'draining'
        | 'no cluster'
        | 'data files lost'
        | 'no replicas'
        | 'disk full'
        | 'ranges without a known leader'
        | 'catching up'
      readonly ranges?: readonly RangeId[]
    }

/**
 * Determines whether a node is ready. `isMember` is true once it has a node id, and `stats` is null until its store is
 * open.
 */
export function readinessOf(node: {
  readonly phase: NodePhase
  readonly isMember: boolean
  readonly stats: StoreStats | null
}): Readiness {
  if (node.phase === 'draining') return { ready: false, reason: 'draining' }
  if (node.phase === 'running' && !node.isMember) return { ready: false, reason: 'no cluster' }
  if (node.phase === 'starting' || node.stats === null) return { ready: false, reason: 'starting' }
  const { replicas, diskExhausted, lostFiles, longLeaderless, catchingUp } = node.stats
  if (lostFiles.length > 0) return { ready: false, reason: 'data files lost' }
  // Every member gets a replica of the meta range, the index of all ranges. A node that has just joined cannot route
  // requests until that replica arrives.
  if (replicas === 0) return { ready: false, reason: 'no replicas' }
  // A node that only rejects puts stays ready, or a load balancer would block the deletes that free its disk.
  if (diskExhausted) return { ready: false, reason: 'disk full' }
  if (longLeaderless.length > 0)
    return { ready: false, reason: 'ranges without a known leader', ranges: longLeaderless }
  if (catchingUp.length > 0) return { ready: false, reason: 'catching up', ranges: catchingUp }
  return { ready: true }
}
