import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { entityName } from '../../../app/model/entity/rows.js'
import { formatLabels } from '../../../app/model/workflow/api/labels.js'
import type { Run } from '../../../app/model/workflow/api/run-types.js'
import type { GraphNode, RunGraph, TaskFailure } from '../../../app/model/workflow/api/types.js'
import { toMermaid } from '../../../app/model/workflow/graphs/diagram.js'
import { isFinished } from '../../../app/model/workflow/state/run.js'
import { graphOf } from '../../../app/model/workflow/views/run-views.js'
import { readEntityTypes, readHosts } from '../../../app/runtime/storage/inspect/lists.js'
import { readRecentOutput } from '../../../app/runtime/storage/inspect/output.js'
import { readGraph, readHistory, readWithRun } from '../../../app/runtime/storage/inspect/runs.js'
import { readStepPage } from '../../../app/runtime/storage/inspect/step-pages.js'
import { valueToJson } from '../../../client/data/value-json.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { missingHostWarning } from '../commit-text.js'
import { toSvg } from '../drawing.js'
import { action } from '../form-controls.js'
import { type Content, type Html, html, raw } from '../html.js'
import {
  buttonLink,
  count,
  dim,
  duration,
  facts,
  link,
  note,
  PATHS,
  type Page,
  type Params,
  section,
  time,
  urlOf,
  value,
  withoutChildIds,
} from '../layout.js'
import type { ConsoleRequest } from '../request.js'
import { runDurationMs, timeline } from '../timeline.js'
import { readDeployment, startsOnDemand } from './apps.js'
import {
  anySignalForm,
  discardedSignalsSection,
  divergenceNote,
  hasDiverged,
  listenerForm,
  publishedSection,
  restartMenu,
  stepPager,
  unreadSignalsSection,
  waitsNote,
} from './run-function.js'
import { outputSection } from './run-output.js'
import { historyTable, stackTrace, stepsTable } from './run-tables.js'

const HISTORY_ROWS = 500
/** A function's steps are already listed in order. */
const FUNCTION_HISTORY_ROWS = 50
const PROBLEMS_SHOWN = 5

type Repair = (run: Run, name: string, data: unknown, request: ConsoleRequest) => Promise<Content>

const repairs: Readonly<Record<string, Repair>> = {
  signal: (run, name, data, request) =>
    run
      .signal(name, data, { idempotencyKey: request.optional('key'), question: request.optional('question') })
      .then(() => `Sent signal ${name}.`),
  async update(run, name, data, request) {
    const answer = await run.update(name, data, { idempotencyKey: request.optional('key') })
    return [`Sent update ${name}.`, answer !== undefined && [' Answer: ', value(answer)]]
  },
  override: (run, name, data) => run.override(name, data).then(() => `Overrode ${name}.`),
  retry: (run, name) => run.retry(name).then(() => `Retrying ${name}.`),
  forceRetry: (run, name) => run.retry(name, { force: true }).then(() => `Retrying ${name}.`),
  complete: (run, name, data) => run.complete(name, data).then(() => `Completed ${name}.`),
  restart: (run, name, value, request) =>
    run
      .restart(name || undefined, { value, force: request.optional('force') !== undefined })
      .then(() => `Restarted from ${name || 'the beginning'}.`),
  async startOver(run, _name, _data, request) {
    // The page of an ended run does not refresh itself, so it may be showing an earlier run.
    const { status } = await run.graph()
    if (!isFinished(status) || status === 'completed')
      throw new RejectedError('INVALID_STATE', `${run.id} has already been started again`)
    await run.restart({ force: request.optional('force') !== undefined })
    return 'Started a new run.'
  },
  cancel: (run) => run.cancel().then(() => 'Cancellation requested.'),
  terminate: (run) => run.terminate().then(() => 'Run terminated.'),
  delete: (run) => run.delete().then((existed) => (existed ? 'Run deleted.' : 'The run does not exist.')),
}

