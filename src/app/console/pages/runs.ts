import { invalidArgument } from '../../../common/base/arguments.js'
import type { RunStatus } from '../../workflow/types.js'
import { readHosts } from '../../host/inspect/lists.js'
import { countRuns, RUN_STATUSES, readProblem, searchRuns } from '../../host/inspect/runs.js'
import { html } from '../html.js'
import { action, badge, count, field, link, note, type Page, search, table, time, urlOf } from '../layout.js'
import { firstPage, type Visit } from '../visit.js'

export async function runsPage(visit: Visit): Promise<Page> {
  if (visit.optional('kind') === undefined) return overview(visit)
  const stored = await visit.kind('workflow')
  const { app, type } = stored
  const is = visit.optional('is') as RunStatus | undefined
  if (is !== undefined && !RUN_STATUSES.includes(is)) throw invalidArgument('is', is, RUN_STATUSES.join(', '))
  const own = { app, kind: type, is, since: visit.optional('since'), until: visit.optional('until') }
  const afterMs = visit.number('afterMs')
  const after = afterMs === undefined ? undefined : { updatedAt: afterMs, id: visit.text('after') }
  const [counts, hosts, { rows, last }] = await Promise.all([
    countRuns(visit.db, stored),
    readHosts(visit.db, [app], Date.now()),
    firstPage(searchRuns(visit.db, stored, is === undefined ? RUN_STATUSES : [is], { ...timesOf(visit), after })),
  ])
  const needs = Object.entries(counts.requiredTasks).map(([task, runs]) => {
    return { task, runs, hosts: hosts.filter(({ up, tasks }) => up && task in tasks).length }
  })
  const problems = await Promise.all(rows.map((run) => readProblem(visit.db, stored, run)))
  const missing = needs.filter((need) => need.hosts === 0).map(({ task }) => task)
  const options = RUN_STATUSES.map((each) => html`<option${each === is && ' selected'}>${each}</option>`)
  const fields = [
    html`<label>Status <select name="is"><option value="">any</option>${options}</select></label>`,
    field('reached from (UTC)', 'since', own.since, 'datetime-local'),
    field('until', 'until', own.until, 'datetime-local'),
  ]
  const which =
    (own.since ?? own.until) === undefined ? `all stuck runs (${count(counts.stuck)})` : 'the stuck runs of this time'
  const body = html`${missing.length > 0 && note('bad', `No host runs ${missing.join(', ')}, which open runs need. They go on once one does.`)}
<p>${RUN_STATUSES.map((each) => html`${link('/runs', { app, kind: type, is: each }, [count(counts[each]), ' ', badge(each)])} &ensp; `)}</p>
${search('/runs', { app, kind: type }, fields, 'Search')}${search('/run', { app, kind: type }, field('Id', 'id', ''), 'Open')}
${is === 'stuck' && rows.length > 0 && action(urlOf('/runs', own), `Retry the failed tasks of ${which}`)}
${table(
  ['Run', 'Status', 'Since', 'Problem'],
  rows.map((run, at) => [
    link('/run', { app, kind: type, id: run.id }, run.id),
    badge(run.status),
    time(run.updatedAt),
    problems[at],
  ]),
  'No such run.',
)}
<p>${last && link('/runs', { ...own, after: last.id, afterMs: last.updatedAt }, 'Older runs')}</p>
<h2>Tasks needed by open runs</h2>
${table(
  ['Task', 'Runs', 'Hosts that run it'],
  needs.map((need) => [need.task, count(need.runs), need.hosts]),
)}`
  return { title: `Runs of ${type}`, body }
}

async function overview(visit: Visit): Promise<Page> {
  const rows = (await visit.kinds('workflow')).map(async (stored) => {
    const { app, type } = stored
    const counts = await countRuns(visit.db, stored)
    return [
      app,
      link('/runs', { app, kind: type }, type),
      ...RUN_STATUSES.map((is) =>
        link('/runs', { app, kind: type, is }, [count(counts[is]), is === 'stuck' && counts.stuck > 0 && [' ', badge(is)]]),
      ),
    ]
  })
  const headings = ['App', 'Workflow', 'Running', 'Stuck', 'Completed', 'Cancelled']
  return { title: 'Runs', body: table(headings, await Promise.all(rows), 'No host has run a workflow yet.') }
}

export async function retryRuns(visit: Visit): Promise<string> {
  const { type } = await visit.kind('workflow')
  const retried = await visit.withApp((app) => app.listRuns({ workflow: type, status: 'stuck', ...timesOf(visit) }).retry())
  return `Runs retried: ${count(retried)}.`
}

function timesOf(visit: Visit) {
  return { since: visit.time('since'), until: visit.time('until') }
}
