/**
 * Derives the public views of a run from its state and commits: its result, description and history.
 */

import { type Outcome, rejectionOutcome } from '../../entity/calls/outcome.js'
import type { Handler } from '../../entity/definition.js'
import type { Commit } from '../../entity/log/commit.js'
import type { ChildRuns, HistoryEvent, RunDescription, StepDescription } from '../api/types.js'
import { isEdge } from '../graphs/graph.js'
import { rejection, runNotFound } from '../reducers/context.js'
import { isOutputEvent, type outputReducers } from '../reducers/output-events.js'
import { isPermitBookkeeping, type PermitBookkeeping } from '../reducers/permit-reducers.js'
import { reducers } from '../reducers/reducers.js'
import type { StuckReport } from '../state/child-protocol.js'
import { WHOLE_RUN } from '../state/permit-index.js'
import { awaitedLimitOf, limitsHeldWhileWaiting } from '../state/permit-state.js'
import {
  allSteps,
  asFunctionRun,
  hasResult,
  inputValues,
  isMainStep,
  missingResultOf,
  type RunEntityState,
  type RunState,
  resultOf,
  startedRun,
  stepAt,
  stopOf,
  undoneBy,
} from '../state/run.js'
import {
  holdsValue,
  isActionStep,
  isInDoubt,
  isOverdue,
  isRefused,
  retryWarningOf,
  runsOnWorker,
} from '../state/status.js'
import type { ActionStep, Child, ChildrenStep, StepState, WaitStep } from '../state/step.js'
import { indexOf } from '../state/step-index.js'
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
  const step = indexOf(run).find('mayNeedRepair', ({ status }) => status === 'stuck')
  if (step !== undefined && isMainStep(run, step))
    return `the function of ${id} is stuck until you fix its code, retry the run, or restart it, which repeats steps: ${step.error}`
  if (step !== undefined) return `${step.name} of ${id} is stuck: ${step.error}`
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
  if (event === 'orderLost') return `${runName}: ${error}`
  if (event === 'childRefused')
    return `${runName} is stuck, because a child cannot start: ${error}; see holdfast workflow describe ${runName}`
  return undefined
}

export function describeRun(workflow: string, id: string, run: RunState): RunDescription {
  const { version, status, updatedAt, startedAt, input, fairnessKey, deadline, parent } = run
  const stop = stopOf(run)
  const { warnings = [], published = [] } = run.function ?? {}
  const result = hasResult(run) ? resultOf(run) : undefined
  const steps = allSteps(run).map((step) => describeStep(run, step))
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
      heldLimits: limitsHeldWhileWaiting(run, WHOLE_RUN),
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
    steps,
  }
}

function shownUnreadSignals(run: RunState): RunDescription['unreadSignals'] {
  const { passedOn, left } = divideUnreadSignals(run)
  const shown = [
    ...left.map(({ name, value }) => ({ name, value })),
    ...passedOn.map(({ name, value }) => ({ name, value, awaitsSuccessor: true as const })),
  ]
  return run.function === undefined && shown.length === 0 ? undefined : shown
}

export function describeStep(run: RunState, step: StepState): StepDescription {
  const { name, spec, updatedAt, execution, startedAt, value, asked } = step
  const inputs = spec.inputs.filter(isEdge).map(({ node: from, optional = false }) => {
    const source = stepAt(run, from)
    return { from: source.name, isOptional: optional || source.spec.type === 'restartInput' }
  })
  // The steps of a function have no inputs from other steps, so show the step after whose outcome it was asked for.
  if (asked?.after) inputs.push({ from: asked.after, isOptional: false })
  return {
    name,
    type: isMainStep(run, step) ? 'function' : spec.type,
    status: shownStatusOf(run, step),
    updatedAt,
    inputs,
    execution,
    failures: step.kind === 'wait' ? 0 : step.failures,
    ...omitUndefined({ startedAt, value, dueAt: step.dueAt ?? undefined }),
    ...(step.kind === 'wait' ? waitFieldsOf(step) : actionFieldsOf(run, step)),
  }
}

function waitFieldsOf(step: WaitStep): Partial<StepDescription> {
  const { spec, status } = step
  return omitUndefined({
    question: spec.question,
    isUpdate: spec.isUpdate,
    isScheduled: (status === 'pending' && holdsValue(step)) || undefined,
  })
}

