/** Derives the public views of a run from its state and commits: its result, graph and history. */
import type { Handler } from '../entity/definition.js'
import { type Outcome, rejectionOutcome } from '../entity/outcome.js'
import type { Commit } from '../entity/rows.js'
import type { StuckReport } from './child-protocol.js'
import { childId, uncertainItemsToUndo } from './children.js'
import { rejection, runNotFound } from './commands.js'
import { isEdge } from './graph.js'
import { isOutputEvent } from './output-events.js'
import { isPermitBookkeeping } from './permit-reducers.js'
import { awaitedLimitOf } from './permit-state.js'
import { reducers } from './reducers.js'
import {
  type Child,
  FUNCTION_NODE,
  inputValue,
  isRefused,
  missingResultOf,
  type NodeState,
  nodesOf,
  numberOf,
  type RunEntityState,
  type RunState,
  retryWarningOf,
} from './run.js'
import { problemOf } from './step-problems.js'
import { descendantCauseOf, describeCause, stuckChildren, stuckReportOf } from './stuck.js'
import type { ChildRuns, GraphNode, HistoryEvent, RunGraph } from './types.js'

/** Returns the outcome of `run.result()`, or null if the caller must keep waiting. */
export function runOutcome(workflow: string, id: string, { run }: RunEntityState): Outcome | null {
  const reject = (code: string, message: string) => rejectionOutcome(rejection(code, message))
  if (run === undefined) return rejectionOutcome(runNotFound(id))
  if (run.status === 'running') return null
  if (run.status === 'terminated') return reject('TERMINATED', `run ${id} was terminated`)
  if (run.status === 'cancelled') return reject('CANCELLED', `run ${id} was cancelled`)
  if (run.status === 'failed' && run.stop?.status === 'failed') return { rejected: 'FAILED', details: run.stop.error }
  if (run.status === 'stuck') {
    const node = nodesOf(run).find(({ status }) => status === 'stuck')
    if (node?.number === FUNCTION_NODE)
      return reject('STUCK', `the function of ${id} is stuck until you retry or restart the run: ${node.error}`)
    if (node !== undefined) return reject('STUCK', `${node.name} of ${id} is stuck: ${node.error}`)
    const overdue = nodesOf(run).find(({ overdueOn }) => overdueOn !== undefined)
    if (overdue !== undefined) return reject('STUCK', `${overdue.name} of ${id} is overdue: ${problemOf(overdue)}`)
    const report = stuckReportOf(`${workflow}/${id}`, run)
    if (report === null || report.repair === 'host') return null
    return reject('STUCK', `${id} waits for a descendant: ${describeCause(report.cause)}`)
  }
  const source = missingResultOf(run)
  if (source !== null) {
    const what = source.status === 'failed' ? 'has failed' : 'was skipped'
    return reject('SKIPPED', `run ${id} has no result because ${source.name} ${what}`)
  }
  return { reply: inputValue(run, run.result) }
}

/** Returns what the owner of a run logs for an event, because nobody may be watching that run. */
export function warningOf(runName: string, event: string, data: unknown): string | undefined {
  const { error } = Object(data) as { error?: string }
  const advice = `see holdfast workflow history ${runName}`
  if (event === 'discarded') return `a task of ${runName} succeeded, but ${error}; check its effect, and ${advice}`
  if (event === 'signalsDiscarded') return `${runName}: ${error}; see holdfast workflow describe ${runName}`
  if (event === 'childRefused')
    return `${runName} is stuck, because a child cannot start: ${error}; see holdfast workflow describe ${runName}`
  return undefined
}

export function graphOf(workflow: string, id: string, run: RunState): RunGraph {
  const { version, status, updatedAt, startedAt, input, fairnessKey, stop, deadline, parent } = run
  const result = status === 'completed' ? inputValue(run, run.result) : undefined
  const nodes = nodesOf(run).map((node) => nodeOf(`${workflow}/${id}`, run, numberOf(run, node)))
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
      priority: run.priority,
      waitingFor: awaitedLimitOf(run, undefined),
      round: run.function?.round,
      unreadSignals: run.function?.signals.map(({ name, value }) => ({ name, value })),
      parent: parent && { type: parent.type, id: parent.id },
      error: stop?.status === 'failed' ? stop.error : undefined,
      endingAs: status === 'running' || status === 'stuck' ? stop?.status : undefined,
    }),
    nodes,
  }
}

