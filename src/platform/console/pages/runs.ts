import { compareIds } from '../../../app/model/entity/rows.js'
import type { RunCounts, RunSummary } from '../../../app/model/workflow/api/run-types.js'
import { taskLabel } from '../../../app/model/workflow/api/task-label.js'
import type { RunStatus } from '../../../app/model/workflow/api/types.js'
import { readHosts, type StoredEntityType } from '../../../app/runtime/storage/inspect/lists.js'
import { nextStepFor } from '../../../app/runtime/storage/inspect/run-code.js'
import { countRuns, RUN_STATUSES, searchRuns } from '../../../app/runtime/storage/inspect/runs.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { describeWaitingRuns, readWaitingRuns } from '../../deploy/waiting-runs.js'
import { action, field, search } from '../form-controls.js'
import { type Content, html } from '../html.js'
import {
  badge,
  buttonLink,
  count,
  dim,
  link,
  note,
  PATHS,
  type Page,
  type Params,
  section,
  table,
  tiles,
  toneOf,
  urlOf,
  withCode,
} from '../layout.js'
import { problemBadges, problemsOfType } from '../problems.js'
import { type ConsoleRequest, entityKeyOf, PAGE_ROWS } from '../request.js'
import { readDeployment, startsOnDemand } from './apps.js'
import { findRunsById, readStartedAt, runTree } from './run-tree.js'

type ListedRun = RunSummary & StoredEntityType

/** Each has to be loaded. */
const MOVED_RUNS_MAX = 500

/** Lists the runs of all workflows that the user may inspect, optionally of one app. */
export async function allRunsPage(request: ConsoleRequest): Promise<Page> {
  const app = request.optional('app')
  const workflows = (await request.inspectableTypes('workflow')).filter((each) => each.app === (app ?? each.app))
  const counts = await Promise.all(workflows.map((workflow) => countRuns(request.db, workflow)))
  return {
    title: app === undefined ? 'Runs' : `Runs in ${app}`,
    isStatic: request.optional('find') !== undefined,
    body: [
      statusTiles(request, counts, PATHS.allRuns, { app }),
      await runList(request, workflows, PATHS.allRuns, { app }),
    ],
  }
}

/** Lists one workflow's runs, and the tasks that its open runs require. */
export async function runsPage(request: ConsoleRequest): Promise<Page> {
  const stored = await request.storedType('workflow')
  const { app, type } = stored
  const filter = filterOf(request)
  const [counts, hosts, deployment, list] = await Promise.all([
    countRuns(request.db, stored),
    readHosts(request.db, [app], Date.now()),
    readDeployment(request, app),
    runList(request, [stored], PATHS.runs, { app, type }),
  ])
  const waiting = deployment === null ? [] : await readWaitingRuns({ db: request.db, app }, [stored])
  const workersOf = (task: string) => hosts.filter(({ up, tasks }) => up && task in tasks).length
  const taskRows = Object.entries(counts.requiredTasks).map(([task, runs]) => [
    taskLabel(task),
    count(runs),
    workersOf(task),
  ])
  const missing = startsOnDemand(deployment)
    ? []
    : Object.keys(counts.requiredTasks).filter((task) => workersOf(task) === 0)
  const offersRetry = filter.status === 'stuck' && request.may('repair', stored)
  const [lastStuck] = offersRetry
    ? await Array.fromAsync(searchRuns(request.db, stored, ['stuck'], { ...selectionOf(request), limit: 1 }))
    : []
  const which =
    (filter.labels ?? filter.diverged ?? filter.since ?? filter.until) === undefined
      ? `all stuck runs (${count(counts.stuck)})`
      : 'the stuck runs that match this search'
  return {
    title: `Runs of ${type}`,
    trail: [link('/workflows', {}, 'Workflows'), app],
    tools: request.may('call', stored) && buttonLink(PATHS.start, { app, type }, 'Start a run', 'primary'),
    isStatic: request.optional('find') !== undefined,
    body: [
      missing.length > 0 &&
        note(
          'bad',
          `No worker for ${missing.map(taskLabel).join(', ')}. Runs that need these tasks continue once a worker starts.`,
        ),
      waiting.map((runs) => note('bad', withCode(describeWaitingRuns(runs)))),
      codeNotes(counts, { app, type }),
      statusTiles(request, [counts], PATHS.runs, { app, type }),
      lastStuck &&
        action(
          urlOf(PATHS.runs, { app, type, ...filter, shown: lastStuck.updatedAt }),
          `Retry the failed tasks of ${which}`,
        ),
      list,
      section('Tasks required by open runs', table(['Task', 'Runs', 'Workers'], taskRows)),
      oldCodeSection(counts),
      patchesSection(counts),
    ],
  }
}

