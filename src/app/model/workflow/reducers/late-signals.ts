/**
 * Keeps the signals that a handler takes during what may be the last step of a workflow function (decision 0225).
 *
 * Say that a debounce collects items in an array, mails them, and returns. An item that comes during the mail is *late*: its
 * handler runs, but nothing follows. If it came with a start that allows a successor, it goes there, like an unread signal.
 * But if this run may have used it after all, it is only listed, because it must not take effect twice.
 */

import { isAction } from '../graphs/graph.js'
import type { NodeState } from '../state/node.js'
import { isFunctionStep } from '../state/node-groups.js'
import type { FunctionRun, QueuedSignal } from '../state/run.js'
import { isActionNode } from '../state/status.js'
import { functionSteps, warn } from '../steps/function-steps.js'
import { signalFor } from './inbox.js'
import type { TurnActions } from './turn-actions.js'

const ADVICE = 'remove the handler before the last steps, so that only the next run gets such a signal'

interface Turn extends Pick<TurnActions, 'ending' | 'ignoresLateSignals'> {
  readonly steps?: Readonly<TurnActions['steps']>
  readonly answered?: readonly string[]
}

/** Call it for each turn, before the `delivered` step takes its signal. */
export function trackLateSignals(run: FunctionRun, turn: Turn, delivered?: NodeState): void {
  const { steps = [], ending } = turn
  const state = run.function
  const asked = steps.filter(({ spec }) => spec.type !== 'handler')
  const signal = delivered?.spec.type === 'handler' ? signalFor(run, delivered) : undefined
  if (signal?.start !== undefined && asked.length === 0 && ending === undefined && awaitsWork(run))
    state.late = { name: signal.name, signals: [...(state.late?.signals ?? []), signal] }
  if (state.late === undefined) return

  const waitsAgain = asked.some(({ spec }) => !isAction(spec))
  const returnsAfterWait = ending?.type === 'returned' && !isActionNode(delivered)
  if (waitsAgain || returnsAfterWait || ending?.type === 'continued') {
    delete state.late
    return
  }
  // Further work may use the signals, so passing them on could apply them twice.
  if (asked.length > 0) state.late.signals = []
  else if (mayUseSignals(run, turn)) state.late.signals = state.late.signals.map(withoutStart)
  const { name, signals } = state.late
  if (ending === undefined || (ending.type === 'failed' && signals.length === 0)) return
  const fate = fateOf(signals)
  warn(run, `the signal ${name} went to its handler during the last steps, and ${fate}; ${ADVICE}`)
}

/** Other steps have copied their arguments, but the body of an inline step can read the function's variables at any time. */
function mayUseSignals(run: FunctionRun, { ending, ignoresLateSignals, answered }: Turn): boolean {
  if (answered !== undefined || (ending !== undefined && !ignoresLateSignals)) return true
  return functionSteps(run).some(({ spec, delivery }) => spec.type === 'step' && delivery !== 'delivered')
}

/** A signal without its start goes to no successor. */
function withoutStart({ start: _, ...signal }: QueuedSignal): QueuedSignal {
  return signal
}

function fateOf(signals: readonly QueuedSignal[]): string {
  if (signals.length === 0) return 'may have had no effect'
  if (signals.every(({ start }) => start !== undefined)) return 'also counts as unread'
  return 'is listed as unread but not passed on, because this run may have used it'
}

/** Whether a step that does work is open, and the function waits for no condition or signal beside it. */
function awaitsWork(run: FunctionRun): boolean {
  const open = functionSteps(run).filter(isOpen)
  return open.some(isActionNode) && !open.some(({ spec }) => spec.type === 'condition' || spec.type === 'signal')
}

function isOpen(node: NodeState): boolean {
  const isUndelivered = node.delivery === undefined || node.delivery === 'ready'
  return isUndelivered && isFunctionStep(node) && node.leftBehind === undefined
}
