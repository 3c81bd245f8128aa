/** Steps of entities and runs in words, for pages and for the command line. */
import { valueToJson } from '../../client/data/value-json.js'
import type { Commit, HostRow } from '../entity/rows.js'
import { isFinished } from '../workflow/run.js'
import type { HistoryEvent, GraphNode, RunGraph } from '../workflow/types.js'

export function causeOf({ call, fired, settled }: Commit): string {
  if (call !== undefined) return `call ${call.name}${call.caller === null ? '' : ` by ${call.caller}`}`
  if (fired !== undefined) return `timer ${fired}`
  return settled === undefined ? 'upkeep' : `answer to ${settled}`
}

export function* effectsOf({ events = [], timers = [], sends = [], outcome = {} }: Commit): Generator<string> {
  for (const [name, ...data] of events) yield ['event', name, ...data.map(jsonOf)].join(' ')
  for (const [name, dueMs] of timers) yield `timer ${name} ${dueMs === null ? 'cancelled' : `at ${timeOf(dueMs)}`}`
  for (const { type, to, name, args } of sends) yield `send ${name} ${jsonOf(args)} to ${type}/${to}`
  if ('reply' in outcome) yield `reply ${jsonOf(outcome.reply)}`
  if ('rejected' in outcome)
    yield `refused ${outcome.rejected}${'details' in outcome ? ` ${jsonOf(outcome.details)}` : ''}`
  if ('failed' in outcome) yield `${outcome.failed}: ${outcome.message}`
}

export function jsonOf(value: unknown): string {
  return JSON.stringify(valueToJson(value))
}

export function timeOf(ms: number): string {
  return new Date(ms).toISOString()
}

/** Empty, unless a worker has caused the entry. */
export function tryOf({ host, durationMs, execution, attempt: tried }: HistoryEvent): string {
  const parts = [execution && `execution ${execution}`, tried && `try ${tried}`, host && `${durationMs} ms on ${host}`]
  return parts.filter(Boolean).join(', ')
}

export function changesOf({ node, type, changes }: HistoryEvent): string {
  const news = Object.entries(changes).filter(([name, is]) => name !== node || is !== type)
  return news.map(([name, is]) => `${name} → ${is}`).join(', ')
}

/** What happens at `dueMs`. */
export function dueText(node: GraphNode): string {
  if (node.type === 'task') return 'next try at'
  return node.type === 'signal' && !node.isScheduled ? 'expires at' : 'due at'
}

/** What an open run needs now and no host runs; null: nothing. The run itself can't know that without an owner. */
export function absenceOf(
  { workflow, status, nodes }: RunGraph,
  hosts: readonly (Pick<HostRow, 'entityTypes' | 'tasks'> & { up: boolean })[],
) {
  const hosted = hosts.flatMap(({ up, entityTypes, tasks }) =>
    up ? [...entityTypes.map(({ type }) => type), ...Object.keys(tasks)] : [],
  )
  const needed = new Set([
    workflow,
    ...nodes.flatMap((node) => (node.status === 'running' && !node.hasNoWorker ? node.task! : [])),
  ])
  const absent = [...needed].filter((name) => !hosted.includes(name))
  return absent.length === 0 || isFinished(status) ? null : `No host runs ${absent.join(', ')} now.`
}
