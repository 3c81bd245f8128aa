/**
 * The transitions of waits, such as a sleep or the wait for a signal. A wait that has got what it waited for is
 * 'triggered'. This file serves both graphs and workflow functions, but for a function, reducers/inbox.ts decides when
 * a wait ends.
 */

import { dueTimeOf } from '../../../../common/base/deadline.js'
import { NO_VALUE, type NodeState, noChildren, type SizedValue, type WaitNode } from '../state/node.js'
import { downstreamOf, type RunState, reopen } from '../state/run.js'
import { holdsValue, runsOnWorker, setStatus } from '../state/status.js'
import { joinDiscarded, listDiscarded } from '../state/unread-signals.js'
import { type NodeEvent, resetAction } from './action.js'

export const waitEvents = {
  /** A graph's signal was sent. It stays pending until its inputs are ready, and until `dueAt` if that is set. */
  signaled(node: WaitNode, e: NodeEvent & SizedValue & Pick<WaitNode, 'sent'> & { dueAt?: number }): void {
    if (e.sent !== undefined) node.sent = e.sent
    setStatus(node, 'pending', e.at, e)
    node.dueAt = e.dueAt ?? null
  },
  /**
   * An operator has set a graph's restart input. Everything downstream of the input starts again, under a new
   * `execution` number.
   */
  restartedFromInput(input: WaitNode, e: NodeEvent & SizedValue, run: RunState): void {
    setStatus(input, 'triggered', e.at, e)
    input.restarts = (input.restarts ?? 0) + 1
    run.restarts++
    input.execution = run.restarts
    reopen(run, e.at)
    for (const node of downstreamOf(run, e.node)) {
      node.execution = run.restarts
      forgetExecution(node, e.at)
    }
  },
}

/** Starts the clock of a pending wait whose inputs are ready, or ends it if it has its value already. */
export function advanceWait(node: WaitNode, at: number): void {
  node.startedAt ??= at
  if (node.dueAt !== null || node.expiredAt !== undefined) return
  if (holdsValue(node)) setStatus(node, 'triggered', at)
  else if (node.spec.ms !== undefined) node.dueAt = dueTimeOf(node.spec, at)
}

/** Ends a wait whose time has run out. A sleep has then succeeded, while a wait for a signal is skipped. */
export function expireWait(node: WaitNode, at: number): void {
  setStatus(node, node.spec.type === 'timer' ? 'triggered' : 'skipped', at)
}

/** Call this before a graph skips a wait. If the signal has come already, it is listed as discarded. */
export function discardSentSignal(run: RunState, node: WaitNode): void {
  if (node.sent === undefined || !holdsValue(node)) return
  const { name, value, updatedAt: at } = node
  run.discarded = joinDiscarded(run.discarded, listDiscarded([{ name, value, at, reason: 'skipped' }]))
}

/** Makes a node as if it had never started, so that it gets new idempotency keys and children. */
function forgetExecution(node: NodeState, at: number): void {
  delete node.startedAt
  if (node.kind === 'wait') return setStatus(node, 'pending', at, NO_VALUE)
  resetAction(node, at)
  delete node.isResultLost
  delete node.cause
  if (node.kind === 'children') node.children = noChildren()
  if (runsOnWorker(node)) delete node.progress
}
