/**
 * Accounts for the signals that a run has acknowledged and not read (decision 0122). When the run ends, each of them
 * goes to a successor, or stays visible as discarded.
 */

import { encode } from '../../entity/values/values.js'
import type { DiscardedSignal, DiscardedSignals } from '../api/types.js'
import { allSteps, dependentsOf, isFinished, type QueuedSignal, type RunState, stopOf } from './run.js'
import { holdsValue } from './status.js'
import type { JoinedStart, WaitStep } from './step.js'

/** A run keeps this many of its discarded signals, and counts the older ones. */
const DISCARDED_MAX = { signals: 100, bytes: 64 * 1024, valueBytes: 16 * 1024 }

/** Why a signal was discarded, for the CLI and the console. */
export const DISCARD_REASONS: Readonly<Record<DiscardedSignal['reason'], string>> = {
  replaced: 'unread by an earlier run',
  restarted: 'forgotten by a restart',
  skipped: 'its wait was skipped',
}

/** A signal whose start would have replaced the run, had it come after the run's end. */
export interface SignalWithStart extends QueuedSignal {
  readonly start: JoinedStart
}

/** Returns the signals that the run has not read, oldest first. An open graph has none, because its steps show them. */
export function unreadSignalsOf(run: RunState): readonly QueuedSignal[] {
  if (run.function !== undefined) return run.function.signals
  return isFinished(run.status) ? unusedSignalsOfGraph(run) : []
}

function unusedSignalsOfGraph(run: RunState): QueuedSignal[] {
  return allSteps(run).flatMap((step) => {
    if (step.kind !== 'wait' || step.spec.type !== 'signal' || !holdsValue(step) || isUsed(run, step)) return []
    const { name, value, bytes, updatedAt: at, sent } = step
    return [{ name, value, bytes, at, ...sent }]
  })
}

function isUsed(run: RunState, { status, number }: WaitStep): boolean {
  if (status !== 'triggered') return false
  return run.status === 'completed' || dependentsOf(run, number).some(({ startedAt }) => startedAt !== undefined)
}

/** Divides the unread signals into those that go to a successor, and those that stay with this run. */
export function divideUnreadSignals(run: RunState): { passedOn: SignalWithStart[]; left: QueuedSignal[] } {
  const unread = unreadSignalsOf(run)
  // A run that has read none of its inherited signals does not pass them on, or they could start new runs for ever.
  const hasReadInherited = unread.filter(({ isInherited }) => isInherited).length < (run.function?.inheritedCount ?? 0)
  const isPassedOn = (signal: QueuedSignal): signal is SignalWithStart =>
    signal.start !== undefined && allowsSuccessor(run, signal.start) && (hasReadInherited || !signal.isInherited)
  return { passedOn: unread.filter(isPassedOn), left: unread.filter((signal) => !isPassedOn(signal)) }
}

/** Whoever cancels or terminates a run wants the work to stop, so such a run has no successor. */
function allowsSuccessor(run: RunState, { policy }: JoinedStart): boolean {
  if (run.hasNoSuccessor || stopOf(run)?.status === 'cancelled') return false
  return run.status === 'failed' || (run.status === 'completed' && policy === 'ifEnded')
}

/** Makes a list of discarded signals, within `DISCARDED_MAX`. `total` may include older ones that are not given. */
export function listDiscarded(signals: readonly DiscardedSignal[], total = signals.length): DiscardedSignals {
  const last: DiscardedSignal[] = []
  let bytes = 0
  for (const signal of signals.slice(-DISCARDED_MAX.signals).reverse()) {
    const { value, ...withoutValue } = signal
    const fits = encode([value]).length <= DISCARDED_MAX.valueBytes
    const kept = fits ? signal : { ...withoutValue, isTruncated: true }
    bytes += encode(kept).length
    if (bytes > DISCARDED_MAX.bytes) break
    last.unshift(kept)
  }
  return { total, last }
}

/** Appends one list of discarded signals to another. */
export function joinDiscarded(earlier: DiscardedSignals | undefined, later: DiscardedSignals): DiscardedSignals {
  const { total = 0, last = [] } = earlier ?? {}
  return listDiscarded([...last, ...later.last], total + later.total)
}
