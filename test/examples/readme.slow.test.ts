import { expect, it, onTestFinished } from 'vitest'
import config, { booking, Show } from '../../docs/snippets/tickets.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { openApp, post } from '../app/http/fixtures.js'

it("a booking of the README's app can be made and paid over HTTP, and then keeps its seat", async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const { authenticate, expose, fetch: routes } = config
  const http = { http: '127.0.0.1:0', authenticate, expose, fetch: routes }
  const app = await openApp(cluster, { modules: [Show, booking], ...http })
  onTestFinished(() => app.close())
  await app.entity(Show, 'hamlet').offer(1)

  const id = (await (await fetch(`${app.url}/show/hamlet/book`, post([]))).json()) as string
  await expect.poll(() => app.getRun(booking, id).describe()).toBeDefined()
  const paid = await fetch(`${app.url}/paid`, { method: 'POST', body: id })
  expect([paid.status, await paid.text()]).toEqual([200, 'ok'])
  await app.getRun(booking, id).result({ timeout: '1m' })
  expect(await (await fetch(`${app.url}/show/hamlet/seats`)).json()).toBe(0)
})
