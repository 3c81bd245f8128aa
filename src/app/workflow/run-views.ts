/** Derives the public views of a run from its state and commits: its result, graph and history. */
import type { Handler } from '../entity/definition.js'
import { type Outcome, rejectionOutcome } from '../entity/outcome.js'
import type { Commit } from '../entity/rows.js'
import { rejection, runNotFound } from './commands.js'
import { isEdge } from './graph.js'
import { noWorkerMessage } from './jobs.js'
import { inputValue, type NodeState, type RunEntityState, type RunState, reducers } from './run.js'
import type { GraphNode, HistoryEvent, RunGraph } from './types.js'

/** Returns the outcome of `run.result()`, or null if the caller must keep waiting. */
export function runOutcome(id: string, { run }: RunEntityState): Outcome | null {
  const reject = (code: string, message: string) => rejectionOutcome(rejection(code, message))
  if (run === undefined) return rejectionOutcome(runNotFound(id))
  if (run.status === 'running') return null
  if (run.status === 'terminated') return reject('TERMINATED', `run ${id} was terminated`)
  if (run.status === 'failed') {
    const { name: step, error, failure } = run.nodes.find(({ status }) => status === 'sidelined')!
    return { rejected: 'FAILED', details: { step, name: failure?.name ?? 'Error', message: failure?.message ?? error } }
  }
  if (run.status === 'stuck') {
    const node = run.nodes.find(({ status }) => status === 'sidelined')
    return node === undefined ? null : reject('STUCK', `${node.name} of ${id} is sidelined: ${node.error}`)
  }
  const source = isEdge(run.result) && !run.result.optional ? run.nodes[run.result.node]! : null
  if (source?.status === 'skipped')
    return reject('SKIPPED', `run ${id} has no result because ${source.name} was skipped`)
  return { reply: inputValue(run, run.result) }
}

export function graphOf(workflow: string, id: string, run: RunState): RunGraph {
  const { version, status, updatedAt, startedAt, input, fairnessKey } = run
  const result = status === 'completed' ? inputValue(run, run.result) : undefined
  const nodes = run.nodes.map((node) => nodeOf(run, node))
  return {
    workflow,
    id,
    version,
    status,
    updatedAt,
    startedAt,
    input,
    fairnessKey,
    ...omitUndefined({ result }),
    nodes,
  }
}

function nodeOf({ nodes }: RunState, node: NodeState): GraphNode {
  const { name, spec, status, updatedAt, execution, value } = node
  const { type } = spec
  const inputs = spec.inputs.filter(isEdge).map(({ node: from, optional = false }) => {
    return { from: nodes[from]!.name, isOptional: optional || nodes[from]!.spec.type === 'replay' }
  })
  const error = node.hasNoWorker ? noWorkerMessage(node) : (node.error ?? undefined)
  const optional = omitUndefined({
    task: type === 'task' ? spec.target : undefined,
    value,
    error,
    failure: node.failure,
    isScheduled: (status === 'pending' && node.bytes > 0) || undefined,
    hasNoWorker: node.hasNoWorker || undefined,
    dueAt: node.dueAt ?? undefined,
  })
  return { name, type, status, updatedAt, inputs, execution, failures: type === 'task' ? node.count : 0, ...optional }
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
    const event = data as Omit<HistoryEvent, 'node'> & { node?: number }
    const fingerprint = ({ status, execution }: NodeState) => `${status} ${execution}`
    const before = state.run?.nodes.map(fingerprint)
    const node = event.node === undefined ? undefined : state.run!.nodes[event.node]
    const attempt = event.host === undefined || type === 'discarded' ? undefined : node!.count + 1
    ;(reducers[type] as Handler)(state, data)
    const changed = state.run!.nodes.filter((each, at) =>
      before ? fingerprint(each) !== before[at] : each.status === 'running',
    )
    const { host, durationMs, value, error, failure, execution = node?.execution } = event
    const optional = omitUndefined({ node: node?.name, execution, attempt, host, durationMs, value, error, failure })
    yield {
      revision,
      timestamp,
      type,
      ...optional,
      changes: Object.fromEntries(changed.map((each) => [each.name, each.status])),
    }
  }
}

function omitUndefined<const T extends object>(fields: T): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never
}
