/** The lists of entity types and of their entities. */

import { type EntityKey, entityName, type FailureKind, keys, type Suspension } from '../../../app/model/entity/rows.js'
import { readTail } from '../../../app/runtime/base/log.js'
import { describeEntityFailure, listFailures, readFailures } from '../../../app/runtime/storage/inspect/failures.js'
import { entityIds, type StoredEntityType, typeLabel } from '../../../app/runtime/storage/inspect/lists.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { action, field, search } from '../form-controls.js'
import { type Html, html } from '../html.js'
import { buttonLink, count, dim, link, PATHS, type Page, type Params, table, time, urlOf } from '../layout.js'
import { entityLink, problemBadges, problemList, problemsOfType } from '../problems.js'
import { type ConsoleRequest, ENTITY_CATEGORIES, entityKeyOf, firstPage } from '../request.js'
import { collectionsSection } from './collections.js'
import { indexesSection } from './indexes.js'

/** The lists of entities that have a problem, by the value of the parameter `only`. */
const PROBLEM_LISTS = {
  timer: {
    title: 'Failing timers',
    advice: 'Timers are retried until they succeed. Deploy a fix, or correct the state with a command.',
    button: 'Retry now',
  },
  presence: {
    title: 'Failing presence handlers',
    advice: 'They are retried until they succeed. Deploy a fix, or correct the state with a command.',
    button: 'Retry now',
  },
  tick: {
    title: 'Failing ticks',
    advice: 'A tick is retried while someone is present, and the live state stands still. Deploy a fix.',
    button: 'Retry now',
  },
  load: {
    title: 'Failed loads',
    advice: 'The stored state is unchanged. Deploy code that can load it.',
    button: 'Retry now',
  },
  outbox: {
    title: 'Blocked outboxes',
    advice: 'Messages are retried until they are delivered. Repair the receiver, or discard them.',
    button: null,
  },
  size: {
    title: 'Large entities',
    advice:
      'They work until they reach the limit. After a deploy that shrinks them, each is measured again at its next use.',
    button: null,
  },
  nan: {
    title: 'States with NaN',
    advice: 'They keep working. After a deploy that corrects them, each is checked again at its next use.',
    button: null,
  },
  suspended: {
    title: 'Suspensions',
    advice: 'Nothing runs in a suspended entity. Deploy a fix, and then resume it.',
    button: 'Resume',
  },
} as const

/** Lists the entity types of all apps, with the counts of their problems. */
export async function entityTypesPage(request: ConsoleRequest): Promise<Page> {
  const types = await request.storedTypes('entity')
  const problems = await request.problemsOf(types)
  const rows = types.map(async ({ app, type, shards, schemaVersion }) => [
    app,
    link(PATHS.entities, { app, type }, type),
    (await request.mayRead(keys.shardRecord({ app, type, number: 0 })))
      ? problemBadges(problemsOfType(problems, { app, type }))
      : dim('you may not inspect this type'),
    shards,
    schemaVersion,
  ])
  const headings = ['App', 'Type', 'Problems', 'Shards', 'Version']
  return { title: 'Entities', body: table(headings, await Promise.all(rows), 'No entity types are registered yet.') }
}

/** Lists the ids of one entity type, or only those with one kind of problem. */
export async function entitiesPage(request: ConsoleRequest): Promise<Page> {
  if (request.optional('only') !== undefined) return problemEntitiesPage(request)
  const stored = await request.storedType('entity')
  const { app, type } = stored
  const [{ rows, last }, problems, indexes] = await Promise.all([
    firstPage(entityIds(request.db, stored, 'all', request.optional('after'))),
    request.problemsOf([stored]),
    indexesSection(request, stored),
  ])
  const ids = rows.map((id) => [link(PATHS.entity, { app, type, id }, id)])
  return {
    title: `Entities of ${type}`,
    trail: [link('/entities', {}, 'Entities'), app],
    tools: request.may('call', stored) && buttonLink(PATHS.call, { app, type }, 'Call a command', 'primary'),
    body: [
      problemList(problemsOfType(problems, stored)),
      (indexes || stored.collections !== undefined) && [indexes, collectionsSection(stored), html`<h2>Entities</h2>`],
      search(PATHS.entity, { app, type }, field('ID', 'id', ''), 'Open'),
      table(['ID'], ids),
      last && html`<p>${link(PATHS.entities, { app, type, after: last }, 'More entities')}</p>`,
    ],
  }
}

