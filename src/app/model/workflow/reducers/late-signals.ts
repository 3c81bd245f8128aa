/**
 * Keeps the signals that a handler takes during what may be the last step of a workflow function (decision 0225).
 *
 * Say that a debounce collects items in an array, mails them, and returns. An item that comes during the mail is *late*: its
 * handler runs, but nothing follows. If it came with a start that allows a successor, it goes there, like an unread signal.
 */

import { isAction } from '../graphs/graph.js'
import type { NodeState } from '../state/node.js'
import { isFunctionStep } from '../state/node-groups.js'
import type { FunctionRun } from '../state/run.js'
import { isActionNode } from '../state/status.js'
import { functionSteps, warn } from '../steps/function-steps.js'
import { signalFor } from './inbox.js'
import type { TurnActions } from './turn-actions.js'

const ADVICE = 'remove the handler before the last steps, so that only the next run gets such a signal'

type Turn = Pick<TurnActions, 'ending'> & { readonly steps?: Readonly<TurnActions['steps']> }

/** Call it for each turn, before the `delivered` step takes its signal. */
export function trackLateSignals(run: FunctionRun, { steps = [], ending }: Turn, delivered?: NodeState): void {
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
  if (ending?.type !== 'returned') return
  const { name, signals } = state.late
  const fate = signals.length > 0 ? 'also counts as unread' : 'may have had no effect'
  warn(run, `the signal ${name} went to its handler during the last steps, and ${fate}; ${ADVICE}`)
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
