import type { ClusterCheckers } from './checkers/cluster.js'
import type { PhaseDetector } from './faults/phases.js'
import { deepFreeze } from './freeze.js'
import type { SimNode } from './node.js'
import type { NodeObserver } from './node-options.js'
import type { Trace } from './trace.js'
import type { Scheduler } from './world/scheduler.js'

interface NodeObserverDeps {
  readonly scheduler: Scheduler
  readonly trace: Trace
  readonly checkers: ClusterCheckers
  /** Freeze messages, so that changing them throws. */
  readonly freeze: boolean
  /** A function, because the phase detector is created after the nodes. */
  phases(): PhaseDetector
  report(violation: string): void
  kill(id: number): void
  crash(id: number): void
  readonly onApplied: NodeObserver<SimNode>['onApplied']
  onRejected(node: SimNode, reason: string): void
}

/** Passes what nodes do to the trace and the checkers, and stops nodes that must not continue. */
export function createNodeObserver(deps: NodeObserverDeps): NodeObserver<SimNode> {
  const { scheduler, trace, checkers, freeze } = deps
  const traceEvent = (node: SimNode, what: string) => trace.event(scheduler.nowMs, node.endpoint, what)
  /** Runs the action when the current event is done. */
  const afterwards = (action: () => void) => void scheduler.schedule(0, action, true)
  return {
    onWalOpened: (node, log) => checkers.onWalOpened(node.id, log),
    onWalWrite: (node, items) => {
      trace.event(scheduler.nowMs, node.endpoint, 'log', items.length, ...items.slice(0, 4).map((item) => item.kind))
      return checkers.onWalWrite(node.id, items)
    },
    onSent: (node, messages) => {
      if (freeze) deepFreeze(messages)
      checkers.onSent(node.id, messages)
    },
    onApplied: (node, replica, applied) => {
      const { range, index, term, clock, digest } = checkers.onApplied(node.id, replica, applied)
      trace.event(scheduler.nowMs, node.endpoint, 'applied', range, index, term, clock, digest)
      deps.onApplied(node, replica, applied)
    },
    onStateWrite: (node, keys) => checkers.onStateWrite(node.id, [...(node.store?.replicas ?? [])], keys),
    onStateDelete: (node, keys, gaps) => checkers.onStateDelete(node.id, keys, gaps),
    onServing: (node) => {
      traceEvent(node, 'serves')
      deps.phases().onServing(node, (range) => checkers.applied.highest(range))
    },
    onWalLost: (node) => {
      traceEvent(node, 'forgot')
      checkers.onDiskWiped(node.id)
    },
    /** A process must exit after a failed fsync. Exiting for any other reason is a bug. */
    onFailed: (node, reason) => {
      if (!node.disk.hasFailed) return deps.report(`${node.endpoint} failed: ${reason}`)
      traceEvent(node, 'exited')
      afterwards(() => deps.kill(node.id))
    },
    onRejected: (node, reason) => {
      traceEvent(node, 'rejected')
      afterwards(() => {
        deps.crash(node.id)
        deps.onRejected(node, reason)
      })
    },
  }
}
