/**
 * Derives the public views of a run from its state and commits: its result, graph and history.
 *
 * `run.graph()` shows both graphs and workflow functions as a list of nodes, one for each step. A function has a node
 * for itself too.
 */

import type { Commit } from '../../entity/commit.js'
import type { Handler } from '../../entity/definition.js'
import { type Outcome, rejectionOutcome } from '../../entity/outcome.js'
import type { ChildRuns, GraphNode, HistoryEvent, RunGraph } from '../api/types.js'
import { isEdge } from '../graphs/graph.js'
import { rejection, runNotFound } from '../reducers/context.js'
import { isOutputEvent, type outputReducers } from '../reducers/output-events.js'
import { isPermitBookkeeping, type PermitBookkeeping } from '../reducers/permit-reducers.js'
import { reducers } from '../reducers/reducers.js'
import type { StuckReport } from '../state/child-protocol.js'
import type { ActionNode, Child, ChildrenNode, NodeState, WaitNode } from '../state/node.js'
import { indexOf } from '../state/node-index.js'
import { WHOLE_RUN } from '../state/permit-index.js'
import { awaitedLimitOf } from '../state/permit-state.js'
import {
  asFunctionRun,
  hasResult,
  inputValues,
  isFunctionNode,
  missingResultOf,
  nodeAt,
  nodesOf,
  type RunEntityState,
  type RunState,
  resultOf,
  startedRun,
  stopOf,
  undoneBy,
} from '../state/run.js'
import {
  holdsValue,
  isActionNode,
  isInDoubt,
  isOverdue,
  isRefused,
  retryWarningOf,
  runsOnWorker,
} from '../state/status.js'
import { problemOf } from '../state/step-problems.js'
import { divideUnreadSignals } from '../state/unread-signals.js'
import { childId, uncertainItemsToUndo, undoneMapOf } from '../steps/children.js'
import { descendantCauseOf, describeCause, stuckChildren, stuckReportOf } from '../steps/stuck.js'

/** Returns the outcome of `run.result()`, or null if the caller must keep waiting. */
export function runOutcome(workflow: string, id: string, { run }: RunEntityState): Outcome | null {
  const reject = (code: string, message: string) => rejectionOutcome(rejection(code, message))
  if (run === undefined) return rejectionOutcome(runNotFound(id))
  if (hasResult(run)) {
    const source = run.function === undefined ? missingResultOf(run) : null
    if (source === null) return { reply: resultOf(run) }
    const what = source.status === 'failed' ? 'has failed' : 'was skipped'
    return reject('SKIPPED', `run ${id} has no result because ${source.name} ${what}`)
  }
  if (run.status === 'running') return null
  if (run.status === 'terminated') return reject('TERMINATED', `run ${id} was terminated`)
  if (run.status === 'stuck') {
    const reason = stuckReasonOf(workflow, id, run)
    return reason === null ? null : reject('STUCK', reason)
  }
  const withWarnings = (message: string) => [message, ...(run.function?.warnings ?? [])].join('. Note: ')
  if (run.stop?.status !== 'failed') return reject('CANCELLED', withWarnings(`run ${id} was cancelled`))
  return { rejected: 'FAILED', details: { ...run.stop.error, message: withWarnings(run.stop.error.message) } }
}

/** Returns null if the run only lacks a host, and so will go on by itself. */
function stuckReasonOf(workflow: string, id: string, run: RunState): string | null {
  const node = indexOf(run).find('mayNeedRepair', ({ status }) => status === 'stuck')
  if (node !== undefined && isFunctionNode(run, node))
    return `the function of ${id} is stuck until you fix its code, retry the run, or restart it, which repeats steps: ${node.error}`
  if (node !== undefined) return `${node.name} of ${id} is stuck: ${node.error}`
  const overdue = indexOf(run).find('mayNeedRepair', isOverdue)
  if (overdue !== undefined) return `${overdue.name} of ${id} is overdue: ${problemOf(overdue)}`
  const report = stuckReportOf(`${workflow}/${id}`, run)
  if (report === null || report.repair === 'host') return null
  return `${id} waits for a descendant: ${describeCause(report.cause)}`
}

/** Returns the warning that a run's host logs for an event, if any, because nobody may be watching that run. */
export function warningOf(runName: string, event: string, data: unknown): string | undefined {
  const { error } = Object(data) as { error?: string }
  const advice = `see holdfast workflow history ${runName}`
  if (event === 'discarded') return `a task of ${runName} succeeded, but ${error}; check its effect, and ${advice}`
  if (event === 'signalsDiscarded' || event === 'warned')
    return `${runName}: ${error}; see holdfast workflow describe ${runName}`
  if (event === 'childRefused')
    return `${runName} is stuck, because a child cannot start: ${error}; see holdfast workflow describe ${runName}`
  return undefined
}