/** Runs, consumer partitions and the scheduler are entities too, and can have these problems. */
async function problemEntitiesPage(request: ConsoleRequest): Promise<Page> {
  const only = request.text('only') as keyof typeof PROBLEM_LISTS
  if (!Object.hasOwn(PROBLEM_LISTS, only)) throw invalidArgument('only', only, Object.keys(PROBLEM_LISTS).join(', '))
  const stored = await request.storedType(...ENTITY_CATEGORIES)
  const { title, advice, button } = PROBLEM_LISTS[only]
  const params = { app: stored.app, type: stored.type, only, after: request.optional('after') }
  const page = await (only === 'suspended' ? readSuspended(request, stored) : readFailing(request, stored, only))
  // Runs and the other built-in types depend on their messages.
  const mayDiscard = only === 'outbox' && (stored.category === 'entity' || stored.category === 'consumer')
  const formOf = async ({ id, since, subject }: (typeof page.rows)[number]) => {
    if (!request.may('repair', stored)) return null
    if (button !== null) return action(urlOf(PATHS.entities, { ...params, id, shown: since }), button)
    if (!mayDiscard) return null
    const { tail } = await readTail(request.db, entityKeyOf(stored, id))
    return discardForm(PATHS.entities, { ...params, id, shown: tail?.revision ?? 0 }, subject)
  }
  const rows = await Promise.all(
    page.rows.map(async (row) => [entityLink(stored, row.id), time(row.since), row.cause, await formOf(row)]),
  )
  return {
    title: `${title} of ${typeLabel(stored.type)}`,
    trail: [link('/', {}, 'Overview'), stored.app],
    body: [
      html`<p class="dim">${advice}</p>`,
      table(['ID', 'Since', 'Cause', ''], rows),
      page.last && html`<p>${link(PATHS.entities, { ...params, after: page.last }, 'More entities')}</p>`,
    ],
  }
}

async function readFailing(request: ConsoleRequest, stored: StoredEntityType, kind: FailureKind) {
  const page = await firstPage(listFailures(request.db, stored, kind, request.optional('after')))
  const rows = page.rows.map(({ id, failure }) => ({ ...failure, id, cause: describeEntityFailure(failure) }))
  return { rows, last: page.last?.id }
}

async function readSuspended(request: ConsoleRequest, stored: StoredEntityType) {
  const page = await firstPage(entityIds(request.db, stored, 'suspended', request.optional('after')))
  const rows = page.rows.map(async (id) => {
    const entry = await request.db.getEntry<Suspension>(keys.entity(entityKeyOf(stored, id)))
    return entry === undefined
      ? []
      : [{ id, since: versionMs(entry.version as Version), cause: entry.value.reason, subject: '' }]
  })
  return { rows: (await Promise.all(rows)).flat(), last: page.last }
}

export async function readSuspendedSince({ db }: ConsoleRequest, key: EntityKey): Promise<number | undefined> {
  const entry = await db.getEntry(keys.entity(key))
  return entry && versionMs(entry.version as Version)
}

/** The form that drops the messages of the sender in `params` that wait for `to`, which is a type or a `type/id`. */
export function discardForm(path: string, params: Params, to: string): Html {
  return action(urlOf(path, { ...params, action: 'discard', to }), `Discard messages to ${to}`, {
    isIrreversible: true,
  })
}

/**
 * Deletes an entity, erases its history or discards its messages, as the `action` parameter says. Otherwise it loads the
 * entity again, which ends its suspension and retries its timers at once.
 *
 * For the first three, `shown` is the revision that the page has shown. Otherwise it is the time since which the problem
 * on the page has lasted.
 */
export async function repairEntity(request: ConsoleRequest): Promise<string> {
  const key = entityKeyOf(await request.storedType(...ENTITY_CATEGORIES), request.text('id'))
  const address = { type: key.shard.type, id: key.id }
  const verb = request.optional('action')
  if (verb !== 'delete' && verb !== 'eraseHistory' && verb !== 'discard') return resumeEntity(request, key)
  const revision = request.number('shown')
  // A console starts without the runtime of apps.
  const { repairsUpToOf } = await import('../../../app/runtime/host/app.js')
  return request.withApp(async (app) => {
    const repairs = repairsUpToOf(app, address, revision)
    if (verb === 'delete') return (await repairs.delete()) ? 'Entity deleted.' : 'The entity does not exist.'
    if (verb === 'eraseHistory') return repairs.eraseHistory().then(() => 'History erased.')
    return `Messages discarded: ${count(await repairs.discardMessages(request.text('to')))}.`
  })
}

async function resumeEntity(request: ConsoleRequest, key: EntityKey): Promise<string> {
  const [suspendedSince, failures] = await Promise.all([
    readSuspendedSince(request, key),
    readFailures(request.db, key),
  ])
  request.expectShown(`the problem of ${entityName(key)}`, suspendedSince, ...failures.map(({ since }) => since))
  await request.withApp((app) => app.resumeEntity(key.shard.type, key.id))
  return 'Resumed. If the cause remains, the problem is shown again.'
}