/** Shows one run: its graph and timeline, the actions that currently apply, its steps and its history. */
export async function runPage(request: ConsoleRequest): Promise<Page> {
  const key = await request.entityKey('workflow')
  const { app, type } = key.shard
  const params = { app, type, id: key.id }
  const { run, graph, page } = await readWithRun(request.db, key, async (run) => {
    const graph = graphOf(type, key.id, run)
    const page = run.function && (await readStepPage(request.db, { key, run, graph }, request.number('steps')))
    return { run, graph, page }
  })
  const [output, history, hosts, deployment] = await Promise.all([
    run.hasOutput && readRecentOutput(request.db, key),
    readHistory(request.db, key),
    readHosts(request.db, [app], Date.now()),
    readDeployment(request, app),
  ])
  const isOpen = !isFinished(graph.status)
  const absent = !startsOnDemand(deployment) && missingHostWarning(graph, hosts)
  const buttons = graph.nodes.flatMap((node) => [...buttonsOf(graph, node, params)])
  if (page && isOpen && !graph.endingAs) buttons.push(anySignalForm(params))
  const actions = buttons.length > 0 && section('Actions', html`<div class="card">${buttons}</div>`)
  const isStuck = graph.status === 'stuck'
  const to = request.number('to') ?? history.length
  const from = Math.max(0, to - (page ? FUNCTION_HISTORY_ROWS : HISTORY_ROWS))
  const payload = (title: string, data: unknown) =>
    section(title, html`<div class="card">${value(data) ?? dim('None')}</div>`)
  const steps = page?.steps ?? graph.nodes
  const outputs = output && outputSection(output)
  const stepsSection = section('Steps', [page && stepPager(params, page), stepsTable(app, steps, history)])
  const isExcerpt = page !== undefined && (page.from > 0 || page.to < page.total || graph.round! > 0)
  const timelineSection =
    steps.length > 0 && section('Timeline', timeline({ ...graph, nodes: steps }, history, { isExcerpt }))
  const payloads = html`<div class="columns" id="payloads">${payload('Input', graph.input)}${payload('Result', graph.result)}</div>`
  const signals = [unreadSignalsSection(graph), discardedSignalsSection(graph)]
  // A function's graph is one long chain, which says no more than the list of its steps.
  const details = page
    ? [publishedSection(graph), actions, ...signals, outputs, payloads, stepsSection, timelineSection]
    : [
        isStuck && actions,
        ...signals,
        section('Graph', html`<div class="scroll graph">${raw(await toSvg(graph))}</div>`),
        timelineSection,
        outputs,
        payloads,
        !isStuck && actions,
        stepsSection,
      ]
  const body = [
    absent && note('bad', absent),
    divergenceNote(graph),
    problemsOf({ ...graph, nodes: graph.nodes.filter((node) => !hasDiverged(node)) })
      .slice(0, PROBLEMS_SHOWN)
      .map(({ text, failure }) => note('bad', [text, stackTrace(failure)])),
    stuckDescendantNote(app, graph),
    graph.warnings?.map((warning) => note('warn', `Warning: ${warning}.`)),
    graph.waitingFor && note('warn', `The run has not begun, because it is waiting for the limit ${graph.waitingFor}.`),
    graph.endingAs && note('warn', `The run is stopping and compensating its steps. It will end as ${graph.endingAs}.`),
    page && waitsNote(graph),
    facts({
      Started: time(graph.startedAt),
      Ended: !isOpen && time(graph.updatedAt),
      Duration: duration(runDurationMs(graph)),
      'Times out': isOpen && graph.deadline && time(graph.deadline),
      Parent: graph.parent && (await parentLink(request, app, graph.parent)),
      'Workflow version': graph.version,
      'Continued as new': page && graph.round! > 0 && (graph.round === 1 ? 'once' : `${count(graph.round!)} times`),
      Labels:
        graph.labels &&
        formatLabels(graph.labels).map((label, at) => [
          at > 0 && ' · ',
          link(PATHS.allRuns, { app, labels: label.replaceAll(',', ',,') }, label),
        ]),
      'Fairness key': graph.fairnessKey,
      Priority: graph.priority,
      Export: ['JSON', 'Mermaid', 'SVG'].map((format, at) => [
        at > 0 && ' · ',
        link(PATHS.graph, { ...params, format }, format),
      ]),
    }),
    details,
    section('History', [
      from > 0 && html`<p>${link(PATHS.run, { ...params, to: from }, 'Older history')}</p>`,
      historyTable(app, steps, history.slice(from, to)),
    ]),
  ]
  return {
    title: entityName(key),
    status: graph.status,
    trail: [link(PATHS.allRuns, { app }, app), link(PATHS.runs, { app, type }, type)],
    tools: [
      deployment && buttonLink(PATHS.logs, { app, run: entityName(key) }, 'Show logs'),
      page && restartMenu(graph, params, page),
      isOpen ? stopMenus(graph, params) : [startOverMenu(graph, params), deleteMenu(params)],
    ],
    isStatic: !isOpen,
    body,
  }
}

/** Explains why a run is stuck or has failed. */
export function problemsOf({ workflow, nodes, error }: RunGraph): { text: string; failure: TaskFailure | undefined }[] {
  const subjectOf = (step: string) => (nodes[0]?.type === 'function' && step === nodes[0].name ? workflow : step)
  const problems = nodes
    .filter(
      (node) =>
        node.status === 'stuck' ||
        (node.type === 'function' && node.status === 'retrying') ||
        node.hasNoWorker ||
        node.isOverdue ||
        node.hasLateResult ||
        hasStuckChild(node),
    )
    .map((node) => ({ text: withoutChildIds(`${subjectOf(node.name)}: ${node.error}`), failure: node.failure }))
  if (error === undefined) return problems
  const text = [error.step && subjectOf(error.step), error.name, error.message].filter(Boolean).join(': ')
  return [...problems, { text, failure: nodes.find(({ name }) => name === error.step)?.failure }]
}

function hasStuckChild({ children }: GraphNode): boolean {
  return (children?.stuck?.length ?? 0) > 0
}

