import { equal, rejects } from 'node:assert/strict'
import type { App } from '../../../src/app/index.js'
import { approval, quadruple, Tally, Ticket } from '../apps/soak.js'
import { burst, type Scenario } from './mix.js'

export function appScenarios(app: App): Scenario[] {
  const tallyOf = (n: number) => app.entity(Tally, `t${n % 20}`)
  return [
    burst('commands', 15, (n) => tallyOf(n).add()),
    burst('queries', 15, (n) => tallyOf(n).query('count')),
    { name: 'short-lived entity', weight: 50, operations: 4, run: (n) => useTicket(app, n) },
    { name: 'graph', weight: 10, operations: 2, run: (n) => runGraph(app, n) },
    { name: 'workflow', weight: 20, operations: 4, run: (n) => runWorkflow(app, n) },
  ]
}

async function useTicket(app: App, n: number): Promise<void> {
  const owner = `user${n}`
  const ticket = app.entity(Ticket, `t${n}`)
  await ticket.open(owner)
  for await (const { value } of ticket.watch('owner')) if (value === owner) break
  const { rows } = await app.index(Ticket, 'byOwner').scanPage({ prefix: [owner] })
  equal(rows.length, 1)
  await ticket.close()
}

async function runGraph(app: App, n: number): Promise<void> {
  const run = await app.start(quadruple, n)
  equal(await run.result(), 4 * n)
}

async function runWorkflow(app: App, n: number): Promise<void> {
  const run = await app.start(approval, n, { labels: { user: `user${n}` }, fairnessKey: `user${n}` })
  for await (const { type } of run.output()) if (type === 'chunk') break
  if (n % 4 === 3) {
    await run.cancel()
    await rejects(run.result())
    return
  }
  await run.signal('verdict', n)
  equal(await run.result(), n)
}
