import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { type EntityKey, entityName } from '../../../app/model/entity/rows.js'
import { formatLabels } from '../../../app/model/workflow/api/labels.js'
import type { Run } from '../../../app/model/workflow/api/run-types.js'
import type {
  HistoryEvent,
  RunDescription,
  StepDescription,
  TaskFailure,
} from '../../../app/model/workflow/api/types.js'
import { toMermaid } from '../../../app/model/workflow/graphs/diagram.js'
import { isFinished, type RunState } from '../../../app/model/workflow/state/run.js'
import { describeRun } from '../../../app/model/workflow/views/run-views.js'
import type { RunHandle } from '../../../app/runtime/caller/run.js'
import {
  type LimitHolder,
  NO_HOLDER_ADVICE,
  readLimitHolders,
} from '../../../app/runtime/storage/inspect/limit-holders.js'
import { readEntityTypes, readHosts } from '../../../app/runtime/storage/inspect/lists.js'
import { readRecentOutput } from '../../../app/runtime/storage/inspect/output.js'
import { readDescription, readHistory, readRun, readWithRun } from '../../../app/runtime/storage/inspect/runs.js'
import { readStepPage, type StepPage } from '../../../app/runtime/storage/inspect/step-pages.js'
import { valueToJson } from '../../../client/data/value-json.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { heldLimitsText, missingHostWarning } from '../commit-text.js'
import { toSvg } from '../drawing.js'
import { action, postForm } from '../form-controls.js'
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
import { type ConsoleRequest, changedSinceShown } from '../request.js'
import { latestFirst } from '../step-times.js'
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

/** These mean the same in any round of a run. The others name a step, or depend on whether the run has ended. */
const ACTIONS_OF_ANY_PHASE = ['signal', 'update', 'cancel', 'terminate']

const repairs: Readonly<Record<string, Repair>> = {
  signal: (run, name, data, request) =>
    run
      .signal(name, data, { idempotencyKey: request.optional('key'), question: request.optional('question') })
      .then(() => `Sent signal ${name}.`),
  async update(run, name, data, request) {
    const answer = await run.update(name, data, { idempotencyKey: request.optional('key'), timeout: '10s' })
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
    // A restart of an open or completed run is another action.
    const { status } = await run.describe()
    if (!isFinished(status) || status === 'completed')
      throw new RejectedError('INVALID_STATE', `${run.id} has already been started again`)
    await run.restart({ force: request.optional('force') !== undefined })
    return 'Started a new run.'
  },
  cancel: (run) => run.cancel().then(() => 'Cancellation requested.'),
  terminate: (run) => run.terminate().then(() => 'Run terminated.'),
  delete: (run) => run.delete().then((existed) => (existed ? 'Run deleted.' : 'The run does not exist.')),
}

/** What is read for the page of any run. */
interface ShownRun {
  readonly key: EntityKey
  readonly params: Params
  /** The parameters of a form, which also name this run among those that have had its id. */
  readonly target: Params
  readonly mayCall: boolean
  readonly mayRepair: boolean
  /** The parameters that select the steps and their order. */
  readonly stepParams: { readonly steps: number | undefined; readonly order: 'newest' | undefined }
  readonly description: RunDescription
  readonly history: readonly HistoryEvent[]
  /** The page shows the events before this position in `history`. */
  readonly historyEnd: number
  readonly output: Content
  readonly parent: Content
  readonly missingHost: Content
  /** The first holders of the limit that the run waits for, if it does. */
  readonly holders: readonly LimitHolder[]
  readonly isDeployed: boolean
}

/** The parts of the page that depend on the kind of workflow. */
interface RunPageParts {
  readonly steps: readonly StepDescription[]
  readonly sections: Content
  readonly historyRows: number
  readonly note?: Content
  readonly tool?: Content
}

