import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { createApp, expose, type RunningApp } from '../../../../src/app/index.js'
import { PROTOCOL } from '../../../../src/browser/protocol.js'
import { connect } from '../../../../src/client/index.js'
import { startConsole } from '../../../../src/platform/console/console.js'
import { startLocalCluster } from '../../../../src/testing/index.js'
import { List } from '../../../app/runtime/entities/fixtures.js'
import { CliHarness } from '../../../cli/harness.js'

const ROUTES = ['/list/a/items', '/own']
const ANY_PORT = '127.0.0.1:0'
const logger = { debug() {}, info() {}, warn() {}, error() {} }
let cluster: Awaited<ReturnType<typeof startLocalCluster>>
let host: RunningApp
/** It hosts nothing, and so has to notice the pause by itself. */
let server: RunningApp
let socket: WebSocket

const cli = (line: string) => new CliHarness(connect).run([...line.split(' '), '-e', cluster.endpoints.join()])
const statusOf = async (path: string) => (await fetch(server.url + path)).status
const textOf = async (url: string) => (await fetch(url)).text()
const openSocket = () => new WebSocket(`${server.url}/-/socket`, PROTOCOL)

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  host = await createApp(cluster.db, { name: 'shop', logger, entities: [List], metrics: ANY_PORT })
  const routes = { expose: [expose(List, { views: ['items'], authorize: 'everybody' })], fetch: () => new Response() }
  server = await createApp(cluster.db, { name: 'shop', logger, http: ANY_PORT, ...routes })
  await host.entity(List, 'a').add(1)
  socket = openSocket()
  await once(socket, 'open')
  await cli('app pause shop')
})

afterAll(async () => {
  await server?.close()
  await host?.close()
  await cluster?.stop()
})

describe('a paused app', () => {
  it.each(ROUTES)('answers %s with 503', (path) => expect.poll(() => statusOf(path)).toBe(503))

  it('closes its sockets', () => expect.poll(() => socket.readyState, { timeout: 3_000 }).toBe(WebSocket.CLOSED))

  it('says so in the CLI', async () => {
    expect((await cli('app list')).out).toMatch(/^shop +paused.*holdfast app resume shop/ms)
  })

  it('says so in the metrics', async () => {
    expect(await textOf(host.metricsUrl!)).toContain('holdfast_host_paused{app="shop"} 1')
  })

  it('says so in the console', async () => {
    const running = await startConsole({ db: cluster.db, open: (name, db) => createApp(db, { name }) }, ANY_PORT)
    const page = await textOf(new URL('/apps', running.url).href).finally(() => running.close())
    expect(page).toContain('an operator has paused it')
  })

  it('stays paused after a resume without --yes', async () => {
    expect(await cli('app resume shop')).toMatchObject({ exit: 5, out: expect.stringContaining('no pending work') })
    expect((await cli('app list')).out).toMatch(/^shop +paused/m)
  })
})

describe('a resumed app', () => {
  beforeAll(async () => void (await cli('app resume shop --yes')))

  it.each(ROUTES)('serves %s', (path) => expect.poll(() => statusOf(path)).toBe(200))
})
