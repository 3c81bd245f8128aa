/** What a run shows of itself. */
import type { Handler } from '../entity/definition.js'
import { type Outcome, refusalOf } from '../entity/outcome.js'
import type { Commit } from '../entity/rows.js'
import { notFound, refusal } from './commands.js'
import { isEdge } from './graph.js'
import { unservedText } from './jobs.js'
import { inputValue, type Node, type Run, reducers, type State } from './run.js'
import type { AuditEntry, GraphNode, RunGraph } from './types.js'

/** What `result` answers; null: it has to wait. */
export function outcomeOf(id: string, { run }: State): Outcome | null {
  const no = (code: string, sentence: string) => refusalOf(refusal(code, sentence))
  if (run === undefined) return refusalOf(notFound(id))
  if (run.is === 'running') return null
  if (run.is === 'cancelled') return no('CANCELLED', `${id} was cancelled`)
  if (run.is === 'stuck') {
    const node = run.nodes.find(({ is }) => is === 'sidelined')
    return node === undefined ? null : no('STUCK', `${node.name} of ${id} is sidelined: ${node.error}`)
  }
  const source = isEdge(run.result) && !run.result.maybe ? run.nodes[run.result.node]! : null
  if (source?.is === 'cancelled') return no('PATH_CANCELLED', `${id} has no result, as ${source.name} was cancelled`)
  return { reply: inputValue(run, run.result) }
}

export function graphOf(workflow: string, id: string, run: Run): RunGraph {
  const { version, is, at: sinceMs, startedMs, input, key: fairnessKey } = run
  const result = is === 'completed' ? inputValue(run, run.result) : undefined
  const nodes = run.nodes.map((node) => nodeOf(run, node))
  return { workflow, id, version, is, sinceMs, startedMs, input, fairnessKey, ...given({ result }), nodes }
}

function nodeOf({ nodes }: Run, node: Node): GraphNode {
  const { name, spec, is, at: sinceMs, execution, value } = node
  const { type } = spec
  const inputs = spec.inputs.filter(isEdge).map(({ node: from, maybe = false }) => {
    return { from: nodes[from]!.name, isOptional: maybe || nodes[from]!.spec.type === 'replay' }
  })
  const error = node.isUnserved ? unservedText(node) : (node.error ?? undefined)
  const optional = given({
    task: type === 'task' ? spec.of : undefined,
    value,
    error,
    isPosted: (is === 'pending' && node.bytes > 0) || undefined,
    isUnserved: node.isUnserved || undefined,
    dueMs: node.dueMs ?? undefined,
  })
  return { name, type, is, sinceMs, inputs, execution, failures: type === 'task' ? node.count : 0, ...optional }
}

/** The entries of commit `n`, which is folded into the state on the way. */
export function* auditOf(state: State, n: number, commit: Commit): Generator<AuditEntry> {
  const { at: atMs, events = [], call, outcome = {} } = commit
  if ('refused' in outcome || 'failed' in outcome) {
    yield { n, atMs, what: 'refused', error: [call?.name, ...Object.values(outcome)].join(': '), changes: {} }
  }
  for (const [name, data] of events) {
    const what = name as keyof typeof reducers
    const event = data as Omit<AuditEntry, 'node'> & { node?: number }
    const mark = ({ is, execution }: Node) => `${is} ${execution}`
    const before = state.run?.nodes.map(mark)
    const node = event.node === undefined ? undefined : state.run!.nodes[event.node]
    const tried = event.host === undefined || what === 'discarded' ? undefined : node!.count + 1
    ;(reducers[what] as Handler)(state, data)
    const changed = state.run!.nodes.filter((each, at) => (before ? mark(each) !== before[at] : each.is === 'running'))
    const { host, tookMs, value, error, execution = node?.execution } = event
    const optional = given({ node: node?.name, execution, try: tried, host, tookMs, value, error })
    yield { n, atMs, what, ...optional, changes: Object.fromEntries(changed.map((each) => [each.name, each.is])) }
  }
}

/** Without the fields that are undefined. */
function given<const T extends object>(fields: T): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never
}
