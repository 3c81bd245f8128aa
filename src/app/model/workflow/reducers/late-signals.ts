/**
 * Warns of a signal that a handler takes during the last steps of a workflow function (decision 0122).
 *
 * Say that a debounce collects items in an array, mails them, and returns. If an item comes during the mail, its handler
 * runs, but nothing follows. The signal counts as read, although its start would have allowed a new run.
 */

import { isAction } from '../graphs/graph.js'
import type { FunctionRun } from '../state/run.js'
import { isActionStep } from '../state/status.js'
import type { StepState } from '../state/step.js'
import { isFunctionStep } from '../state/step-groups.js'
import { functionSteps, warn } from '../steps/function-steps.js'
import { signalFor } from './inbox.js'
import type { TurnActions } from './turn-actions.js'

const ADVICE = 'remove the handler before the last steps, so that only the next run gets such a signal'

interface Turn extends Pick<TurnActions, 'ending'> {
  readonly steps?: Readonly<TurnActions['steps']>
}

/** Call it for each turn, before the `delivered` step takes its signal. */
export function trackLateSignals(run: FunctionRun, turn: Turn, delivered?: StepState): void {
  const { steps = [], ending } = turn
  const state = run.function
  const asked = steps.filter(({ spec }) => spec.type !== 'handler')
  const signal = delivered?.spec.type === 'handler' ? signalFor(run, delivered) : undefined
  if (signal?.start !== undefined && asked.length === 0 && ending === undefined && awaitsWork(run))
    state.late = { name: signal.name }
  if (state.late === undefined) return

  const waitsAgain = asked.some(({ spec }) => !isAction(spec))
  const returnsAfterWait = ending?.type === 'returned' && !isActionStep(delivered)
  if (waitsAgain || returnsAfterWait || ending?.type === 'continued') delete state.late
  else if (ending !== undefined)
    warn(
      run,
      `the signal ${state.late.name} went to its handler during the last steps, and may have had no effect; ${ADVICE}`,
    )
}

/** Whether a step that does work is open, and the function waits for no condition or signal beside it. */
function awaitsWork(run: FunctionRun): boolean {
  const open = functionSteps(run).filter(isOpen)
  return open.some(isActionStep) && !open.some(({ spec }) => spec.type === 'condition' || spec.type === 'signal')
}

function isOpen(step: StepState): boolean {
  const isUndelivered = step.delivery === undefined || step.delivery === 'ready'
  return isUndelivered && isFunctionStep(step) && step.leftBehind === undefined
}