export function graphOf(workflow: string, id: string, run: RunState): RunGraph {
  const { version, status, updatedAt, startedAt, input, fairnessKey, deadline, parent } = run
  const stop = stopOf(run)
  const { warnings = [], published = [] } = run.function ?? {}
  const result = hasResult(run) ? resultOf(run) : undefined
  const nodes = nodesOf(run).map((node) => nodeOf(run, node))
  return {
    workflow,
    id,
    version,
    status,
    updatedAt,
    startedAt,
    input,
    fairnessKey,
    ...omitUndefined({
      result,
      stuckOn: stuckReportOf(`${workflow}/${id}`, run)?.cause,
      deadline,
      labels: run.labels,
      priority: run.priority,
      waitingFor: awaitedLimitOf(run, WHOLE_RUN),
      round: run.function?.round,
      unreadSignals: shownUnreadSignals(run),
      discardedSignals: run.discarded,
      warnings: warnings.length > 0 ? warnings : undefined,
      published:
        published.length > 0 ? Object.fromEntries(published.map(({ name, value }) => [name, value])) : undefined,
      parent: parent && { type: parent.type, id: parent.id },
      error: stop?.status === 'failed' ? stop.error : undefined,
      endingAs: status === 'running' || status === 'stuck' ? stop?.status : undefined,
    }),
    nodes,
  }
}

function shownUnreadSignals(run: RunState): RunGraph['unreadSignals'] {
  const { passedOn, left } = divideUnreadSignals(run)
  const shown = [
    ...left.map(({ name, value }) => ({ name, value })),
    ...passedOn.map(({ name, value }) => ({ name, value, awaitsSuccessor: true as const })),
  ]
  return run.function === undefined && shown.length === 0 ? undefined : shown
}

export function nodeOf(run: RunState, node: NodeState): GraphNode {
  const { name, spec, updatedAt, execution, startedAt, value, asked } = node
  const inputs = spec.inputs.filter(isEdge).map(({ node: from, optional = false }) => {
    const source = nodeAt(run, from)
    return { from: source.name, isOptional: optional || source.spec.type === 'restartInput' }
  })
  // The steps of a function have no inputs from other steps, so show the step after whose outcome it was asked for.
  if (asked?.after) inputs.push({ from: asked.after, isOptional: false })
  return {
    name,
    type: isFunctionNode(run, node) ? 'function' : spec.type,
    status: shownStatusOf(run, node),
    updatedAt,
    inputs,
    execution,
    failures: node.kind === 'wait' ? 0 : node.failures,
    ...omitUndefined({ startedAt, value, dueAt: node.dueAt ?? undefined }),
    ...(node.kind === 'wait' ? waitFieldsOf(node) : actionFieldsOf(run, node)),
  }
}

function waitFieldsOf(node: WaitNode): Partial<GraphNode> {
  const { spec, status } = node
  return omitUndefined({
    question: spec.question,
    isUpdate: spec.isUpdate,
    isScheduled: (status === 'pending' && holdsValue(node)) || undefined,
  })
}

function actionFieldsOf(run: RunState, node: ActionNode): Partial<GraphNode> {
  const { spec } = node
  const entityId = node.kind === 'command' ? inputValues(run, node)[0] : undefined
  const progress = runsOnWorker(node) ? node.progress : undefined
  const cause = descendantCauseOf(run, node)
  return omitUndefined({
    task: spec.type === 'task' ? spec.target : undefined,
    entity: typeof entityId === 'string' ? { type: spec.target, id: entityId } : undefined,
    children: node.kind === 'children' && node.startedAt !== undefined ? childRunsOf(run, node) : undefined,
    compensates: spec.compensates === undefined ? undefined : undoneBy(run, node).name,
    waitingFor: awaitedLimitOf(run, node.number),
    progress: progress && { value: progress.value, updatedAt: progress.at },
    error: cause === undefined ? problemOf(node) : describeCause(cause),
    failure: node.failure,
    hasNoWorker: node.hasNoWorker || isRefused(node) || undefined,
    isOverdue: isOverdue(node) || undefined,
    hasLateResult: node.hasLateResult,
    retryWarning: retryWarningOf(node),
  })
}

function shownStatusOf(run: RunState, node: NodeState): GraphNode['status'] {
  if (isFunctionNode(run, node)) return functionStatusOf(run, node)
  // Unused compensations stay pending in the state, because a restart can reopen the run.
  const isUnused = isActionNode(node) && node.spec.compensates !== undefined && node.lostRace === undefined
  if (isUnused && hasResult(run)) return 'skipped'
  return isInDoubt(node) ? 'running' : node.status
}

/**
 * A function's node is 'pending' whenever no worker executes it, as when it waits for its steps. To a user it is
 * running all the same, unless the run is still waiting for a limit.
 */
