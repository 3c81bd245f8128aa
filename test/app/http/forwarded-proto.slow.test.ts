import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { expose, type HttpHandlerOptions, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { Cart, openApp } from './fixtures.js'
import { connectPage } from './socket-suite.js'

type Headers = Record<string, string>

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { entities: [Cart] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const schemeOf = (request: Request) => new URL(request.url).protocol
const post = (headers: Headers) => ({ method: 'POST', headers, body: '[]' })

async function listen(options: HttpHandlerOptions): Promise<string> {
  const api = app.httpHandler(options)
  const server = createServer(api.node).listen(0, '127.0.0.1')
  api.attach(server, { bypassRouteMiddleware: [Cart] })
  onTestFinished(() => api.close().finally(() => server.close().closeAllConnections()))
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Each returns the scheme that the app's code has seen. */
const PATHS: Record<string, (options: HttpHandlerOptions, headers: Headers) => Promise<unknown>> = {
  async 'a Node handler'(options, headers) {
    return (await fetch(`${await listen(options)}/cart/a/whoAmI`, post(headers))).json()
  },
  async 'a socket'(options, headers) {
    return connectPage(await listen(options), { headers }).whoAmI()
  },
  async 'a fetch handler'(options, headers) {
    const request = new Request('http://shop.test/cart/a/whoAmI', post(headers))
    return (await app.httpHandler(options).fetch(request, { remoteAddr: { hostname: '127.0.0.1' } })).json()
  },
  async "a gateway's own route"(options, headers) {
    const route = (request: Request) => Response.json(schemeOf(request))
    const gateway = await openApp(cluster, { ...options, http: '127.0.0.1:0', fetch: route })
    onTestFinished(() => gateway.close())
    return (await fetch(`${gateway.url}/own`, { headers })).json()
  },
}

describe.each(Object.keys(PATHS))('X-Forwarded-Proto in %s', (path) => {
  it.each([
    ['https', ['127.0.0.1'], 'https:'],
    ['HTTPS, http', ['127.0.0.1'], 'https:'],
    ['javascript', ['127.0.0.1'], 'http:'],
    ['https', ['10.0.0.1'], 'http:'],
    ['https', [], 'http:'],
  ])('%s with the trusted proxies %j gives %s', async (header, trustedProxies, scheme) => {
    const exposed = expose(Cart, { commands: ['whoAmI'], authorize: 'everybody' })
    const options = { expose: [exposed], authenticate: schemeOf, trustedProxies }
    expect(await PATHS[path]!(options, { 'x-forwarded-proto': header })).toBe(scheme)
  })
})
