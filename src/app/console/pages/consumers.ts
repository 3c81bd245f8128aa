import { readConsumer } from '../../host/inspect/consumers.js'
import { html } from '../html.js'
import { action, count, link, type Page, table, urlOf } from '../layout.js'
import type { Visit } from '../visit.js'

export async function consumersPage(visit: Visit): Promise<Page> {
  const kinds = await visit.kinds('consumer')
  const all = await Promise.all(kinds.map(async (kind) => ({ ...kind, ...(await readConsumer(visit.db, kind)) })))
  const rows = all.map(({ app, type, source, partitions, lag, deadLetters, gaps }) => {
    const held = deadLetters.reduce((sum, { commits }) => sum + commits, 0)
    return [app, type, link('/entities', { app, kind: source }, source), partitions, count(lag), count(held), count(gaps)]
  })
  const troubles = all.map(({ app, type, source, deadLetters }) => {
    const held = deadLetters.map(({ id, revision, commits, error }) => [
      link('/entity', { app, kind: source, id, at: revision }, `${source}/${id}`),
      error,
      count(commits - 1),
      action(urlOf('/consumers', { app, kind: type, id, skip: revision }), `Go on without commit ${revision}`, { isFinal: true }),
    ])
    const retry = action(urlOf('/consumers', { app, kind: type }), 'Try all of them again now')
    return (
      held.length > 0 &&
      html`<h2>Set aside by ${type}</h2>${retry}${table(['Entity', 'Error', 'Waiting behind it', ''], held)}`
    )
  })
  const headings = ['App', 'Consumer', 'Of', 'Parts', 'Commits behind', 'Set aside', 'Gaps in history']
  return { title: 'Consumers', body: [table(headings, rows, 'No host has run a consumer yet.'), troubles] }
}

export async function repairConsumer(visit: Visit): Promise<string> {
  const { type } = await visit.kind('consumer')
  const n = visit.number('skip')
  await visit.withApp((app) =>
    n === undefined ? app.consumer(type).retry() : app.consumer(type).skip(visit.text('id'), n),
  )
  return n === undefined ? `${type} is trying them again.` : `${type} goes on without commit ${n}.`
}
