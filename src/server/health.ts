import type { RangeId } from '../common/base/ids.js'
import type { StoreStats } from '../store/replicas/stats.js'

/** starting: the node is not a member yet, or its replicas are not open. draining: it is shutting down. */
export type Phase = 'starting' | 'running' | 'draining'

/** Whether traffic should be sent to this node. */
export type Readiness =
  | { readonly ready: true }
  | {
      readonly ready: false
      readonly reason:
        | 'starting'
        | 'draining'
        | 'no cluster'
        | 'no replicas'
        | 'disk full'
        | 'ranges without a known leader'
      readonly ranges?: readonly RangeId[]
    }

/** `isMember`: whether it has a node id. `figures`: null until its replicas are open. */
export function readinessOf(node: {
  readonly phase: Phase
  readonly isMember: boolean
  readonly figures: StoreStats | null
}): Readiness {
  if (node.phase === 'draining') return { ready: false, reason: 'draining' }
  if (node.phase === 'running' && !node.isMember) return { ready: false, reason: 'no cluster' }
  if (node.phase === 'starting' || node.figures === null) return { ready: false, reason: 'starting' }
  const { replicas, diskFull, leaderless } = node.figures
  // Every member gets one of the meta range. Without any, a node knows no routes.
  if (replicas === 0) return { ready: false, reason: 'no replicas' }
  if (diskFull) return { ready: false, reason: 'disk full' }
  if (leaderless.length > 0) return { ready: false, reason: 'ranges without a known leader', ranges: leaderless }
  return { ready: true }
}