/** Shows one run: its steps and timeline, the actions that currently apply, and its history. */
export async function runPage(request: ConsoleRequest): Promise<Page> {
  const key = await request.entityKey('workflow')
  const { app, type } = key.shard
  const { run, description, stepPage } = await readWithRun(request.db, key, async (run) => {
    const description = describeRun(type, key.id, run)
    const stepPage =
      run.function && (await readStepPage(request.db, { key, run, description }, request.number('steps')))
    return { run, description, stepPage }
  })
  const [output, history, hosts, deployment, parent, holders] = await Promise.all([
    run.hasOutput && readRecentOutput(request.db, key),
    readHistory(request.db, key),
    readHosts(request.db, [app], Date.now()),
    readDeployment(request, app),
    description.parent && parentLink(request, app, description.parent),
    description.waitingFor === undefined ? [] : readLimitHolders(request.db, app, description.waitingFor),
  ])
  const shown: ShownRun = {
    key,
    params: { app, type, id: key.id },
    target: { app, type, id: key.id, startedAt: run.startedAt, shown: phaseOf(run) },
    mayCall: request.may('call', key.shard),
    mayRepair: request.may('repair', key.shard),
    stepParams: { steps: request.number('steps'), order: request.oneOf('order', ['newest']) },
    description,
    history,
    historyEnd: request.number('to') ?? history.length,
    output: output && outputSection(output),
    parent,
    holders,
    missingHost: !startsOnDemand(deployment) && missingHostWarning(description, hosts),
    isDeployed: Boolean(deployment),
  }
  return stepPage === undefined ? graphRunPage(shown) : functionRunPage(shown, stepPage)
}

/** Draws no graph, because that of a function is one long chain, which says no more than the list of its steps. */
function functionRunPage(shown: ShownRun, stepPage: StepPage): Page {
  const { params, target, stepParams, description, history } = shown
  const { steps } = stepPage
  const isNewestFirst = stepParams.order === 'newest'
  const buttons = stepButtonsOf(shown)
  if (shown.mayCall && !isFinished(description.status) && !description.endingAs) buttons.push(anySignalForm(target))
  const isExcerpt = stepPage.from > 0 || stepPage.to < stepPage.total || description.round! > 0
  const sections = [
    publishedSection(description),
    actionsSection(buttons),
    unreadSignalsSection(description),
    discardedSignalsSection(description),
    shown.output,
    payloadSections(description),
    stepsSection(shown, isNewestFirst ? steps.toReversed() : steps, stepPager({ ...params, ...stepParams }, stepPage)),
    steps.length > 0 && section('Timeline', timeline({ ...description, steps }, history, { isExcerpt })),
  ]
  return pageOf(shown, {
    steps,
    sections,
    historyRows: FUNCTION_HISTORY_ROWS,
    note: waitsNote(description),
    tool: restartMenu(description, target, stepPage),
  })
}

async function graphRunPage(shown: ShownRun): Promise<Page> {
  const { stepParams, description, history } = shown
  const { steps } = description
  const actions = actionsSection(stepButtonsOf(shown))
  const isStuck = description.status === 'stuck'
  const sections = [
    isStuck && actions,
    unreadSignalsSection(description),
    discardedSignalsSection(description),
    section('Graph', html`<div class="scroll graph">${raw(await toSvg(description))}</div>`),
    steps.length > 0 && section('Timeline', timeline(description, history, { isExcerpt: false })),
    shown.output,
    payloadSections(description),
    !isStuck && actions,
    stepsSection(shown, stepParams.order === 'newest' ? latestFirst(steps) : steps, null),
  ]
  return pageOf(shown, { steps, sections, historyRows: HISTORY_ROWS })
}

