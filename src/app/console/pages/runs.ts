import { invalidArgument } from '../../../common/base/arguments.js'
import { readHosts } from '../../host/inspect/lists.js'
import { countRuns, RUN_STATUSES, readStuckReason, searchRuns } from '../../host/inspect/runs.js'
import type { RunStatus } from '../../workflow/types.js'
import { html } from '../html.js'
import { action, badge, count, field, link, note, PATHS, type Page, search, table, time, urlOf } from '../layout.js'
import { type ConsoleRequest, firstPage } from '../request.js'

/** Lists one workflow's runs, filtered by status and time, and the tasks that its open runs require. */
export async function runsPage(request: ConsoleRequest): Promise<Page> {
  const stored = await request.storedType('workflow')
  const { app, type } = stored
  const status = request.optional('status') as RunStatus | undefined
  if (status !== undefined && !RUN_STATUSES.includes(status))
    throw invalidArgument('status', status, RUN_STATUSES.join(', '))
  const params = { app, type, status, since: request.optional('since'), until: request.optional('until') }
  const afterMs = request.number('afterMs')
  const after = afterMs === undefined ? undefined : { updatedAt: afterMs, id: request.text('after') }
  const [counts, hosts, { rows, last }] = await Promise.all([
    countRuns(request.db, stored),
    readHosts(request.db, [app], Date.now()),
    firstPage(
      searchRuns(request.db, stored, status === undefined ? RUN_STATUSES : [status], { ...timesOf(request), after }),
    ),
  ])
  const requiredTasks = Object.entries(counts.requiredTasks).map(([task, runs]) => {
    return { task, runs, hosts: hosts.filter(({ up, tasks }) => up && task in tasks).length }
  })
  const problems = await Promise.all(rows.map((run) => readStuckReason(request.db, stored, run)))
  const missing = requiredTasks.filter((need) => need.hosts === 0).map(({ task }) => task)
  const options = RUN_STATUSES.map((each) => html`<option${each === status && ' selected'}>${each}</option>`)
  const fields = [
    html`<label>Status <select name="status"><option value="">any</option>${options}</select></label>`,
    field('Updated from (UTC)', 'since', params.since, 'datetime-local'),
    field('until', 'until', params.until, 'datetime-local'),
  ]
  const which =
    (params.since ?? params.until) === undefined
      ? `all stuck runs (${count(counts.stuck)})`
      : 'the stuck runs in this period'
  const body = html`${missing.length > 0 && note('bad', `No worker for ${missing.join(', ')}. Runs that need these tasks continue once a worker starts.`)}
<p>${RUN_STATUSES.map((each) => html`${link(PATHS.runs, { app, type, status: each }, [count(counts[each]), ' ', badge(each)])} &ensp; `)}</p>
${search(PATHS.runs, { app, type }, fields, 'Search')}${search(PATHS.run, { app, type }, field('ID', 'id', ''), 'Open')}
${status === 'stuck' && rows.length > 0 && action(urlOf(PATHS.runs, params), `Retry the failed tasks of ${which}`)}
${table(
  ['Run', 'Status', 'Updated', 'Problem'],
  rows.map((run, at) => [
    link(PATHS.run, { app, type, id: run.id }, run.id),
    badge(run.status),
    time(run.updatedAt),
    problems[at],
  ]),
  'No matching runs.',
)}
<p>${last && link(PATHS.runs, { ...params, after: last.id, afterMs: last.updatedAt }, 'Older runs')}</p>
<h2>Tasks required by open runs</h2>
${table(
  ['Task', 'Runs', 'Workers'],
  requiredTasks.map((need) => [need.task, count(need.runs), need.hosts]),
)}`
  return { title: `Runs of ${type}`, body }
}

/** Lists the workflows of all apps, with their run counts by status. */
export async function workflowsPage(request: ConsoleRequest): Promise<Page> {
  const rows = (await request.storedTypes('workflow')).map(async (stored) => {
    const { app, type } = stored
    const counts = await countRuns(request.db, stored)
    return [
      app,
      link(PATHS.runs, { app, type }, type),
      ...RUN_STATUSES.map((status) =>
        link(PATHS.runs, { app, type, status }, [
          count(counts[status]),
          status === 'stuck' && counts.stuck > 0 && [' ', badge(status)],
        ]),
      ),
    ]
  })
  const headings = ['App', 'Workflow', 'Running', 'Stuck', 'Completed', 'Terminated']
  return { title: 'Workflows', body: table(headings, await Promise.all(rows), 'No workflows are registered yet.') }
}

export async function retryRuns(request: ConsoleRequest): Promise<string> {
  const { type } = await request.storedType('workflow')
  const retried = await request.withApp((app) =>
    app.listRuns({ workflow: type, status: 'stuck', ...timesOf(request) }).retry(),
  )
  return `Runs retried: ${count(retried)}.`
}

function timesOf(request: ConsoleRequest) {
  return { since: request.time('since'), until: request.time('until') }
}
