/**
 * Applies an operator's restart, which takes the run of a workflow function back to the moment before one of its turns.
 * In a *turn*, a workflow function receives the outcome of one step, and runs until it has to wait again. The *journal*
 * is the stored list of turns.
 *
 * That turn and all later ones are *withdrawn*: the steps that they asked for are forgotten, and the function takes
 * those turns again. The steps that earlier turns asked for are kept, and do not run again. If a withdrawn turn has
 * received the outcome of a kept step, that outcome is delivered again from the journal. The step has usually left the
 * state by then, so a *placeholder* node stands in for it.
 */

import { dueTimeOf } from '../../../../common/base/deadline.js'
import { isAction, type NodeSpec } from '../graphs/graph.js'
import { NO_VALUE, type NodeState, newNode } from '../state/node.js'
import { indexOf } from '../state/node-index.js'
import {
  type FunctionRun,
  type FunctionState,
  functionNodeOf,
  hasResult,
  nodeAt,
  nodesOf,
  type RunState,
  reopen,
} from '../state/run.js'
import { isActionNode, setStatus, touch } from '../state/status.js'
import { functionSteps, removeStep } from '../steps/function-steps.js'
import { advance } from './advance.js'

/** What a node takes in the run's state, apart from its name. */
const PLACEHOLDER_BYTES = 200

/** Stands in for a step that has left the state. It is a timer, so that nothing can ever start it. */
function placeholderSpec(): NodeSpec {
  return { type: 'timer', target: '', inputs: [] }
}

/** No step that a function asks for has an empty target. */
export function isPlaceholder({ spec }: NodeState): boolean {
  return spec.target === ''
}

/** A withdrawn turn has delivered the outcome of a step that is not withdrawn, so the function must receive it again. */
export interface Redelivery {
  readonly name: string
  readonly number: number
  readonly status: NodeState['status']
  /** The index of that turn. */
  readonly entry: number
}

export interface RestartedEvent {
  readonly at: number
  /** The step that the operator has named. */
  readonly name?: string
  /** The steps from this number on are withdrawn. */
  readonly firstNumber: number
  readonly redeliveries: readonly Redelivery[]
  /**
   * The kept waits that the first withdrawn turn has ended, such as a condition that held. They are opened again,
   * because with other code or at another time the turn may leave them open.
   */
  readonly reopened: readonly number[]
}

export function restarted(run: FunctionRun, { at, firstNumber, redeliveries, reopened }: RestartedEvent): void {
  const state = run.function
  for (const node of nodesOf(run).filter(({ number }) => number >= firstNumber)) {
    // A forced restart abandons running attempts, which may have an effect.
    if (isActionNode(node) && node.status === 'running') node.isUncertain = true
    removeStep(run, node)
  }
  for (const redelivery of redeliveries) queueRedelivery(run, redelivery, at)
  state.ready = [...redeliveries.map(({ number }) => number), ...state.ready.filter((number) => number < firstNumber)]
  for (const node of functionSteps(run)) if (node.delivery === 'abandoned') reopenStep(node, at)
  for (const number of reopened) reopenStep(nodeAt(run, number), at)
  // The command appends one entry to the journal, which records the withdrawal.
  state.entries++
  // Every turn but the first delivers an outcome, so with nothing to deliver again, the first turn was withdrawn.
  if (redeliveries.length === 0) state.startsOver = true
  if (state.phase.name === 'closed' && hasResult(run)) dropUnreadUpdates(state)
  delete state.ending
  state.phase = { name: 'active' }
  // Drop what `ctx.publish` has published since the function last continued as new. The next turn publishes again the
  // values that still hold.
  state.published = state.published.filter(({ round }) => round < state.round)
  const functionNode = functionNodeOf(run)
  setStatus(functionNode, 'pending', at, NO_VALUE)
  Object.assign(functionNode, { failures: 0, losses: 0, execution: functionNode.execution + 1 })
  reopen(run, at)
  delete state.returnedAt
  advance(run, at)
}

/**
 * Queues an outcome to be delivered again. It stays in the journal, because the state could not hold all of them. A
 * step that has left the state gets a placeholder.
 */
function queueRedelivery(run: RunState, { name, number, status, entry }: Redelivery, at: number): void {
  let node = run.nodes[number]
  if (node === undefined) {
    node = newNode(placeholderSpec(), { name, number, at })
    node.status = status
    node.asked = { at, after: null, bytes: PLACEHOLDER_BYTES + name.length }
    indexOf(run).add(node)
  }
  touch(node)
  node.delivery = 'ready'
  // Read the outcome from the journal, except for a failed step that is still in the state. An operator may retry such
  // a step, which then gets another outcome.
  if (!isAction(node.spec) || node.status === 'completed') node.outcomeEntry = entry
}

/** Reopens a step whose outcome the function has never received, because it returned or closed the step first. */
function reopenStep(node: NodeState, at: number): void {
  const { spec, startedAt = at } = node
  touch(node)
  delete node.delivery
  if (isAction(spec) || node.outcomeEntry !== undefined) return
  setStatus(node, 'pending', at)
  if (spec.ms !== undefined) node.dueAt = Math.max(at, dueTimeOf(spec, startedAt))
}

/**
 * The senders of these updates were told that the function had ended without reading them, so it must not read them
 * now.
 */
function dropUnreadUpdates(state: FunctionState): void {
  const unread = new Set(state.signals.map(({ update }) => update))
  state.signals = state.signals.filter(({ isUpdate }) => !isUpdate)
  state.openUpdates = state.openUpdates.filter(([id]) => !unread.has(id))
}