function stepsSection(shown: ShownRun, steps: readonly StepDescription[], pager: Content): Html {
  const { key, params, stepParams, description, history } = shown
  const isNewestFirst = stepParams.order === 'newest'
  const otherOrder = urlOf(PATHS.run, { ...params, ...stepParams, order: isNewestFirst ? undefined : 'newest' })
  const orderLink = html`<p id="order"><a href="${otherOrder}#section-steps">Show ${isNewestFirst ? 'oldest' : 'newest'} first</a></p>`
  const untilMs = description.startedAt + runDurationMs(description)
  return section('Steps', [steps.length > 1 && orderLink, pager, stepsTable(key.shard.app, steps, history, untilMs)])
}

function pageOf(shown: ShownRun, parts: RunPageParts): Page {
  const { key, params, target, description, history, historyEnd } = shown
  const { app, type } = key.shard
  const isOpen = !isFinished(description.status)
  const historyStart = Math.max(0, historyEnd - parts.historyRows)
  return {
    title: entityName(key),
    status: description.status,
    trail: [link(PATHS.allRuns, { app }, app), link(PATHS.runs, { app, type }, type)],
    tools: [
      shown.isDeployed && buttonLink(PATHS.logs, { app, run: entityName(key) }, 'Show logs'),
      shown.mayRepair && [
        parts.tool,
        isOpen ? stopMenus(description, target) : [startOverMenu(description, target), deleteMenu(target)],
      ],
    ],
    isStatic: !isOpen,
    body: [
      notesOf(shown),
      parts.note,
      factsOf(shown),
      parts.sections,
      section('History', [
        historyStart > 0 && html`<p>${link(PATHS.run, { ...params, to: historyStart }, 'Older history')}</p>`,
        historyTable(app, parts.steps, history.slice(historyStart, historyEnd)),
      ]),
    ],
  }
}

function notesOf({ key, description, missingHost, holders }: ShownRun): Content {
  const { steps, warnings, waitingFor, heldLimits, endingAs } = description
  return [
    missingHost && note('bad', missingHost),
    divergenceNote(description),
    problemsOf({ ...description, steps: steps.filter((step) => !hasDiverged(step)) })
      .slice(0, PROBLEMS_SHOWN)
      .map(({ text, failure }) => note('bad', [text, stackTrace(failure)])),
    stuckDescendantNote(key.shard.app, description),
    warnings?.map((warning) => note('warn', `Warning: ${warning}.`)),
    waitingFor && limitNote(key.shard.app, { limit: waitingFor, heldLimits }, holders),
    endingAs && note('warn', `The run is stopping and compensating its steps. It will end as ${endingAs}.`),
  ]
}

function limitNote(
  app: string,
  { limit, heldLimits }: { limit: string; heldLimits: readonly string[] | undefined },
  holders: readonly LimitHolder[],
): Content {
  const held = holders.map(({ workflow, id, status = 'gone', failure }) => [
    ` ${heldLimits === undefined ? 'It' : limit} is held by `,
    link(PATHS.run, { app, type: workflow, id }, `${workflow}/${id}`),
    `, which is ${status}${failure === undefined || status === 'stuck' ? '' : `, and ${failure}`}.`,
  ])
  const cause = holders.length === 0 ? ` ${NO_HOLDER_ADVICE}` : held
  return note('warn', [
    `The run has not begun, because it is waiting for the limit ${limit}${heldLimitsText(heldLimits)}.`,
    cause,
  ])
}

function factsOf({ key, params, description, parent }: ShownRun): Content {
  const { status, deadline, round = 0, labels } = description
  const isOpen = !isFinished(status)
  return facts({
    Started: time(description.startedAt),
    Ended: !isOpen && time(description.updatedAt),
    Duration: duration(runDurationMs(description)),
    'Times out': isOpen && deadline && time(deadline),
    Parent: parent,
    'Workflow version': description.version,
    'Continued as new': round > 0 && (round === 1 ? 'once' : `${count(round)} times`),
    Labels:
      labels &&
      formatLabels(labels).map((label, at) => [
        at > 0 && ' · ',
        link(PATHS.allRuns, { app: key.shard.app, labels: label.replaceAll(',', ',,') }, label),
      ]),
    'Fairness key': description.fairnessKey,
    Priority: description.priority,
    Export: ['JSON', 'Mermaid', 'SVG'].map((format, at) => [
      at > 0 && ' · ',
      link(PATHS.graph, { ...params, format }, format),
    ]),
  })
}

