import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import config, { booking, Show } from '../../docs/snippets/tickets.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { openApp, post } from '../app/http/fixtures.js'

describe("the README's app", () => {
  let cluster: LocalCluster
  let app: Awaited<ReturnType<typeof openApp>>

  beforeEach(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    const { authenticate, expose, fetch: routes } = config
    const http = { http: '127.0.0.1:0', authenticate, expose, fetch: routes }
    app = await openApp(cluster, { modules: [Show, booking], ...http })
    await app.entity(Show, 'hamlet').offer(1)
  })

  afterEach(async () => {
    vi.unstubAllGlobals()
    await app.close()
    await cluster.stop()
  })

  it('takes a booking and its payment over HTTP, and then keeps the seat', async () => {
    const id = (await (await fetch(`${app.url}/show/hamlet/book`, post([]))).json()) as string
    await expect.poll(() => app.getRun(booking, id).describe()).toBeDefined()
    const paid = await fetch(`${app.url}/paid`, { method: 'POST', body: id })
    expect([paid.status, await paid.text()]).toEqual([200, 'ok'])
    await app.getRun(booking, id).result({ timeout: '1m' })
    expect(await (await fetch(`${app.url}/show/hamlet/seats`)).json()).toBe(0)
  })

  it('lets its client book a seat, and shows the client that none is left', async () => {
    vi.stubGlobal('location', { href: app.url })
    vi.stubGlobal('WebSocket', WebSocket)
    const log = vi.spyOn(console, 'log').mockImplementation(() => {})
    const { client } = await import('../../docs/snippets/tickets-page.js')
    onTestFinished(() => client.close())
    expect(log).toHaveBeenCalledWith('booked', expect.stringContaining('booking-1'))
    await expect.poll(() => log.mock.calls).toContainEqual(['0 left'])
  })
})