function functionStatusOf({ stop, isWaiting }: RunState, { status }: NodeState): GraphNode['status'] {
  if (status === 'pending' && !isWaiting) return 'running'
  return status === 'cancelled' && stop?.status === 'failed' ? 'failed' : status
}

function childRunsOf(run: RunState, node: ChildrenNode): ChildRuns {
  const { spec, children } = node
  const { total, completed, open, failed, lastCompleted } = children
  const idOf = (child: Child) => childId(run, node.number, child)
  const undoesMap = spec.type === 'map' && spec.compensates !== undefined
  const stuckItems = new Set(stuckChildren(run, node).map(({ item }) => item))
  return {
    workflow: spec.target,
    total: undoesMap ? undoneMapOf(run, node).completed + uncertainItemsToUndo(run, node).length : total,
    completed,
    open: run.status === 'terminated' ? [] : open.map(idOf),
    ...(stuckItems.size > 0 && { stuck: open.filter(([item]) => stuckItems.has(item)).map(idOf) }),
    failed: (run.status === 'terminated' ? [...failed, ...open] : failed).map(idOf),
    ...(lastCompleted && { lastCompleted: idOf(lastCompleted) }),
  }
}

/**
 * A history event whose value may still have to be read. `valueRow` then identifies the row of the function's journal
 * that has it.
 */
export type StoredHistoryEvent = HistoryEvent & {
  readonly valueRow?: { readonly round: number; readonly node: number }
}

/** These events only keep track of messages, of a function's job, and of where values are stored. */
const BOOKKEEPING_EVENTS = [
  'replaced',
  'stuckReported',
  'childrenRetried',
  'jobReported',
  'jobEnded',
  'handlerAdded',
  'replayed',
  'spilled',
  'failureSpilled',
  'intentChanged',
  'signalsOffered',
  'signalsInherited',
] as const

/** The events that the history leaves out. */
type Bookkeeping = (typeof BOOKKEEPING_EVENTS)[number] | PermitBookkeeping | keyof typeof outputReducers

function isBookkeeping(type: string): type is Bookkeeping {
  return BOOKKEEPING_EVENTS.some((each) => each === type) || isPermitBookkeeping(type) || isOutputEvent(type)
}

/**
 * Yields the history events of one commit, and applies the commit to `state` while doing so. Events do not store their
 * consequences, so `changes` is found by comparing the steps before and after each reducer.
 */
export function* historyOf(state: RunEntityState, revision: number, commit: Commit): Generator<StoredHistoryEvent> {
  const { timeMs: timestamp, events = [], cause, outcome = {} } = commit
  if (cause.kind === 'call' && ('rejected' in outcome || 'failed' in outcome)) {
    yield {
      revision,
      timestamp,
      type: 'rejected',
      error: [cause.call.name, ...Object.values(outcome)].join(': '),
      changes: {},
    }
  }
  for (const [name, data] of events) {
    const type = name as keyof typeof reducers
    const event = data as Omit<HistoryEvent, 'node'> & {
      node?: number
      name?: string
      report?: StuckReport
      spilledBytes?: number
    }
    const fingerprint = ({ status, execution }: NodeState) => `${status} ${execution}`
    const before = state.run && new Map(nodesOf(state.run).map((each) => [each, fingerprint(each)]))
    const node = event.node === undefined ? undefined : state.run?.nodes[event.node]
    // A discarded result comes from an earlier attempt, whose number the run no longer knows.
    const isOfCurrentAttempt = event.host !== undefined && type !== 'discarded'
    const attempt = isOfCurrentAttempt && isActionNode(node) ? node.failures + 1 : undefined
    const reducer = reducers[type] as Handler
    reducer(state, data)
    if (isBookkeeping(type)) continue
    const run = startedRun(state)
    const changed = nodesOf(run).filter((each) => {
      // A function is suspended and woken all the time, but its graph shows it as running throughout.
      if (isFunctionNode(run, each) && each !== node && functionStatusOf(run, each) === 'running') return false
      // Before the event 'started' there is no run, so list the steps that begin at once.
      return before ? fingerprint(each) !== before.get(each) : each.status === 'running' || each.status === 'waiting'
    })
    const { host, durationMs, value, error, failure, child, execution = node?.execution } = event
    const optional = omitUndefined({
      node: node?.name ?? event.name,
      execution,
      attempt,
      host,
      durationMs,
      value,
      error: event.report ? describeCause(event.report.cause) : error,
      failure,
      child,
      limit: event.limit,
    })
    yield {
      revision,
      timestamp,
      type: type === 'restartedFromInput' ? 'restarted' : type,
      ...optional,
      ...(event.spilledBytes !== undefined &&
        node && { valueRow: { round: asFunctionRun(run).function.round, node: node.number } }),
      changes: Object.fromEntries(changed.map((each) => [each.name, each.status])),
    }
  }
}

function omitUndefined<const T extends object>(fields: T): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never
}
