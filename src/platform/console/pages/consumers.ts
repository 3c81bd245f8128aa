import { keys } from '../../../app/model/entity/rows.js'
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
  const rows = all.map(({ app, type, source, partitions, lag, missed, isStopped, retentionHoldMs }) => {
    return [
      app,
      type,
      link(PATHS.entities, { app, type: source }, source),
      problemBadges(problemsOfType(problems, { app, type })),
      partitions,
      count(lag),
      [
        count(missed),
        isStopped && ' (stopped) ',
        missed > 0 &&
          request.may('repair', { app, type }) &&
          action(urlOf('/consumers', { app, type, action: 'acknowledge', shown: missed }), 'Acknowledge', {
            isIrreversible: true,
          }),
      ],
      describeRetentionHold(retentionHoldMs),
    ]
  })
  const deadLetterSections = all.map(({ app, type, source, deadLetters }) => {
    const mayRepair = request.may('repair', { app, type })
    const failed = deadLetters.map(({ id, revision, commits, error }) => [
      link(PATHS.entity, { app, type: source, id, revision }, `${source}/${id}`),
      error,
      count(commits - 1),
      mayRepair &&
        action(urlOf('/consumers', { app, type, id, skip: revision }), `Skip revision ${revision}`, {
          isIrreversible: true,
        }),
    ])
    const retry = mayRepair && action(urlOf('/consumers', { app, type }), 'Retry all now')
    return (
      failed.length > 0 &&
      html`<h2>Commits that ${type} cannot consume</h2>${retry}${table(['Entity', 'Error', 'Later commits waiting', ''], failed)}`
    )
  })
  // The console deletes the rows itself, which takes the permission of a host.
  const deletable = all.filter((each) => !isHosted(each.app, each.type) && request.may('host', each))
  const deletions = await Promise.all(
    deletable.map(async ({ app, type }) => {
      const shown = await readRegistrationVersion(request, { app, type })
      const url = urlOf('/consumers', { app, type, action: 'delete', shown })
      return action(url, `Delete ${app} / ${type}`, { isIrreversible: true })
    }),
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

/** A consumer that is deleted and created again has another. */
async function readRegistrationVersion({ db }: ConsoleRequest, { app, type }: { app: string; type: string }) {
  return (await db.getEntry(keys.entityTypes(app, type)))?.version
}

/** Deletes a consumer, acknowledges missed commits, skips the dead letter named by `id` and `skip`, or retries all. */
export async function repairConsumer(request: ConsoleRequest): Promise<string> {
  const stored = await request.storedType('consumer')
  const { type } = stored
  if (request.optional('action') === 'delete') {
    request.expectShown(`the consumer ${type}`, await readRegistrationVersion(request, stored))
    await request.withApp((app) => app.consumer(type).delete())
    return `Deleted ${type}.`
  }
  if (request.optional('action') === 'acknowledge') {
    request.expectShown(`what ${type} has missed`, (await readConsumer(request.db, stored)).missed)
    await request.withApp((app) => app.consumer(type).acknowledgeMissed())
    return `The missed commits of ${type} are acknowledged.`
  }
  const revision = request.number('skip')
  await request.withApp((app) =>
    revision === undefined ? app.consumer(type).retry() : app.consumer(type).skip(request.text('id'), revision),
  )
  return revision === undefined ? `Retrying the dead letters of ${type}.` : `${type} skipped revision ${revision}.`
}
