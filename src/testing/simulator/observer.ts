import type { ClusterCheckers } from './checkers/cluster.js'
import type { Phases } from './faults/phases.js'
import { deepFreeze } from './freeze.js'
import type { NodeObserver, SimNode } from './node.js'
import type { Trace } from './trace.js'
import type { Scheduler } from './world/scheduler.js'

interface ObserverParts {
  readonly scheduler: Scheduler
  readonly trace: Trace
  readonly checkers: ClusterCheckers
  /** Freeze messages, so that changing them throws. */
  readonly freeze: boolean
  /** A function, because the phase detector is created after the nodes. */
  phases(): Phases
  report(violation: string): void
  kill(id: number): void
  crash(id: number): void
  onRejected(node: SimNode, why: string): void
}

/** Passes what nodes do to the trace and the checkers, and stops nodes that must not continue. */
export function observerOf(parts: ObserverParts): NodeObserver {
  const { scheduler, trace, checkers, freeze } = parts
  const saw = (node: SimNode, what: string) => trace.event(scheduler.nowMs, node.place, what)
  /** Runs the action when the current event is done. */
  const afterwards = (action: () => void) => void scheduler.schedule(0, action, true)
  return {
    opened: (node, log) => checkers.opened(node.id, log),
    logs: (node, items) => {
      trace.event(scheduler.nowMs, node.place, 'log', items.length, ...items.slice(0, 4).map((item) => item.kind))
      return checkers.wrote(node.id, items)
    },
    sends: (node, messages) => {
      if (freeze) deepFreeze(messages)
      checkers.sent(node.id, messages)
    },
    applied: (node, replica, applied) => {
      const { range, index, term, clock, digest } = checkers.appliedBy(node.id, replica, applied)
      trace.event(scheduler.nowMs, node.place, 'applied', range, index, term, clock, digest)
    },
    stores: (node, keys) => checkers.stored(node.id, [...(node.store?.replicas ?? [])], keys),
    deletes: (node, keys) => checkers.deletes(node.id, keys),
    serves: (node) => {
      saw(node, 'serves')
      parts.phases().served(node, (range) => checkers.applied.highest(range))
    },
    forgot: (node) => {
      saw(node, 'forgot')
      checkers.wiped(node.id)
    },
    /** A process must exit after a failed fsync. Exiting for any other reason is a bug. */
    failed: (node, reason) => {
      if (!node.disk.hasFailed) return parts.report(`${node.place} failed: ${reason}`)
      saw(node, 'exited')
      afterwards(() => parts.kill(node.id))
    },
    rejected: (node, why) => {
      saw(node, 'rejected')
      afterwards(() => {
        parts.crash(node.id)
        parts.onRejected(node, why)
      })
    },
  }
}
