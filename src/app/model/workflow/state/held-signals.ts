/**
 * Lets a signal count from its arrival, although its run cannot admit it yet, because the owner lacks the schemas of the
 * run's version (decision 0186). Such a signal is *held*: its sender keeps it, and retries.
 *
 * The run stores only when it has arrived. Memory would not do, because the host that brings the version back often takes
 * over the run. Later deadlines wait until the signal is answered, or its sender has stopped retrying.
 */

import { digest } from './digest.js'
import type { FunctionRun, HeldSignal } from './run.js'
import { indexOf } from './step-index.js'

/** How long a run waits for the next retry of a held signal. That outlasts a takeover. */
export const HOLD_MS = 30_000
/** Further signals count from the retry that finds room. */
export const HELD_SIGNALS_MAX = 100

export function heldIdOf(callId: string): string {
  return digest('held', callId)
}

export function findHeld({ function: { heldSignals } }: FunctionRun, callId: string): HeldSignal | undefined {
  if (heldSignals === undefined) return undefined
  const id = heldIdOf(callId)
  return heldSignals.find((each) => each.id === id)
}

/** Whether a deadline must wait, because a signal that has arrived in time is still held. */
export function waitsForHeldSignal({ function: { heldSignals } }: FunctionRun, deadline: number): boolean {
  return heldSignals?.some(({ at }) => at <= deadline) === true
}

/** Whether a signal has missed a deadline that is waiting. In the inbox, it would go before the signals that were in time. */
export function isBehindWaitingDeadline(run: FunctionRun, arrivedAt: number): boolean {
  if (run.function.heldSignals === undefined) return false
  const deadlines = indexOf(run)
    .members('expired')
    .map(({ expiredAt }) => Number(expiredAt))
  return deadlines.some((deadline) => deadline < arrivedAt && waitsForHeldSignal(run, deadline))
}
