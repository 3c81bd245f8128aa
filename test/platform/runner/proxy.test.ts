import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { listenOn } from '../../../src/app/http/server.js'
import { renderRunnerMetrics } from '../../../src/platform/runner/node/metrics.js'
import { HttpProxy } from '../../../src/platform/runner/node/proxy.js'
import type { Runner } from '../../../src/platform/runner/types.js'

const ANY_PORT = { host: '127.0.0.1', port: 0 }

async function startProxy(httpAddresses: Runner['httpAddresses'], waitMs: number, address = ANY_PORT) {
  const proxy = new HttpProxy({ httpAddresses }, 'shop', {
    sharedWaitingMax: 2,
    waitingMax: 1,
    waitMs,
    connectionsMax: 10,
  })
  onTestFinished(() => proxy.close())
  return { proxy, url: `http://${await proxy.listen(address)}` }
}

it('holds a bounded number of connections until a host is up, and skips a dead host', async () => {
  const addresses = ['127.0.0.1:1']
  const lost = new AbortController().signal
  const { proxy, url } = await startProxy(async () => addresses.map((address) => ({ address, lost })), 60_000)
  const body = 'x'.repeat(200_000)
  // One address, such as a load balancer's, may use all the shared places.
  const held = [1, 2].map(() => fetch(url, { method: 'POST', body }))
  await expect.poll(() => proxy.waiting).toBe(2)
  expect((await fetch(url)).status).toBe(503)

  const host = createServer((request, response) => request.pipe(response))
  onTestFinished(() => void host.close())
  addresses.push(await listenOn(host, ANY_PORT, 'a host'))
  for (const response of await Promise.all(held)) expect(await response.text()).toBe(body)
  expect(proxy.connections.outcomes).toMatchObject({ ok: 2, refused: 1, failed: 0 })
})

it('ends a connection that waits for a host which is declared dead', async () => {
  const lost = new AbortController()
  const host = createServer(() => lost.abort())
  onTestFinished(() => void host.close())
  const address = await listenOn(host, ANY_PORT, 'a host')
  const { url } = await startProxy(async () => [{ address, lost: lost.signal }], 60_000)
  await expect(fetch(url)).rejects.toThrow('fetch failed')
})

it('says where to look if no host comes up in time', async () => {
  const { url } = await startProxy((_, signal) => once(signal, 'abort').then(() => []), 10)
  const response = await fetch(url)
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('holdfast app status shop')])
})

it('counts a connection that gets no host as failed', async () => {
  const { proxy, url } = await startProxy(async () => [], 10)
  await fetch(url)
  const page = await renderRunnerMetrics({ reservedMemoryMb: 0, crashes: new Map(), demand: () => [] } as never, 1, [
    proxy,
  ])
  expect(page).toContain('holdfast_runner_connections_total{app="shop",outcome="failed"} 1\n')
  expect(page).toContain('holdfast_runner_connection_wait_seconds_count{app="shop"} 1\n')
})

it('reports the connections that got no host for a minute after the last', async () => {
  const { proxy, url } = await startProxy(async () => [], 10)
  for (const _ of [1, 2]) await fetch(url)
  expect(proxy.unserved).toEqual({ app: 'shop', failed: 2, refused: 0 })
  const later = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000)
  onTestFinished(() => later.mockRestore())
  expect(proxy.unserved).toBeNull()
})

it('skips a malformed address on a public port', async () => {
  // This is 127.0.0.1, in a form that the proxy takes for a public name.
  const seeminglyPublic = { host: '2130706433', port: 0 }
  const lost = new AbortController().signal
  const { url } = await startProxy(async () => [{ address: 'nonsense', lost }], 10, seeminglyPublic)
  expect((await fetch(url)).status).toBe(503)
})

it('lets its event loop run while it connects a crowd to a new host', async () => {
  const crowd = 40
  const host = createServer((_, response) => response.end())
  onTestFinished(() => void host.close())
  const lost = new AbortController().signal
  const gateways = once(host, 'listening').then(() => [
    { address: `127.0.0.1:${(host.address() as AddressInfo).port}`, lost },
  ])
  const limits = { sharedWaitingMax: crowd, waitingMax: 1, waitMs: 60_000, connectionsMax: 2 * crowd }
  const proxy = new HttpProxy({ httpAddresses: () => gateways }, 'shop', limits)
  onTestFinished(() => proxy.close())
  const url = `http://${await proxy.listen(ANY_PORT)}`
  const statuses = Array.from({ length: crowd }, async () => (await fetch(url)).status)
  await expect.poll(() => proxy.waiting).toBe(crowd)

  await listenOn(host, ANY_PORT, 'a host')
  while (proxy.waiting === crowd) await new Promise(setImmediate)
  expect(proxy.waiting).toBeGreaterThan(0)
  expect(await Promise.all(statuses)).toEqual(Array(crowd).fill(200))
})
