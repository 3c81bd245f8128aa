/** A stranger must not be able to make a healthy app look as if it were failing. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type CreateAppOptions, fromNodeHandler } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { WAIT } from '../../support/wait.js'
import { openApp } from '../http/fixtures.js'
import { authenticate, exposures, modules } from './shop.js'

let cluster: LocalCluster
let apps = 0

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

const head = (line: string, ...headers: string[]) =>
  [`${line} HTTP/1.1`, 'Host: localhost', 'Content-Type: application/json', ...headers, '', ''].join('\r\n')
const post = (path: string, body: string, ...headers: string[]) =>
  head(`POST ${path}`, `Content-Length: ${body.length}`, ...headers) + body
const halfUpload = (path: string) => `${head(`POST ${path}`, 'Content-Length: 100')}["`
const badChunk = (path: string) => `${head(`POST ${path}`, 'Transfer-Encoding: chunked')}2\r\n["\r\nzz\r\n`

type Options = Partial<CreateAppOptions>

const echo: Options = { fetch: async (request) => new Response(await request.text()) }
const nodeEcho: Options = {
  fetch: fromNodeHandler(async (request, response) => void response.end(await text(request))),
}

async function untilAborted({ signal }: Request): Promise<never> {
  if (!signal.aborted) await once(signal, 'abort')
  throw signal.reason
}

/** Returns a connection to a new app, and a function that lists the outcomes of its requests. */
async function connectToShop(options: Options = {}) {
  apps++
  const listeners = { http: '127.0.0.1:0', metrics: '127.0.0.1:0' }
  const shop = { name: `shop${apps}`, modules, authenticate, expose: exposures, ...listeners }
  const app = await openApp(cluster, { ...shop, ...options })
  const socket = connect(Number(new URL(app.url!).port), '127.0.0.1').on('error', () => {})
  onTestFinished(() => {
    socket.destroy()
    return app.close()
  })
  const outcomes = async () => {
    const page = await (await fetch(app.metricsUrl!)).text()
    return [...page.matchAll(/calls_total.*kind="http".*outcome="(\w+)"} [1-9]/g)].map(([, outcome]) => outcome)
  }
  return { socket, outcomes }
}

it.each<[string, string, Options?]>([
  ['half an upload to a command', halfUpload('/till/a/order')],
  ['half an upload to fetch', halfUpload('/page'), echo],
  ['half an upload to a node:http handler', halfUpload('/page'), nodeEcho],
  ['a malformed chunk to a command', badChunk('/till/a/order')],
  ['a malformed chunk to a node:http handler', badChunk('/page'), nodeEcho],
  ['a request to a fetch that throws the reason of its signal', head('GET /page'), { fetch: untilAborted }],
])('a client that leaves after %s has cancelled', async (_, bytes, options) => {
  const { socket, outcomes } = await connectToShop(options)
  socket.end(bytes)
  await expect.poll(outcomes, WAIT).toEqual(['cancelled'])
})

it.each<[string, string, Options?]>([
  ['deeply nested JSON', post('/till/a/order', '['.repeat(20_000) + ']'.repeat(20_000))],
  ['half a surrogate pair', post('/till/a/order', '["\\ud800"]')],
  ['a malformed escape in an id', post('/till/%E0%A4%A/order', '[""]')],
  ['a long id', post(`/till/${'a'.repeat(5_000)}/order`, '[""]')],
  ['a forged cursor', head('GET /-/lists/till/byShop?cursor=AAAA.BBBB')],
  ['a method that a Request cannot have', head('TRACE /page'), echo],
  ['a URL with credentials', head('GET http://a:b@localhost/page'), echo],
])('%s is rejected, and no failure', async (_, bytes, options) => {
  const { socket, outcomes } = await connectToShop(options)
  socket.write(bytes)
  await expect.poll(outcomes, WAIT).toEqual(['rejected'])
})