export function nodeOf(runName: string, run: RunState, index: number): GraphNode {
  const { nodes } = run
  const node = nodes[index]!
  const { name, spec, updatedAt, execution, value, progress } = node
  const { type, compensates } = spec
  // Unused compensations stay pending in the state, because a restart can reopen the run.
  const isUnused = compensates !== undefined && run.status === 'completed'
  const status = isUnused ? 'skipped' : node.isInDoubt ? 'running' : node.status
  const entityId = type === 'command' ? inputValue(run, spec.inputs[0]!) : undefined
  const inputs = spec.inputs.filter(isEdge).map(({ node: from, optional = false }) => {
    return { from: nodes[from]!.name, isOptional: optional || nodes[from]!.spec.type === 'restartInput' }
  })
  const cause = descendantCauseOf(runName, run, node)
  if (node.askedAfter !== undefined) inputs.push({ from: node.askedAfter, isOptional: false })
  const optional = omitUndefined({
    task: type === 'task' ? spec.target : undefined,
    entity: typeof entityId === 'string' ? { type: spec.target, id: entityId } : undefined,
    children: node.children && childRunsOf(runName, run, index),
    compensates: compensates === undefined ? undefined : nodes[compensates]!.name,
    startedAt: node.startedAt,
    waitingFor: awaitedLimitOf(run, index),
    progress: progress && { value: progress.value, updatedAt: progress.at },
    value,
    error: cause === undefined ? problemOf(node) : describeCause(cause),
    failure: node.failure,
    isScheduled: (status === 'pending' && node.bytes > 0) || undefined,
    hasNoWorker: node.hasNoWorker || isRefused(node) || undefined,
    isOverdue: node.overdueOn !== undefined || undefined,
    hasLateResult: node.hasLateResult,
    retryWarning: retryWarningOf(node),
    dueAt: node.dueAt ?? undefined,
  })
  if (node.number === FUNCTION_NODE) {
    const shown = { status: functionStatusOf(run, node), failures: node.count }
    return { name, type: 'function', updatedAt, inputs, execution, ...shown, ...optional }
  }
  if (type === 'restartInput')
    return { name, type: 'restartInput', status, updatedAt, inputs, execution, failures: 0, ...optional }
  return { name, type, status, updatedAt, inputs, execution, failures: node.count, ...optional }
}

/** A function that waits for its steps is running, although it has no job. */
function functionStatusOf({ stop, isWaiting }: RunState, { status }: NodeState): GraphNode['status'] {
  if (status === 'pending' && !isWaiting) return 'running'
  return status === 'cancelled' && stop?.status === 'failed' ? 'failed' : status
}

function childRunsOf(runName: string, run: RunState, index: number): ChildRuns {
  const { spec, children } = run.nodes[index]!
  const { total, completed, open, failed, lastCompleted } = children!
  const idOf = (child: Child) => childId(runName, run, index, child)
  const undoesMap = spec.type === 'map' && spec.compensates !== undefined
  const stuckItems = new Set(stuckChildren(run, run.nodes[index]!).map(([item]) => item))
  return {
    workflow: spec.target,
    total: undoesMap
      ? run.nodes[spec.compensates]!.children!.completed + uncertainItemsToUndo(run, run.nodes[index]!).length
      : total,
    completed,
    open: run.status === 'terminated' ? [] : open.map(idOf),
    ...(stuckItems.size > 0 && { stuck: open.filter(([item]) => stuckItems.has(item)).map(idOf) }),
    failed: (run.status === 'terminated' ? [...failed, ...open] : failed).map(idOf),
    ...(lastCompleted && { lastCompleted: idOf(lastCompleted) }),
  }
}

/** Yields the history events of one commit, and applies the commit to `state` while doing so. */
export function* historyOf(state: RunEntityState, revision: number, commit: Commit): Generator<HistoryEvent> {
  const { timeMs: timestamp, events = [], call, outcome = {} } = commit
  if ('rejected' in outcome || 'failed' in outcome) {
    yield {
      revision,
      timestamp,
      type: 'rejected',
      error: [call?.name, ...Object.values(outcome)].join(': '),
      changes: {},
    }
  }
  for (const [name, data] of events) {
    const type = name as keyof typeof reducers
    const event = data as Omit<HistoryEvent, 'node'> & { node?: number; name?: string; report?: StuckReport }
    const fingerprint = ({ status, execution }: NodeState) => `${status} ${execution}`
    const before = state.run && new Map(nodesOf(state.run).map((each) => [each, fingerprint(each)]))
    const node = event.node === undefined ? undefined : state.run!.nodes[event.node]
    const attempt = event.host === undefined || node === undefined || type === 'discarded' ? undefined : node.count + 1
    ;(reducers[type] as Handler)(state, data)
    // These events only keep track of messages.
    if (type === 'stuckReported' || type === 'childrenRetried' || isPermitBookkeeping(type)) continue
    // These only keep track of a function's job, and of where its values are stored.
    if (type === 'jobReported' || type === 'jobEnded' || type === 'spilled') continue
    if (isOutputEvent(type) || type === 'intentChanged') continue
    const changed = nodesOf(state.run!).filter((each) => {
      // A function is suspended and woken all the time, whereas its graph shows it as running throughout.
      if (each.number === FUNCTION_NODE && each !== node && functionStatusOf(state.run!, each) === 'running')
        return false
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
      changes: Object.fromEntries(changed.map((each) => [each.name, each.status])),
    }
  }
}

function omitUndefined<const T extends object>(fields: T): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never
}