function stepButtonsOf({ description, target, mayCall, mayRepair }: ShownRun): Html[] {
  return description.steps.flatMap((step) => [
    ...(mayCall ? signalFormsOf(description, step, target) : []),
    ...(mayRepair ? repairFormsOf(description, step, target) : []),
  ])
}

function actionsSection(buttons: readonly Html[]): Content {
  return buttons.length > 0 && section('Actions', html`<div class="card">${buttons}</div>`)
}

function payloadSections({ input, result }: RunDescription): Content {
  const payload = (title: string, data: unknown) =>
    section(title, html`<div class="card">${value(data) ?? dim('None')}</div>`)
  return html`<div class="columns" id="payloads">${payload('Input', input)}${payload('Result', result)}</div>`
}

/** Explains why a run is stuck or has failed. */
export function problemsOf({
  workflow,
  steps,
  error,
}: RunDescription): { text: string; failure: TaskFailure | undefined }[] {
  const subjectOf = (step: string) => (steps[0]?.type === 'function' && step === steps[0].name ? workflow : step)
  const problems = steps
    .filter(
      (step) =>
        step.status === 'stuck' ||
        (step.type === 'function' && step.status === 'retrying') ||
        step.hasNoWorker ||
        step.isOverdue ||
        step.hasLateResult ||
        hasStuckChild(step),
    )
    .map((step) => ({ text: withoutChildIds(`${subjectOf(step.name)}: ${step.error}`), failure: step.failure }))
  if (error === undefined) return problems
  const text = [error.step && subjectOf(error.step), error.name, error.message].filter(Boolean).join(': ')
  return [...problems, { text, failure: steps.find(({ name }) => name === error.step)?.failure }]
}

function hasStuckChild({ children }: StepDescription): boolean {
  return (children?.stuck?.length ?? 0) > 0
}

