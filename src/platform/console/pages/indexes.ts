/** The indexes of an entity type, and their rows. They are read from the store, so the app may be asleep. */

import { findCollection } from '../../../app/model/entity/collections/registration.js'
import type { IndexStatus } from '../../../app/model/index-types.js'
import { currentIndexVersion, readIndexPage } from '../../../app/runtime/storage/indexes/read.js'
import { describeIndexState, readIndexStatuses } from '../../../app/runtime/storage/indexes/status.js'
import type { StoredEntityType } from '../../../app/runtime/storage/inspect/lists.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { action, field, search } from '../form-controls.js'
import { type Content, html } from '../html.js'
import { badge, facts, link, note, PATHS, type Page, section, table, urlOf, value } from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { collectionPage } from './collections.js'

export async function indexesSection(request: ConsoleRequest, stored: StoredEntityType): Promise<Content> {
  const { app, type } = stored
  const rows = (await readIndexStatuses(request.db, stored)).map((status) => [
    link(PATHS.index, { app, type, name: status.name, number: status.isCurrent ? undefined : status.id }, status.name),
    status.on.join(', '),
    badge(status.state),
    progressOf(status),
  ])
  return rows.length > 0 && section('Indexes', table(['Index', 'Ordered by', 'State', 'Details'], rows))
}

export async function indexPage(request: ConsoleRequest): Promise<Page> {
  const stored = await request.storedType('entity')
  const { app, type } = stored
  const collection = findCollection(stored, request.text('name'))
  // An index can have the name of a collection that was removed, but is never opened for one entity.
  const isIndex = async () =>
    (await readIndexStatuses(request.db, stored)).some(({ name }) => name === collection?.name)
  if (collection !== undefined && (request.optional('id') !== undefined || !(await isIndex())))
    return collectionPage(request, stored, collection)
  const status = await findIndex(request, stored)
  const { name, on, include, state, blockedBy } = status
  const confirmation = { isIrreversible: true, warning: 'Reads fail until it is built again' } as const
  return {
    title: `Index ${name}`,
    status: state,
    trail: [link('/entities', {}, 'Entities'), app, link(PATHS.entities, { app, type }, type)],
    body: [
      blockedBy.map(({ id, error }) =>
        note('bad', html`The build waits for ${link(PATHS.entity, { app, type, id }, id)}: ${error}`),
      ),
      facts({ 'Ordered by': on.join(', '), Includes: include.join(', '), Details: progressOf(status) }),
      state === 'ready'
        ? await rowList(request, stored, status)
        : section('Rows', table([], [], 'Rows are shown once the index is complete.')),
      status.isCurrent &&
        request.may('repair', stored) &&
        section('Repair', action(urlOf(PATHS.index, { app, type, name, shown: status.id }), 'Rebuild', confirmation)),
    ],
  }
}

export async function rebuildIndex(request: ConsoleRequest): Promise<string> {
  const stored = await request.storedType('entity')
  const { id, name } = await findIndex(request, stored)
  request.expectShown(`the index ${name}`, id)
  await request.withApp((app) => app.index(stored.type, name).rebuild())
  return 'The index is being built again.'
}

/** An index that is kept for a rollback can have the name of a current one, so its link also has its id. */
async function findIndex(request: ConsoleRequest, stored: StoredEntityType): Promise<IndexStatus> {
  const statuses = await readIndexStatuses(request.db, stored)
  const named = statuses.filter(({ name }) => name === request.text('name'))
  const found =
    named.find(({ id }) => id === request.number('number')) ?? named.find(({ isCurrent }) => isCurrent) ?? named[0]
  if (found === undefined) throw invalidArgument('name', request.optional('name'), `an index of ${stored.type}`)
  return found
}

function progressOf(status: IndexStatus): Content {
  if (status.state === 'ready') return describeIndexState(status)
  return html`<progress value="${status.readyShards}" max="${status.shards}" aria-label="Shards that are built"></progress> ${describeIndexState(status)}`
}

async function rowList(request: ConsoleRequest, stored: StoredEntityType, index: IndexStatus): Promise<Content> {
  const { db } = request
  const { app, type } = stored
  const params = { app, type, name: index.name, number: request.number('number') }
  const filter = { prefix: request.optional('prefix'), order: request.optional('order') }
  const reverse = filter.order === 'descending'
  const prefix = request.json('prefix') ?? []
  if (!Array.isArray(prefix)) throw invalidArgument('prefix', prefix, 'a JSON array, such as ["acme"]')
  const query = { prefix, reverse, limit: PAGE_ROWS, cursor: request.optional('cursor') }
  const { rows, cursor } = await readIndexPage(db, { ...stored, index }, query, await currentIndexVersion(db, stored))
  const columns = [...index.on, ...index.include]
  const cells = rows.map((row) => [
    link(PATHS.entity, { app, type, id: String(row.id) }, String(row.id)),
    ...columns.map((name) => value(row[name])),
  ])
  const fields = [
    field('Prefix (a JSON array)', 'prefix', filter.prefix),
    html`<label>Order <select name="order"><option>ascending</option><option${reverse && ' selected'}>descending</option></select></label>`,
  ]
  return section('Rows', [
    search(PATHS.index, params, fields, 'Search'),
    table(['ID', ...columns], cells),
    cursor !== null && html`<p>${link(PATHS.index, { ...params, ...filter, cursor }, 'More rows')}</p>`,
  ])
}
