import { messageOf, RejectedError } from '../../entity/outcome.js'
import { PendingWork } from '../../entity/pending-work.js'
import { type Commit, entityName } from '../../entity/rows.js'
import { decode } from '../../entity/values.js'
import { entityIds, readHosts } from '../../host/inspect/lists.js'
import { entityExists, readEntity, rowsNewestFirst } from '../../host/log.js'
import { causeOf, effectsOf } from '../commit-text.js'
import { action, field, search } from '../form-controls.js'
import { type Content, html } from '../html.js'
import { buttonLink, count, lines, link, note, PATHS, type Page, table, time, urlOf, value } from '../layout.js'
import { type ConsoleRequest, firstPage, PAGE_ROWS } from '../request.js'
import { readDeployment, startsOnDemand } from './apps.js'

const LINE_LENGTH_MAX = 300
/** The number of effects shown per commit. A single commit can have a hundred thousand events. */
const LINES_MAX = 50

/** Lists the entity types of all apps. */
export async function entityTypesPage(request: ConsoleRequest): Promise<Page> {
  const rows = (await request.storedTypes('entity')).map(({ app, type, shards, schemaVersion }) => [
    app,
    link(PATHS.entities, { app, type }, type),
    shards,
    schemaVersion,
    link(PATHS.entities, { app, type, only: 'suspended' }, 'Show suspended'),
    link(PATHS.deadLetters, { app, type }, 'Show dead letters'),
  ])
  const headings = ['App', 'Type', 'Shards', 'Version', '', '']
  return { title: 'Entities', body: table(headings, rows, 'No entity types are registered yet.') }
}

/** Lists the ids of one entity type. */
export async function entitiesPage(request: ConsoleRequest): Promise<Page> {
  const stored = await request.storedType('entity')
  const { app, type } = stored
  const only = request.optional('only')
  const { rows, last } = await firstPage(
    entityIds(request.db, stored, only ? 'suspended' : 'all', request.optional('after')),
  )
  const body = html`${search(PATHS.entity, { app, type }, field('ID', 'id', ''), 'Open')}
${table(
  ['ID'],
  rows.map((id) => [link(PATHS.entity, { app, type, id }, id)]),
)}
<p>${last && link(PATHS.entities, { app, type, only, after: last }, 'More entities')}</p>`
  return {
    title: `${only ? 'Suspended entities' : 'Entities'} of ${type}`,
    trail: [link('/entities', {}, 'Entities'), app],
    tools: buttonLink(PATHS.call, { app, type }, 'Call a command', 'primary'),
    body,
  }
}

/** Shows an entity's state at a chosen revision, its pending work and its history. */
export async function entityPage(request: ConsoleRequest): Promise<Page> {
  const key = await request.entityKey('entity')
  const params = { app: key.shard[0], type: key.shard[1], id: key.id }
  const { tail, suspension } = await readEntity(request.db, key)
  if (tail === null && suspension === null) throw new RejectedError('NOT_FOUND', `${entityName(key)} does not exist`)
  const last = tail?.revision ?? 0
  const revision = Math.min(last, request.number('revision') ?? last)
  const revisionLink = (at: number, text: Content) => link(PATHS.entity, { ...params, revision: at }, text)
  const pending = new PendingWork(tail?.snapshot)
  for (const commit of tail?.commits ?? []) pending.apply(commit)
  const pendingRows = [
    ...[...pending.timers].map(([name, dueMs]) => [`timer ${name}`, time(dueMs)]),
    ...[...pending.messages.values()]
      .slice(0, PAGE_ROWS)
      .map(({ name, type, to, issuedAt }) => [`message ${name} to ${type}/${to}`, time(issuedAt)]),
  ]
  if (pending.messages.size > PAGE_ROWS)
    pendingRows.push([`${count(pending.messages.size - PAGE_ROWS)} more messages`, ''])
  const history = await firstPage(rowsNewestFirst(request.db, key, revision))
  const logRows = history.rows
    .filter((row) => row.rowType === 'commit')
    .map((row) => {
      const commit = decode<Commit>(row.bytes)
      const truncate = (line: string) => (line.length > LINE_LENGTH_MAX ? `${line.slice(0, LINE_LENGTH_MAX)}…` : line)
      const effects: Content[] = []
      for (const line of effectsOf(commit)) {
        const isFull = effects.length === LINES_MAX
        effects.push(isFull ? '… (truncated; use the CLI to see everything)' : html`<code>${truncate(line)}</code>`)
        if (isFull) break
      }
      return [revisionLink(row.revision, row.revision), time(commit.timeMs), causeOf(commit), lines(effects)]
    })
  const deletion =
    entityExists(tail) || suspension !== null
      ? action(urlOf(PATHS.entity, { ...params, action: 'delete' }), 'Delete entity', { isIrreversible: true })
      : html`<p>This entity was deleted or never created. Its history is kept until the retention has passed.</p>`
  const body = html`${suspension && [note('bad', `${suspension.quarantined ? 'Has quarantined inputs' : 'Suspended'}: ${suspension.reason}`), action(urlOf(PATHS.entity, params), 'Resume entity')]}
${deletion}
<h2>State at revision ${count(revision)} of ${count(last)}</h2>
${search(PATHS.entity, params, [revision > 0 && revisionLink(revision - 1, '← Previous'), revision < last && revisionLink(revision + 1, 'Next →'), field('Revision', 'revision', revision, 'number')], 'Show')}
<div class="card" id="state">${await stateAt(request, params, revision)}</div>
<h2>Pending timers and messages</h2>${table(['Timer or message', 'Due'], pendingRows)}
<h2>History</h2>${table(['Revision', 'Time', 'Cause', 'Effects'], logRows)}
<p>${history.last && revisionLink(history.last.revision - 1, 'Older history')}</p>`
  return {
    title: entityName(key),
    trail: [params.app, link(PATHS.entities, { ...params, id: undefined }, params.type)],
    tools: buttonLink(PATHS.call, params, 'Call a command', 'primary'),
    body,
  }
}

async function stateAt(
  request: ConsoleRequest,
  { app, type, id }: { app: string; type: string; id: string },
  revision: number,
) {
  const hosts = await readHosts(request.db, [app], Date.now())
  const isHosted = hosts.some(({ entityTypes }) => entityTypes.some((each) => each.type === type))
  if (!isHosted && !startsOnDemand(await readDeployment(request, app))) {
    return note('bad', `Cannot compute the state: no running host has the code of ${type}.`)
  }
  return request
    .withApp((opened) => opened.entity(type, id).stateAt(revision))
    .then(
      ({ state }) => value(state, { isOpen: true }),
      (error) => note('bad', messageOf(error)),
    )
}

/** Deletes the entity if the `action` parameter says so, and otherwise resumes it. */
export async function repairEntity(request: ConsoleRequest): Promise<string> {
  const { shard, id } = await request.entityKey('entity')
  if (request.optional('action') === 'delete')
    return (await request.withApp((app) => app.deleteEntity(shard[1], id)))
      ? 'Entity deleted.'
      : 'The entity does not exist.'
  await request.withApp((app) => app.resumeEntity(shard[1], id))
  return 'Entity resumed.'
}