function codeNotes({ diverged, unchecked }: RunCounts, params: Params): Content {
  const list = link(PATHS.runs, { ...params, diverged: 'yes' }, `Diverged runs: ${count(diverged)}.`)
  const advice =
    'The current code cannot replay them. They need no retry, and go on by themselves once you deploy code that can.'
  return [
    diverged > 0 && note('bad', html`${list} ${advice}`),
    unchecked > 0 && note('busy', `Open runs that have yet to be replayed with the current code: ${count(unchecked)}.`),
  ]
}

function oldCodeSection({ onOldVersion, byOldPatch }: RunCounts): Content {
  const rows = Object.entries(byOldPatch).map(([patch, runs]) => [`From before the patch ${patch}`, count(runs)])
  if (onOldVersion > 0) rows.unshift(['Another version of the function', count(onOldVersion)])
  return rows.length > 0 && section('Open runs on old code', table(['Code', 'Runs'], rows))
}

function patchesSection(counts: RunCounts): Content {
  const rows = counts.patches.map((patch) => [patch.name, count(patch.runs), nextStepFor(patch, counts)])
  return rows.length > 0 && section('Patches', table(['Patch', 'Runs', 'Next step'], rows))
}

function statusTiles(request: ConsoleRequest, counts: readonly RunCounts[], path: string, params: Params): Content {
  // The counters cover all runs, and would be mistaken for those with the labels.
  if (request.labels() !== undefined) return []
  const items = RUN_STATUSES.map((status) => {
    const runs = counts.reduce((sum, each) => sum + each[status], 0)
    return {
      label: status,
      value: count(runs),
      tone: runs > 0 && toneOf(status),
      url: urlOf(path, { ...params, status }),
    }
  })
  return tiles(items)
}

/** Renders the search form, one page of matching runs, and the link to the next page. */
async function runList(
  request: ConsoleRequest,
  workflows: readonly StoredEntityType[],
  path: string,
  params: Params,
): Promise<Content> {
  const filter = filterOf(request)
  const text = request.optional('find')?.trim()
  const idForm = search(path, params, field('Run ID', 'find', text, 'search'), 'Find')
  if (text) {
    const found = await findRunsById(request, workflows, text)
    const hint = html`<p class="dim">Up to ${PAGE_ROWS} runs whose ID starts with this text, with their parents and some of their children. ${link(path, params, 'Show all runs')}</p>`
    return [idForm, hint, await runTree(request, found, { withChildren: true })]
  }
  const { runs, last } = await findRuns(request, workflows)
  const moved = await findMovedRuns(request, workflows)
  const seenMs = moved.seenMs ?? runs[0]?.updatedAt
  const options = RUN_STATUSES.map((each) => html`<option${each === filter.status && ' selected'}>${each}</option>`)
  const fields = [
    html`<label>Status <select name="status"><option value="">any</option>${options}</select></label>`,
    field('Labels (name=value, …)', 'labels', filter.labels),
    field('Updated from (UTC)', 'since', filter.since, 'datetime-local'),
    field('until', 'until', filter.until, 'datetime-local'),
  ]
  return [
    html`<div class="filters">${idForm}${search(path, params, fields, 'Search')}</div>`,
    moved.isPartial &&
      note('warn', [
        `More than ${MOVED_RUNS_MAX} runs have changed since the previous page, and moved to the start of the list. `,
        link(path, { ...params, ...filter }, 'Show the newest runs'),
      ]),
    await runTree(request, [...moved.runs, ...runs]),
    last &&
      html`<p>${link(path, { ...params, ...filter, after: last.id, afterMs: last.updatedAt, seenMs }, 'Older runs')}</p>`,
  ]
}