/** Links to the descendant whose own step is the cause, where that step can be completed or overridden. */
function stuckDescendantNote(app: string, { workflow, id, stuckOn }: RunGraph): Content {
  if (stuckOn === undefined || (stuckOn.workflow === workflow && stuckOn.id === id)) return null
  const descendant = link(PATHS.run, { app, type: stuckOn.workflow, id: stuckOn.id }, `a run of ${stuckOn.workflow}`)
  return note('warn', ['The cause is in a descendant, ', descendant, '. Retrying from here retries that run too.'])
}

async function parentLink(
  { db }: ConsoleRequest,
  app: string,
  { type, id }: { type: string; id: string },
): Promise<Content> {
  const category = (await readEntityTypes(db, [app])).find((each) => each.type === type)?.category
  if (category === 'scheduler') return link('/schedules', {}, 'A schedule')
  return link(category === 'workflow' ? PATHS.run : PATHS.entity, { app, type, id }, `${type}/${id}`)
}

function startOverMenu({ status, parent }: RunGraph, params: Params): Content {
  if (status === 'completed' || parent !== undefined) return null
  return html`<details class="menu" name="ended" id="start-over"><summary class="button">Restart…</summary>
<div class="card">Starts a new run with the same ID and input. It replaces this run, with its history and output.
<form method="post" action="${urlOf(PATHS.run, { ...params, action: 'startOver' })}">
<label><input type="checkbox" name="force"> Also repeat work that was not undone</label>
<label><input type="checkbox" required> This can't be undone</label><button class="bad">Restart run</button></form></div></details>`
}

function deleteMenu(params: Params): Content {
  const form = action(urlOf(PATHS.run, { ...params, action: 'delete' }), 'Delete run', { isIrreversible: true })
  return html`<details class="menu" name="ended" id="delete"><summary class="button">Delete…</summary>
<div class="card">Deletes the run with its history, output and child runs.${form}</div></details>`
}

function stopMenus({ endingAs }: RunGraph, params: Params): Content {
  const menu = (label: string, effect: string) => {
    const name = label.toLowerCase()
    const form = action(urlOf(PATHS.run, { ...params, action: name }), `${label} run`, { isIrreversible: true })
    return html`<details class="menu" name="stop" id="${name}"><summary class="button">${label}…</summary><div class="card">${effect}${form}</div></details>`
  }
  return [
    endingAs === undefined &&
      menu('Cancel', 'Stops the steps, cancels the child runs, and then runs the compensations.'),
    menu('Terminate', 'Ends the run and its child runs at once. No compensation runs, so nothing is undone.'),
  ]
}

function* buttonsOf(graph: RunGraph, node: GraphNode, params: Params): Generator<Html> {
  const { name, type, status } = node
  const button = (actionName: string, label: string, data?: string) =>
    action(
      urlOf(PATHS.run, { ...params, action: actionName, name }),
      label,
      data === undefined ? {} : { data: `${data} of ${name}`, initial: node.value },
    )
  const hasFailed = (each: GraphNode) => each.status === 'retrying' || each.status === 'stuck'
  const dependents = graph.nodes.filter((each) => each.inputs.some(({ from }) => from === name))
  const failed = dependents.filter(hasFailed).map((each) => each.name)
  if (
    type === 'restartInput' &&
    (graph.status === 'completed' || !(isFinished(graph.status) || graph.endingAs)) &&
    (failed.length > 0 || dependents[0]!.status === 'completed')
  ) {
    yield button('restart', `Restart from ${dependents[0]!.name}`, 'Data')
  }
  if (isFinished(graph.status)) return
  if (type === 'function') {
    if (hasFailed(node)) yield button('retry', 'Retry the function')
    return
  }
  const isOfFunction = graph.round !== undefined
  if ((type === 'signal' || type === 'handler') && status === 'pending' && !node.isScheduled)
    yield isOfFunction ? listenerForm(params, graph, node) : button('signal', `Send signal ${name}`, 'Data')
  if (node.retryWarning !== undefined) {
    const url = urlOf(PATHS.run, { ...params, action: 'forceRetry', name })
    yield action(url, `Retry ${name}`, { isIrreversible: true, warning: `I accept that ${node.retryWarning}` })
  } else if (hasFailed(node) || node.isOverdue || hasStuckChild(node)) yield button('retry', `Retry ${name}`)
  if (hasFailed(node) || node.isOverdue || node.hasNoWorker)
    yield button('complete', `Complete ${name} manually`, 'Result')
  if (!isOfFunction && type !== 'restartInput' && 'value' in node && failed.length > 0) {
    yield button('override', `Override ${name} and retry ${failed.join(', ')}`, 'New value')
  }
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
export async function repairRun(request: ConsoleRequest): Promise<Content> {
  const { shard, id } = await request.entityKey('workflow')
  const actionName = request.text('action')
  if (!Object.hasOwn(repairs, actionName)) throw invalidArgument('action', actionName, Object.keys(repairs).join(', '))
  const data = request.json('data')
  return request.withApp((app) =>
    repairs[actionName]!(app.getRun(shard.type, id), request.optional('name') ?? '', data, request),
  )
}
