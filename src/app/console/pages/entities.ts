import { messageOf, RejectedError } from '../../entity/outcome.js'
import { PendingWork } from '../../entity/pending-work.js'
import { type Commit, entityName } from '../../entity/rows.js'
import { decode } from '../../entity/values.js'
import { entityIds, readHosts } from '../../host/inspect/lists.js'
import { readTail, rowsNewestFirst } from '../../host/log.js'
import { causeOf, effectsOf } from '../commit-text.js'
import { type Content, html } from '../html.js'
import { action, count, field, lines, link, note, type Page, search, table, time, urlOf, value } from '../layout.js'
import { firstPage, type Visit } from '../visit.js'

const LINE_LENGTH_MAX = 300
/** For one step, which can have a hundred thousand events. */
const LINES_MAX = 50

export async function entitiesPage(visit: Visit): Promise<Page> {
  if (visit.optional('kind') === undefined) {
    const rows = (await visit.kinds('entity')).map(({ app, type, shards, schemaVersion }) => {
      return [
        app,
        link('/entities', { app, kind: type }, type),
        shards,
        schemaVersion,
        link('/entities', { app, kind: type, only: 'parked' }, 'Parked ones'),
      ]
    })
    return {
      title: 'Entities',
      body: table(['App', 'Kind', 'Groups', 'Shape', ''], rows, 'No host has run a kind of entity yet.'),
    }
  }
  const stored = await visit.kind('entity')
  const { app, type } = stored
  const only = visit.optional('only')
  const { rows, last } = await firstPage(entityIds(visit.db, stored, only ? 'suspended' : 'all', visit.optional('after')))
  const body = html`${search('/entity', { app, kind: type }, field('Id', 'id', ''), 'Open')}
${table(
  ['Id'],
  rows.map((id) => [link('/entity', { app, kind: type, id }, id)]),
)}
<p>${last && link('/entities', { app, kind: type, only, after: last }, 'More entities')}</p>`
  return { title: `${only ? 'Parked entities' : 'Entities'} of ${type}`, body }
}

export async function entityPage(visit: Visit): Promise<Page> {
  const key = await visit.entity('entity')
  const own = { app: key.shard[0], kind: key.shard[1], id: key.id }
  const { tail, suspension } = await readTail(visit.db, key)
  if (tail === null && suspension === null) throw new RejectedError('NOT_FOUND', `${entityName(key)} was never called`)
  const last = tail?.revision ?? 0
  const n = Math.min(last, visit.number('at') ?? last)
  const step = (at: number, text: Content) => link('/entity', { ...own, at }, text)
  const owed = new PendingWork(tail?.snapshot)
  for (const commit of tail?.commits ?? []) owed.apply(commit)
  const owedRows = [
    ...[...owed.timers].map(([name, dueMs]) => [`timer ${name}`, time(dueMs)]),
    ...[...owed.messages.values()].map(({ name, type, to, issuedAt }) => [
      `message ${name} to ${type}/${to}`,
      time(issuedAt),
    ]),
  ]
  const log = await firstPage(rowsNewestFirst(visit.db, key, n))
  const logRows = log.rows
    .filter((row) => row.rowType === 'commit')
    .map((row) => {
      const commit = decode<Commit>(row.bytes)
      const cut = (line: string) => (line.length > LINE_LENGTH_MAX ? `${line.slice(0, LINE_LENGTH_MAX)}…` : line)
      const effects: Content[] = []
      for (const line of effectsOf(commit)) {
        const isFull = effects.length === LINES_MAX
        effects.push(isFull ? '… (the command line prints all)' : html`<code>${cut(line)}</code>`)
        if (isFull) break
      }
      return [step(row.revision, row.revision), time(commit.timeMs), causeOf(commit), lines(effects)]
    })
  const body = html`${suspension && [note('bad', `Parked: ${suspension.reason}`), action(urlOf('/entity', own), 'Let it take calls again')]}
<h2>State after step ${count(n)} of ${count(last)}</h2>
${search('/entity', own, [n > 0 && step(n - 1, '← Before'), n < last && step(n + 1, 'After →'), field('Step', 'at', n, 'number')], 'Show')}
<div id="state">${await stateAt(visit, own, n)}</div>
<h2>Owed now</h2>${table(['What', 'Due'], owedRows, 'No timer, and no message.')}
<h2>Log</h2>${table(['Step', 'Time', 'Cause', 'Effects'], logRows)}
<p>${log.last && step(log.last.revision - 1, 'Older steps')}</p>`
  return { title: entityName(key), body }
}

async function stateAt(visit: Visit, { app, kind, id }: { app: string; kind: string; id: string }, n: number) {
  const hosts = await readHosts(visit.db, [app], Date.now())
  if (!hosts.some(({ entityTypes }) => entityTypes.some((each) => each.type === kind))) {
    return note('bad', `The state is computed by the code of ${kind}, and no host runs that now.`)
  }
  return visit
    .withApp((opened) => opened.entity(kind, id).stateAt(n))
    .then(
      ({ state }) => value(state, { isOpen: true }),
      (error) => note('bad', messageOf(error)),
    )
}

export async function unpark(visit: Visit): Promise<string> {
  const { shard, id } = await visit.entity('entity')
  await visit.withApp((app) => app.resumeEntity(shard[1], id))
  return 'It takes calls again.'
}
