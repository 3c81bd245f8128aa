import type { Holdfast } from '../../../client/types.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { RejectedError } from '../../entity/outcome.js'
import { compareIds, shardNumber } from '../../entity/rows.js'
import { readHosts, type StoredEntityType } from '../../host/inspect/lists.js'
import { countRuns, RUN_STATUSES, readGraph, searchRuns } from '../../host/inspect/runs.js'
import type { RunCounts, RunSummary } from '../../host/run-types.js'
import type { RunStatus } from '../../workflow/types.js'
import { action, field, search } from '../form-controls.js'
import { type Content, html } from '../html.js'
import {
  badge,
  buttonLink,
  count,
  dim,
  duration,
  link,
  note,
  PATHS,
  type Page,
  type Params,
  section,
  table,
  tiles,
  time,
  toneOf,
  urlOf,
} from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { runDurationMs } from '../timeline.js'
import { readDeployment, startsOnDemand } from './apps.js'
import { problemsOf } from './run.js'

type ListedRun = RunSummary & StoredEntityType

/** Lists the runs of all workflows that the user may inspect, optionally of one app. */
export async function allRunsPage(request: ConsoleRequest): Promise<Page> {
  const app = request.optional('app')
  const workflows = (await request.inspectableTypes('workflow')).filter((each) => each.app === (app ?? each.app))
  const counts = await Promise.all(workflows.map((workflow) => countRuns(request.db, workflow)))
  return {
    title: app === undefined ? 'Runs' : `Runs in ${app}`,
    body: [statusTiles(counts, PATHS.allRuns, { app }), await runList(request, workflows, PATHS.allRuns, { app })],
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
  const workersOf = (task: string) => hosts.filter(({ up, tasks }) => up && task in tasks).length
  const taskRows = Object.entries(counts.requiredTasks).map(([task, runs]) => [task, count(runs), workersOf(task)])
  const missing = startsOnDemand(deployment)
    ? []
    : Object.keys(counts.requiredTasks).filter((task) => workersOf(task) === 0)
  const which =
    (filter.since ?? filter.until) === undefined
      ? `all stuck runs (${count(counts.stuck)})`
      : 'the stuck runs in this period'
  return {
    title: `Runs of ${type}`,
    trail: [link('/workflows', {}, 'Workflows'), app],
    tools: buttonLink(PATHS.start, { app, type }, 'Start a run', 'primary'),
    body: [
      missing.length > 0 &&
        note('bad', `No worker for ${missing.join(', ')}. Runs that need these tasks continue once a worker starts.`),
      statusTiles([counts], PATHS.runs, { app, type }),
      search(PATHS.run, { app, type }, field('Run ID', 'id', ''), 'Open'),
      filter.status === 'stuck' &&
        counts.stuck > 0 &&
        action(urlOf(PATHS.runs, { app, type, ...filter }), `Retry the failed tasks of ${which}`),
      list,
      section('Tasks required by open runs', table(['Task', 'Runs', 'Workers'], taskRows)),
    ],
  }
}

function statusTiles(counts: readonly RunCounts[], path: string, params: Params): Content {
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
  const { runs, last } = await findRuns(request, workflows)
  const rows = await Promise.all(runs.map((run) => runRow(request.db, run)))
  const options = RUN_STATUSES.map((each) => html`<option${each === filter.status && ' selected'}>${each}</option>`)
  const fields = [
    html`<label>Status <select name="status"><option value="">any</option>${options}</select></label>`,
    field('Updated from (UTC)', 'since', filter.since, 'datetime-local'),
    field('until', 'until', filter.until, 'datetime-local'),
  ]
  return [
    search(path, params, fields, 'Search'),
    table(['Status', 'Run', 'Workflow', 'Started', 'Duration', 'Problem'], rows, 'No matching runs.'),
    last && html`<p>${link(path, { ...params, ...filter, after: last.id, afterMs: last.updatedAt }, 'Older runs')}</p>`,
  ]
}

/** Merges the most recently updated runs of the workflows. If more follow, the next page starts after `last`. */
async function findRuns(request: ConsoleRequest, workflows: readonly StoredEntityType[]) {
  const { status } = filterOf(request)
  const afterMs = request.number('afterMs')
  const after = afterMs === undefined ? undefined : { updatedAt: afterMs, id: request.text('after') }
  const options = { ...timesOf(request), after, limit: PAGE_ROWS + 1 }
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

async function runRow(db: Holdfast, { app, type, shards, id, status }: ListedRun): Promise<Content[]> {
  const graph = await readGraph(db, { shard: [app, type, shardNumber(id, shards)], id }).catch((error) => {
    // Retention has deleted the run since it was listed.
    if (error instanceof RejectedError) return null
    throw error
  })
  return [
    badge(graph?.status ?? status),
    link(PATHS.run, { app, type, id }, id),
    html`<span class="nowrap">${dim(`${app} / `)}${link(PATHS.runs, { app, type }, type)}</span>`,
    graph && time(graph.startedAt),
    graph && duration(runDurationMs(graph)),
    graph && problemsOf(graph)[0]?.text,
  ]
}

/** Lists the workflows of all apps, with their run counts by status. */
export async function workflowsPage(request: ConsoleRequest): Promise<Page> {
  const rows = (await request.inspectableTypes('workflow')).map(async (stored) => {
    const { app, type } = stored
    const counts = await countRuns(request.db, stored)
    const cell = (status: RunStatus) =>
      counts[status] === 0 ? dim('0') : link(PATHS.runs, { app, type, status }, badge(status, count(counts[status])))
    return [
      app,
      link(PATHS.runs, { app, type }, type),
      ...RUN_STATUSES.map(cell),
      link(PATHS.start, { app, type }, 'Start a run'),
    ]
  })
  const headings = ['App', 'Workflow', ...RUN_STATUSES.map((status) => status[0]!.toUpperCase() + status.slice(1)), '']
  return { title: 'Workflows', body: table(headings, await Promise.all(rows), 'No workflows are registered yet.') }
}

export async function retryRuns(request: ConsoleRequest): Promise<string> {
  const { type } = await request.storedType('workflow')
  const retried = await request.withApp((app) =>
    app.listRuns({ workflow: type, status: 'stuck', ...timesOf(request) }).retry(),
  )
  return `Runs retried: ${count(retried)}.`
}

function filterOf(request: ConsoleRequest) {
  const status = request.optional('status') as RunStatus | undefined
  if (status !== undefined && !RUN_STATUSES.includes(status))
    throw invalidArgument('status', status, RUN_STATUSES.join(', '))
  return { status, since: request.optional('since'), until: request.optional('until') }
}

function timesOf(request: ConsoleRequest) {
  return { since: request.time('since'), until: request.time('until') }
}