/** Merges the most recently updated runs of the workflows. If more follow, the next page starts after `last`. */
async function findRuns(request: ConsoleRequest, workflows: readonly StoredEntityType[]) {
  const { status } = filterOf(request)
  const afterMs = request.number('afterMs')
  const after = afterMs === undefined ? undefined : { updatedAt: afterMs, id: request.text('after') }
  const options = { ...selectionOf(request), after, limit: PAGE_ROWS + 1 }
  const newestFirst = (a: RunSummary, b: RunSummary) => b.updatedAt - a.updatedAt || compareIds(b.id, a.id)
  const found: ListedRun[] = []
  for (const workflow of workflows) {
    for await (const run of searchRuns(request.db, workflow, status ? [status] : RUN_STATUSES, options))
      found.push({ ...workflow, ...run })
  }
  const last = found.sort(newestFirst)[PAGE_ROWS - 1]
  // Runs of different workflows can share a position. The next page starts after it, so this page has all of them.
  const runs = found.filter((run) => last === undefined || newestFirst(run, last) <= 0)
  return { runs, last: runs.length < found.length ? last : undefined }
}

/**
 * A run whose status changes moves to the start of the list, which the reader has passed. So a later page also has the
 * runs that have changed after `seenMs`, and are old enough to have been on it or on a page after it.
 */
async function findMovedRuns(request: ConsoleRequest, workflows: readonly StoredEntityType[]) {
  const [afterMs, seenMs] = [request.number('afterMs'), request.number('seenMs')]
  if (afterMs === undefined || seenMs === undefined) return { runs: [], seenMs: undefined, isPartial: false }
  const { status } = filterOf(request)
  const changed: ListedRun[] = []
  for (const workflow of workflows) {
    const options = { ...selectionOf(request), since: seenMs + 1, limit: MOVED_RUNS_MAX + 1 - changed.length }
    for await (const run of searchRuns(request.db, workflow, status ? [status] : RUN_STATUSES, options))
      changed.push({ ...workflow, ...run })
  }
  const startTimes = await Promise.all(changed.map((run) => readStartedAt(request, entityKeyOf(run, run.id))))
  return {
    runs: changed.filter((_, at) => (startTimes[at] ?? Number.POSITIVE_INFINITY) <= afterMs),
    seenMs: Math.max(seenMs, ...changed.map(({ updatedAt }) => updatedAt)),
    isPartial: changed.length > MOVED_RUNS_MAX,
  }
}

/** Lists the workflows of all apps, with their run counts by status, and their other problems. */
export async function workflowsPage(request: ConsoleRequest): Promise<Page> {
  const workflows = await request.inspectableTypes('workflow')
  const problems = await request.problemsOf(workflows)
  const rows = workflows.map(async (stored) => {
    const { app, type } = stored
    const counts = await countRuns(request.db, stored)
    const cell = (status: RunStatus) =>
      counts[status] === 0 ? dim('0') : link(PATHS.runs, { app, type, status }, badge(status, count(counts[status])))
    return [
      app,
      link(PATHS.runs, { app, type }, type),
      problemBadges(problemsOfType(problems, stored)),
      ...RUN_STATUSES.map(cell),
      request.may('call', stored) &&
        html`<span class="nowrap">${link(PATHS.start, { app, type }, 'Start a run')}</span>`,
    ]
  })
  const statuses = RUN_STATUSES.map((status) => status[0]!.toUpperCase() + status.slice(1))
  const headings = ['App', 'Workflow', 'Problems', ...statuses, '']
  return { title: 'Workflows', body: table(headings, await Promise.all(rows), 'No workflows are registered yet.') }
}

export async function retryRuns(request: ConsoleRequest): Promise<string> {
  const { type } = await request.storedType('workflow')
  const selection = selectionOf(request)
  // The runs that have got stuck since the page was shown are left alone.
  const shown = request.number('shown')
  const until = shown === undefined ? selection.until : shown + 1
  const retried = await request.withApp((app) =>
    app.listRuns({ workflow: type, status: 'stuck', ...selection, until }).retry(),
  )
  return `Runs retried: ${count(retried)}.`
}

function filterOf(request: ConsoleRequest) {
  const status = request.optional('status') as RunStatus | undefined
  if (status !== undefined && !RUN_STATUSES.includes(status))
    throw invalidArgument('status', status, RUN_STATUSES.join(', '))
  return {
    status,
    diverged: request.optional('diverged'),
    labels: request.optional('labels'),
    since: request.optional('since'),
    until: request.optional('until'),
  }
}

function selectionOf(request: ConsoleRequest) {
  const diverged = request.optional('diverged') === undefined ? undefined : (true as const)
  return { labels: request.labels(), diverged, since: request.time('since'), until: request.time('until') }
}
