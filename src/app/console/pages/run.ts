import { valueToJson } from '../../../client/data/value-json.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { entityName } from '../../entity/rows.js'
import { readHosts } from '../../host/inspect/lists.js'
import { readGraph, readHistory } from '../../host/inspect/runs.js'
import type { Run } from '../../host/run-types.js'
import { failureLines } from '../../workflow/failure.js'
import { isFinished } from '../../workflow/run.js'
import type { GraphNode, HistoryEvent, RunGraph } from '../../workflow/types.js'
import { changesOf, describeAttempt, dueText, missingHostWarning } from '../commit-text.js'
import { toMermaid, toSvg } from '../drawing.js'
import { type Content, Html, html } from '../html.js'
import {
  action,
  badge,
  lines,
  link,
  note,
  PATHS,
  type Page,
  type Params,
  table,
  time,
  urlOf,
  value,
} from '../layout.js'
import type { ConsoleRequest } from '../request.js'

const HISTORY_ROWS = 500

const repairs: Readonly<Record<string, (run: Run, name: string, data: unknown) => Promise<string>>> = {
  signal: (run, name, data) => run.signal(name, data).then(() => `Sent signal ${name}.`),
  override: (run, name, data) => run.override(name, data).then(() => `Overrode ${name}.`),
  replay: (run, name, data) => run.replay(name, data).then(() => `Replayed ${name}.`),
  retry: (run, name) => run.retry(name).then(() => `Retrying ${name}.`),
  complete: (run, name, data) => run.complete(name, data).then(() => `Completed ${name}.`),
  terminate: (run) => run.terminate().then(() => 'Run terminated.'),
}

/** Shows one run: its graph, the actions that currently apply, its steps and its history. */
export async function runPage(request: ConsoleRequest): Promise<Page> {
  const key = await request.entityKey('workflow')
  const [app, type] = key.shard
  const params = { app, type, id: key.id }
  const [graph, history] = await Promise.all([readGraph(request.db, key), readHistory(request.db, key)])
  const absent = missingHostWarning(graph, await readHosts(request.db, [app], Date.now()))
  const problems = graph.nodes.filter(({ status, hasNoWorker }) => status === 'sidelined' || hasNoWorker)
  const nodes = graph.nodes.map((node) => [
    node.name,
    node.task ?? node.type,
    badge(node.status),
    lines([
      value(node.value),
      node.error,
      stackTrace(node),
      node.dueAt !== undefined && [`${dueText(node)} `, time(node.dueAt)],
    ]),
  ])
  const terminate = action(urlOf(PATHS.run, { ...params, action: 'terminate' }), 'Terminate run', {
    isIrreversible: true,
  })
  const buttons = [
    ...graph.nodes.flatMap((node) => [...buttonsOf(graph, node, params)]),
    ...(isFinished(graph.status) ? [] : [terminate]),
  ]
  const to = request.number('to') ?? history.length
  const from = Math.max(0, to - HISTORY_ROWS)
  const body = html`<p><span id="status">${badge(graph.status)}</span> since ${time(graph.updatedAt)} · workflow version ${graph.version}${graph.fairnessKey && ` · fairness key ${graph.fairnessKey}`} · ${link(PATHS.run, params, 'Refresh')} · ${link(PATHS.runs, { app, type }, 'All runs')}${['JSON', 'Mermaid', 'SVG'].map((format) => [' · ', link(PATHS.graph, { ...params, format }, format)])}</p>
${absent && note('bad', absent)}${problems.slice(0, 5).map(({ name, error }) => note('bad', `${name}: ${error}`))}
<div class="scroll graph">${new Html(await toSvg(graph))}</div>
${lines([graph.input !== undefined && ['Input: ', value(graph.input)], 'result' in graph && ['Result: ', value(graph.result)]])}
${buttons.length > 0 && html`<h2>Actions</h2>${buttons}`}
<h2>Steps</h2>${table(['Name', 'Type', 'Status', 'Value or error'], nodes)}
<h2>History</h2>${from > 0 && link(PATHS.run, { ...params, to: from }, 'Older history')}
${table(['Revision', 'Time', 'Event', 'Step', 'Details'], history.slice(from, to).map(historyRow))}`
  return { title: entityName(key), body }
}

function* buttonsOf(graph: RunGraph, node: GraphNode, params: Params): Generator<Html> {
  const { name, type, status } = node
  const button = (actionName: string, label: string, data?: string) =>
    action(
      urlOf(PATHS.run, { ...params, action: actionName, name }),
      label,
      data === undefined ? {} : { data: `${data} of ${name}`, initial: node.value },
    )
  const hasFailed = (each: GraphNode) => each.status === 'retrying' || each.status === 'sidelined'
  const dependents = graph.nodes.filter((each) => each.type === 'task' && each.inputs.some(({ from }) => from === name))
  const failed = dependents.filter(hasFailed).map((each) => each.name)
  if (
    type === 'replay' &&
    graph.status !== 'terminated' &&
    (failed.length > 0 || dependents[0]!.status === 'completed')
  ) {
    yield button('replay', `Replay from ${dependents[0]!.name}`, 'Data')
  }
  if (isFinished(graph.status)) return
  if (type === 'signal' && status === 'pending' && !node.isScheduled)
    yield button('signal', `Send signal ${name}`, 'Data')
  if (hasFailed(node)) yield button('retry', `Retry ${name}`)
  if (hasFailed(node) || node.hasNoWorker) yield button('complete', `Complete ${name} manually`, 'Result')
  if (type !== 'replay' && 'value' in node && failed.length > 0) {
    yield button('override', `Override ${name} and retry ${failed.join(', ')}`, 'New value')
  }
}

function stackTrace({ failure }: GraphNode | HistoryEvent): Content {
  return (
    failure && html`<details><summary>Stack trace</summary><pre>${failureLines(failure).join('\n')}</pre></details>`
  )
}

function historyRow(entry: HistoryEvent): Content[] {
  const aside = [describeAttempt(entry), changesOf(entry)].filter(Boolean).join('; ')
  const details = lines([entry.error, stackTrace(entry), value(entry.value), html`<span class="dim">${aside}</span>`])
  return [entry.revision, time(entry.timestamp), badge(entry.type), entry.node, details]
}

/** Exports a run's graph as JSON, Mermaid or SVG. */
export async function graphFile(request: ConsoleRequest): Promise<{ type: string; text: string }> {
  const graph = await readGraph(request.db, await request.entityKey('workflow'))
  const format = request.text('format')
  if (format === 'SVG') return { type: 'image/svg+xml', text: await toSvg(graph) }
  if (format === 'Mermaid') return { type: 'text/plain', text: toMermaid(graph) }
  if (format === 'JSON') return { type: 'application/json', text: JSON.stringify(valueToJson(graph), null, 2) }
  throw invalidArgument('format', format, 'JSON, Mermaid or SVG')
}

/** Performs the action of a button on the run page. */
export async function repairRun(request: ConsoleRequest): Promise<string> {
  const { shard, id } = await request.entityKey('workflow')
  const actionName = request.text('action')
  if (!Object.hasOwn(repairs, actionName)) throw invalidArgument('action', actionName, Object.keys(repairs).join(', '))
  const data = request.json('data')
  return request.withApp((app) => repairs[actionName]!(app.getRun(shard[1], id), request.optional('name') ?? '', data))
}
