import { readConsumer } from '../../host/inspect/consumers.js'
import { html } from '../html.js'
import { action, count, link, type Page, table, urlOf } from '../layout.js'
import type { Visit } from '../visit.js'

export async function consumersPage(visit: Visit): Promise<Page> {
  const kinds = await visit.kinds('consumer')
  const all = await Promise.all(kinds.map(async (kind) => ({ ...kind, ...(await readConsumer(visit.db, kind)) })))
  const rows = all.map(({ app, kind, source, partitions, lag, deadLetters, gaps }) => {
    const held = deadLetters.reduce((sum, { commits }) => sum + commits, 0)
    return [app, kind, link('/entities', { app, kind: source }, source), partitions, count(lag), count(held), count(gaps)]
  })
  const troubles = all.map(({ app, kind, source, deadLetters }) => {
    const held = deadLetters.map(({ id, revision, commits, error }) => [
      link('/entity', { app, kind: source, id, at: revision }, `${source}/${id}`),
      error,
      count(commits - 1),
      action(urlOf('/consumers', { app, kind, id, skip: revision }), `Go on without commit ${revision}`, { isFinal: true }),
    ])
    const retry = action(urlOf('/consumers', { app, kind }), 'Try all of them again now')
    return (
      held.length > 0 &&
      html`<h2>Set aside by ${kind}</h2>${retry}${table(['Entity', 'Error', 'Waiting behind it', ''], held)}`
    )
  })
  const headings = ['App', 'Consumer', 'Of', 'Parts', 'Commits behind', 'Set aside', 'Gaps in history']
  return { title: 'Consumers', body: [table(headings, rows, 'No host has run a consumer yet.'), troubles] }
}

export async function repairConsumer(visit: Visit): Promise<string> {
  const { kind } = await visit.kind('consumer')
  const n = visit.number('skip')
  await visit.withApp((app) =>
    n === undefined ? app.consumer(kind).retry() : app.consumer(kind).skip(visit.text('id'), n),
  )
  return n === undefined ? `${kind} is trying them again.` : `${kind} goes on without commit ${n}.`
}
