import { readConsumer } from '../../../app/runtime/storage/inspect/consumers.js'
import { readHosts } from '../../../app/runtime/storage/inspect/lists.js'
import { describeRetentionHold } from '../commit-text.js'
import { action } from '../form-controls.js'
import { html } from '../html.js'
import { count, link, PATHS, type Page, section, table, urlOf } from '../layout.js'
import { problemBadges, problemsOfType } from '../problems.js'
import type { ConsoleRequest } from '../request.js'

const DELETION_ADVICE =
  'Delete a consumer that is no longer in the code, so that its source stops keeping commits for it. One that is still in the code would start again without its position and rows.'

/** Shows the lag and dead letters of every consumer. */
export async function consumersPage(request: ConsoleRequest): Promise<Page> {
  const consumers = await request.inspectableTypes('consumer')
  const all = await Promise.all(consumers.map(async (type) => ({ ...type, ...(await readConsumer(request.db, type)) })))
  const problems = await request.problemsOf(consumers)
  const hosts = await readHosts(request.db, [...new Set(consumers.map(({ app }) => app))], Date.now())
  const isHosted = (app: string, type: string) =>
    hosts.some((host) => host.up && host.app === app && host.serves.includes(type))
  const rows = all.map(({ app, type, source, partitions, lag, missed, retentionHoldMs }) => {
    return [
      app,
      type,
      link(PATHS.entities, { app, type: source }, source),
      problemBadges(problemsOfType(problems, { app, type })),
      partitions,
      count(lag),
      [
        count(missed),
        missed > 0 &&
          action(urlOf('/consumers', { app, type, action: 'acknowledge' }), 'Acknowledge', { isIrreversible: true }),
      ],
      describeRetentionHold(retentionHoldMs),
    ]
  })
  const deadLetterSections = all.map(({ app, type, source, deadLetters }) => {
    const failed = deadLetters.map(({ id, revision, commits, error }) => [
      link(PATHS.entity, { app, type: source, id, revision }, `${source}/${id}`),
      error,
      count(commits - 1),
      action(urlOf('/consumers', { app, type, id, skip: revision }), `Skip revision ${revision}`, {
        isIrreversible: true,
      }),
    ])
    const retry = action(urlOf('/consumers', { app, type }), 'Retry all now')
    return (
      failed.length > 0 &&
      html`<h2>Commits that ${type} cannot consume</h2>${retry}${table(['Entity', 'Error', 'Later commits waiting', ''], failed)}`
    )
  })
  const deletions = all
    .filter(({ app, type }) => !isHosted(app, type))
    .map(({ app, type }) =>
      action(urlOf('/consumers', { app, type, action: 'delete' }), `Delete ${app} / ${type}`, { isIrreversible: true }),
    )
  const unhosted =
    deletions.length > 0 &&
    section('Consumers without a host', html`<div class="card">${DELETION_ADVICE}${deletions}</div>`)
  const headings = [
    'App',
    'Consumer',
    'Source',
    'Problems',
    'Partitions',
    'Lag (commits)',
    'Missed commits',
    'Retention hold',
  ]
  return {
    title: 'Consumers',
    body: [table(headings, rows, 'No consumers are registered yet.'), deadLetterSections, unhosted],
  }
}

/** Deletes a consumer, acknowledges missed commits, skips the dead letter named by `id` and `skip`, or retries all. */
export async function repairConsumer(request: ConsoleRequest): Promise<string> {
  const { type } = await request.storedType('consumer')
  if (request.optional('action') === 'delete') {
    await request.withApp((app) => app.consumer(type).delete())
    return `Deleted ${type}.`
  }
  if (request.optional('action') === 'acknowledge') {
    await request.withApp((app) => app.consumer(type).acknowledgeMissed())
    return `The missed commits of ${type} are acknowledged.`
  }
  const revision = request.number('skip')
  await request.withApp((app) =>
    revision === undefined ? app.consumer(type).retry() : app.consumer(type).skip(request.text('id'), revision),
  )
  return revision === undefined ? `Retrying the dead letters of ${type}.` : `${type} skipped revision ${revision}.`
}