/** Links to the descendant whose own step is the cause, where that step can be completed or overridden. */
function stuckDescendantNote(app: string, { workflow, id, stuckOn }: RunDescription): Content {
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

function startOverMenu({ status, parent }: RunDescription, params: Params): Content {
  if (status === 'completed' || parent !== undefined) return null
  const controls = html`<label><input type="checkbox" name="force"> Also repeat work that was not undone</label>
<label><input type="checkbox" required> This can't be undone</label><button class="bad">Restart run</button>`
  return html`<details class="menu" name="ended" id="start-over"><summary class="button">Restart…</summary>
<div class="card">Starts a new run with the same ID and input. It replaces this run, with its history and output.
${postForm(urlOf(PATHS.run, { ...params, action: 'startOver' }), controls)}</div></details>`
}

function deleteMenu(params: Params): Content {
  const form = action(urlOf(PATHS.run, { ...params, action: 'delete' }), 'Delete run', { isIrreversible: true })
  return html`<details class="menu" name="ended" id="delete"><summary class="button">Delete…</summary>
<div class="card">Deletes the run with its history, output and child runs.${form}</div></details>`
}

function stopMenus({ endingAs }: RunDescription, params: Params): Content {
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

function signalFormsOf(description: RunDescription, step: StepDescription, params: Params): Html[] {
  const { name, type, status } = step
  const isListening = (type === 'signal' || type === 'handler') && status === 'pending' && !step.isScheduled
  if (!isListening || isFinished(description.status)) return []
  if (description.round !== undefined) return [listenerForm(params, description, step)]
  const url = urlOf(PATHS.run, { ...params, action: 'signal', name })
  return [action(url, `Send signal ${name}`, { data: `Data of ${name}`, initial: step.value })]
}

function* repairFormsOf(description: RunDescription, step: StepDescription, params: Params): Generator<Html> {
  const { name, type } = step
  const button = (actionName: string, label: string, data?: string) =>
    action(
      urlOf(PATHS.run, { ...params, action: actionName, name }),
      label,
      data === undefined ? {} : { data: `${data} of ${name}`, initial: step.value },
    )
  const hasFailed = (each: StepDescription) => each.status === 'retrying' || each.status === 'stuck'
  const dependents = description.steps.filter((each) => each.inputs.some(({ from }) => from === name))
  const failed = dependents.filter(hasFailed).map((each) => each.name)
  if (
    type === 'restartInput' &&
    (description.status === 'completed' || !(isFinished(description.status) || description.endingAs)) &&
    (failed.length > 0 || dependents[0]!.status === 'completed')
  ) {
    yield button('restart', `Restart from ${dependents[0]!.name}`, 'Data')
  }
  if (isFinished(description.status)) return
  if (type === 'function') {
    if (hasFailed(step)) yield button('retry', 'Retry the function')
    return
  }
  if (type === 'timer' && step.dueAt !== undefined) yield button('complete', `End ${name} now`)
  const isOfFunction = description.round !== undefined
  if (step.retryWarning !== undefined) {
    const url = urlOf(PATHS.run, { ...params, action: 'forceRetry', name })
    yield action(url, `Retry ${name}`, { isIrreversible: true, warning: `I accept that ${step.retryWarning}` })
  } else if (hasFailed(step) || step.isOverdue || hasStuckChild(step)) yield button('retry', `Retry ${name}`)
  if (hasFailed(step) || step.isOverdue || step.hasNoWorker)
    yield button('complete', `Complete ${name} manually`, 'Result')
  if (!isOfFunction && type !== 'restartInput' && 'value' in step && failed.length > 0) {
    yield button('override', `Override ${name} and retry ${failed.join(', ')}`, 'New value')
  }
}

/** Exports a run's graph as JSON, Mermaid or SVG. */
export async function graphFile(request: ConsoleRequest): Promise<{ type: string; text: string }> {
  const description = await readDescription(request.db, await request.entityKey('workflow'))
  const format = request.text('format')
  if (format === 'SVG') return { type: 'image/svg+xml', text: await toSvg(description) }
  if (format === 'Mermaid') return { type: 'text/plain', text: toMermaid(description) }
  if (format === 'JSON') return { type: 'application/json', text: JSON.stringify(valueToJson(description), null, 2) }
  throw invalidArgument('format', format, 'JSON, Mermaid or SVG')
}

/** Performs the action of a button on the run page. */
export async function repairRun(request: ConsoleRequest): Promise<Content> {
  const key = await request.entityKey('workflow')
  const actionName = request.text('action')
  if (!Object.hasOwn(repairs, actionName)) throw invalidArgument('action', actionName, Object.keys(repairs).join(', '))
  const data = request.json('data')
  const startedAt = request.number('startedAt')
  if (startedAt !== undefined) {
    const current = await readRun(request.db, key)
    if (current.startedAt !== startedAt) throw changedSinceShown(`the run with the ID ${key.id}`)
    if (!ACTIONS_OF_ANY_PHASE.includes(actionName)) request.expectShown(entityName(key), phaseOf(current))
  }
  return request.withApp((app) => {
    const handle = app.getRun(key.shard.type, key.id) as RunHandle
    // The owner checks again, because another run can take the id after the read above.
    const run = startedAt === undefined ? handle : handle.expecting({ startedAt })
    return repairs[actionName]!(run, request.optional('name') ?? '', data, request)
  })
}

/** A run keeps its start time when it continues as new, ends, or is restarted from a step. This tells those apart. */
function phaseOf({ function: state, status, updatedAt }: RunState): string {
  return `${state?.round ?? 0}-${isFinished(status) ? updatedAt : 'open'}`
}
