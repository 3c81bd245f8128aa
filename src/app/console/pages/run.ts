import { invalidArgument } from '../../../common/base/arguments.js'
import { valueToJson } from '../../../client/data/value-json.js'
import { entityName } from '../../entity/rows.js'
import { isFinished } from '../../workflow/run.js'
import type { HistoryEvent, GraphNode, RunGraph } from '../../workflow/types.js'
import { readHosts } from '../../host/inspect/lists.js'
import { readAudit, readGraph } from '../../host/inspect/runs.js'
import type { Run } from '../../host/run-types.js'
import { absenceOf, changesOf, dueText, tryOf } from '../commit-text.js'
import { toMermaid, toSvg } from '../drawing.js'
import { type Content, Html, html } from '../html.js'
import { action, badge, lines, link, note, type Page, type Params, table, time, urlOf, value } from '../layout.js'
import type { Visit } from '../visit.js'

const LOG_ROWS = 500

const repairs: Readonly<Record<string, (run: Run, name: string, data: unknown) => Promise<string>>> = {
  signal: (run, name, data) => run.signal(name, data).then(() => `${name} is posted.`),
  override: (run, name, data) => run.override(name, data).then(() => `${name} is amended.`),
  replay: (run, name, data) => run.replay(name, data).then(() => `${name} is replayed.`),
  retry: (run, name) => run.retry(name).then(() => `${name} is tried again.`),
  complete: (run, name, data) => run.complete(name, data).then(() => `${name} is completed.`),
  terminate: (run) => run.terminate().then(() => 'The run is cancelled.'),
}

export async function runPage(visit: Visit): Promise<Page> {
  const key = await visit.entity('workflow')
  const [app, kind] = key.shard
  const own = { app, kind, id: key.id }
  const [graph, log] = await Promise.all([readGraph(visit.db, key), readAudit(visit.db, key)])
  const absent = absenceOf(graph, await readHosts(visit.db, [app], Date.now()))
  const problems = graph.nodes.filter(({ status, hasNoWorker }) => status === 'sidelined' || hasNoWorker)
  const nodes = graph.nodes.map((node) => [
    node.name,
    node.task ?? node.type,
    badge(node.status),
    lines([value(node.value), node.error, node.dueAt !== undefined && [`${dueText(node)} `, time(node.dueAt)]]),
  ])
  const cancel = action(urlOf('/run', { ...own, do: 'terminate' }), 'Cancel the run, and abort its tasks', {
    isFinal: true,
  })
  const buttons = [
    ...graph.nodes.flatMap((node) => [...buttonsOf(graph, node, own)]),
    ...(isFinished(graph.status) ? [] : [cancel]),
  ]
  const to = visit.number('to') ?? log.length
  const from = Math.max(0, to - LOG_ROWS)
  const body = html`<p><span id="status">${badge(graph.status)}</span> since ${time(graph.updatedAt)} · workflow version ${graph.version}${graph.fairnessKey && ` · key ${graph.fairnessKey}`} · ${link('/run', own, 'Refresh')} · ${link('/runs', { app, kind }, 'All runs')}${['JSON', 'Mermaid', 'SVG'].map((as) => [' · ', link('/graph', { ...own, as }, as)])}</p>
${absent && note('bad', absent)}${problems.slice(0, 5).map(({ name, error }) => note('bad', `${name}: ${error}`))}
<div class="scroll graph">${new Html(await toSvg(graph))}</div>
${lines([graph.input !== undefined && ['Input: ', value(graph.input)], 'result' in graph && ['Result: ', value(graph.result)]])}
${buttons.length > 0 && html`<h2>What you can do</h2>${buttons}`}
<h2>Tasks and events</h2>${table(['Name', 'What', 'Status', 'Value or error'], nodes)}
<h2>Log</h2>${from > 0 && link('/run', { ...own, to: from }, 'Older steps')}
${table(['Step', 'Time', 'What', 'Of', 'Details'], log.slice(from, to).map(logRow))}`
  return { title: entityName(key), body }
}

function* buttonsOf(graph: RunGraph, node: GraphNode, own: Params): Generator<Html> {
  const { name, type, status } = node
  const button = (what: string, label: string, data?: string) =>
    action(
      urlOf('/run', { ...own, do: what, name }),
      label,
      data === undefined ? {} : { data: `${data} of ${name}`, given: node.value },
    )
  const hasFailed = (each: GraphNode) => each.status === 'retrying' || each.status === 'sidelined'
  const takers = graph.nodes.filter((each) => each.type === 'task' && each.inputs.some(({ from }) => from === name))
  const failed = takers.filter(hasFailed).map((each) => each.name)
  if (type === 'replay' && graph.status !== 'terminated' && (failed.length > 0 || takers[0]!.status === 'completed')) {
    yield button('replay', `Replay: run ${takers[0]!.name} and all behind it again`, 'Data')
  }
  if (isFinished(graph.status)) return
  if (type === 'signal' && status === 'pending' && !node.isScheduled) yield button('signal', `Post ${name}`, 'Data')
  if (hasFailed(node)) yield button('retry', `Try ${name} again now`)
  if (hasFailed(node) || node.hasNoWorker) yield button('complete', `Complete ${name} without running it`, 'Result')
  if (type !== 'replay' && 'value' in node && failed.length > 0) {
    yield button('override', `Amend ${name}, and try ${failed.join(', ')} again`, 'New value')
  }
}

function logRow(entry: HistoryEvent): Content[] {
  const aside = [tryOf(entry), changesOf(entry)].filter(Boolean).join('; ')
  const details = lines([entry.error, value(entry.value), html`<span class="dim">${aside}</span>`])
  return [entry.revision, time(entry.timestamp), badge(entry.type), entry.node, details]
}

export async function graphFile(visit: Visit): Promise<{ type: string; text: string }> {
  const graph = await readGraph(visit.db, await visit.entity('workflow'))
  const as = visit.text('as')
  if (as === 'SVG') return { type: 'image/svg+xml', text: await toSvg(graph) }
  if (as === 'Mermaid') return { type: 'text/plain', text: toMermaid(graph) }
  if (as === 'JSON') return { type: 'application/json', text: JSON.stringify(valueToJson(graph), null, 2) }
  throw invalidArgument('as', as, 'JSON, Mermaid or SVG')
}

export async function repairRun(visit: Visit): Promise<string> {
  const { shard, id } = await visit.entity('workflow')
  const what = visit.text('do')
  if (!Object.hasOwn(repairs, what)) throw invalidArgument('do', what, Object.keys(repairs).join(', '))
  const data = visit.json('data')
  return visit.withApp((app) => repairs[what]!(app.getRun(shard[1], id), visit.optional('name') ?? '', data))
}
