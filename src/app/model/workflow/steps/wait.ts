/**
 * The reducers of waits, such as a sleep or the wait for a signal. A wait that has got what it waited for is
 * 'triggered'. This file serves both graphs and workflow functions, but for a function, reducers/inbox.ts decides when
 * a wait ends.
 */

import { dueTimeOf } from '../../../../common/base/deadline.js'
import { downstreamOf, type RunState, reopen } from '../state/run.js'
import { holdsValue, runsOnWorker, setStatus } from '../state/status.js'
import { NO_VALUE, noChildren, type SizedValue, type StepState, type WaitStep } from '../state/step.js'
import { joinDiscarded, listDiscarded } from '../state/unread-signals.js'
import { resetAction, type StepEvent } from './action.js'

export const waitEvents = {
  /** A graph's signal was sent. It stays pending until its inputs are ready, and until `dueAt` if that is set. */
  signaled(step: WaitStep, e: StepEvent & SizedValue & Pick<WaitStep, 'sent'> & { dueAt?: number }): void {
    if (e.sent !== undefined) step.sent = e.sent
    setStatus(step, 'pending', e.at, e)
    step.dueAt = e.dueAt ?? null
  },
  /** An operator has moved the deadline of a sleep to the present. Its timer then fires like any other. */
  woken(step: WaitStep, { at }: StepEvent, run: RunState): void {
    step.dueAt = at
    // A function orders its outcomes by the deadlines in their specs. A graph keeps its spec, because a restart sleeps again.
    if (run.function !== undefined) Object.assign(step, { spec: { ...step.spec, ms: 0, notBefore: at } })
  },
  /**
   * An operator has set a graph's restart input. Everything downstream of the input starts again, under a new
   * `execution` number.
   */
  restartedFromInput(input: WaitStep, e: StepEvent & SizedValue, run: RunState): void {
    setStatus(input, 'triggered', e.at, e)
    input.restarts = (input.restarts ?? 0) + 1
    run.restarts++
    input.execution = run.restarts
    reopen(run, e.at)
    for (const step of downstreamOf(run, e.node)) {
      step.execution = run.restarts
      forgetExecution(step, e.at)
    }
  },
}

/** Starts the clock of a pending wait whose inputs are ready, or ends it if it has its value already. */
export function advanceWait(step: WaitStep, at: number): void {
  step.startedAt ??= at
  if (step.dueAt !== null || step.expiredAt !== undefined) return
  if (holdsValue(step)) setStatus(step, 'triggered', at)
  else if (step.spec.ms !== undefined) step.dueAt = dueTimeOf(step.spec, at)
}

/** Ends a wait whose time has run out. A sleep has then succeeded, while a wait for a signal is skipped. */
export function expireWait(step: WaitStep, at: number): void {
  setStatus(step, step.spec.type === 'timer' ? 'triggered' : 'skipped', at)
}

/** Call this before a graph skips a wait. If the signal has come already, it is listed as discarded. */
export function discardSentSignal(run: RunState, step: WaitStep): void {
  if (step.sent === undefined || !holdsValue(step)) return
  const { name, value, updatedAt: at } = step
  run.discarded = joinDiscarded(run.discarded, listDiscarded([{ name, value, at, reason: 'skipped' }]))
}

/** Makes a step as if it had never started, so that it gets new idempotency keys and children. */
function forgetExecution(step: StepState, at: number): void {
  delete step.startedAt
  if (step.kind === 'wait') return setStatus(step, 'pending', at, NO_VALUE)
  resetAction(step, at)
  delete step.isResultLost
  delete step.cause
  if (step.kind === 'children') step.children = noChildren()
  if (runsOnWorker(step)) delete step.progress
}