function actionFieldsOf(run: RunState, step: ActionStep): Partial<StepDescription> {
  const { spec } = step
  const entityId = step.kind === 'command' ? inputValues(run, step)[0] : undefined
  const progress = runsOnWorker(step) ? step.progress : undefined
  const cause = descendantCauseOf(run, step)
  return omitUndefined({
    task: spec.type === 'task' ? spec.target : undefined,
    entity: typeof entityId === 'string' ? { type: spec.target, id: entityId } : undefined,
    children: step.kind === 'children' && step.startedAt !== undefined ? childRunsOf(run, step) : undefined,
    compensates: spec.compensates === undefined ? undefined : undoneBy(run, step).name,
    waitingFor: awaitedLimitOf(run, step.number),
    heldLimits: limitsHeldWhileWaiting(run, step.number),
    progress: progress && { value: progress.value, updatedAt: progress.at },
    error: cause === undefined ? problemOf(step) : describeCause(cause),
    failure: step.failure,
    hasNoWorker: step.hasNoWorker || isRefused(step) || undefined,
    isOverdue: isOverdue(step) || undefined,
    hasLateResult: step.hasLateResult,
    retryWarning: retryWarningOf(step),
  })
}

function shownStatusOf(run: RunState, step: StepState): StepDescription['status'] {
  if (isMainStep(run, step)) return functionStatusOf(run, step)
  // Unused compensations stay pending in the state, because a restart can reopen the run.
  const isUnused = isActionStep(step) && step.spec.compensates !== undefined && step.lostRace === undefined
  if (isUnused && hasResult(run)) return 'skipped'
  return isInDoubt(step) ? 'running' : step.status
}

/**
 * A function's main step is 'pending' whenever no worker executes it, as when it waits for its steps. To a user it is
 * running all the same, unless the run is still waiting for a limit.
 */
function functionStatusOf({ stop, isWaiting }: RunState, { status }: StepState): StepDescription['status'] {
  if (status === 'pending' && !isWaiting) return 'running'
  return status === 'cancelled' && stop?.status === 'failed' ? 'failed' : status
}

function childRunsOf(run: RunState, step: ChildrenStep): ChildRuns {
  const { spec, children } = step
  const { total, completed, open, failed, lastCompleted } = children
  const idOf = (child: Child) => childId(run, step.number, child)
  const undoesMap = spec.type === 'map' && spec.compensates !== undefined
  const stuckItems = new Set(stuckChildren(run, step).map(({ item }) => item))
  return {
    workflow: spec.target,
    total: undoesMap ? undoneMapOf(run, step).completed + uncertainItemsToUndo(run, step).length : total,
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
  'signalsHeld',
  'signalsReleased',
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
    const event = data as Omit<HistoryEvent, 'step'> & {
      node?: number
      name?: string
      report?: StuckReport
      spilledBytes?: number
    }
    const fingerprint = ({ status, execution }: StepState) => `${status} ${execution}`
    const before = state.run && new Map(allSteps(state.run).map((each) => [each, fingerprint(each)]))
    const step = event.node === undefined ? undefined : state.run?.nodes[event.node]
    // A discarded result comes from an earlier attempt, whose number the run no longer knows.
    const isOfCurrentAttempt = event.host !== undefined && type !== 'discarded'
    const attempt = isOfCurrentAttempt && isActionStep(step) ? step.failures + 1 : undefined
    const reducer = reducers[type] as Handler
    reducer(state, data)
    if (isBookkeeping(type)) continue
    const run = startedRun(state)
    const changed = allSteps(run).filter((each) => {
      // A function is suspended and woken all the time, but its description shows it as running throughout.
      if (isMainStep(run, each) && each !== step && functionStatusOf(run, each) === 'running') return false
      // Before the event 'started' there is no run, so list the steps that begin at once.
      return before ? fingerprint(each) !== before.get(each) : each.status === 'running' || each.status === 'waiting'
    })
    const { host, durationMs, value, error, failure, child, execution = step?.execution } = event
    const optional = omitUndefined({
      step: step?.name ?? event.name,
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
        step && { valueRow: { round: asFunctionRun(run).function.round, node: step.number } }),
      changes: Object.fromEntries(changed.map((each) => [each.name, each.status])),
    }
  }
}

function omitUndefined<const T extends object>(fields: T): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never
}
