import { WebSocket } from 'ws'
import type { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { createApp } from '../../../src/app/index.js'
import { type Client, connect } from '../../../src/browser/index.js'
import { type httpOptions, Tally } from '../apps/soak.js'
import { NodeMetrics } from '../node-metrics.js'
import type { Scenario } from './mix.js'

type Page = Client<typeof httpOptions>

/** Clients that come and go, and a page that stays. `url` is that of the host. */
export function connectionScenarios(cluster: ProcessCluster, url: string): Scenario[] {
  const openPage = (user: string): Page => connect(url, { WebSocket, token: () => user, timeout: '1m' })
  const lastingPage = openPage('regular')
  lastingPage.entity('tally', 't0').watch('count', () => {})
  // A page's commands to one entity run one by one. Under this load, they would wait for longer than the retention.
  const command = (n: number) => lastingPage.entity('tally', `t${n % 20}`).add()
  const scrape = (n: number) => NodeMetrics.scrape(cluster.nodes[n % cluster.nodes.length]!.httpAddress)
  return [
    { name: 'new client', weight: 3, operations: 2, run: (n) => useClient(cluster, n) },
    { name: 'new socket', weight: 8, operations: 6, run: (n) => visit(openPage(`visitor${n}`), n) },
    { name: 'socket command', weight: 40, operations: 1, run: command },
    { name: 'metrics scrape', weight: 2, operations: 1, run: scrape },
  ]
}

async function useClient(cluster: ProcessCluster, n: number): Promise<void> {
  const db = await cluster.connect()
  const app = await createApp(db, { name: 'soak', timeout: '1m' })
  await db.put(['last client'], n)
  await app.entity(Tally, 'clients').add()
  await app.close()
  await db.close()
}

/** The page closes with its watches still open, as a browser tab does. */
async function visit(page: Page, n: number): Promise<void> {
  const ticket = page.entity('ticket', `v${n}`)
  await ticket.open(`visitor${n}`)
  await new Promise((resolve, onError) => ticket.live.watch('world', resolve, { onError }))
  ticket.live.setInput(n)
  await new Promise((resolve, onError) => page.entity('tally', 't0').watch('mine', resolve, { onError }))
  await new Promise((resolve, onError) => page.lists('ticket').watch('byOwner', resolve, { onError }))
  await ticket.close()
  page.close()
}
