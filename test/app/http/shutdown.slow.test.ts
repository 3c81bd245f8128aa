// What becomes of a request that is being authenticated when its host begins to stop.
import { connect } from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { entity, expose, exposeList, workflow } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { WAIT } from '../../support/wait.js'
import { openApp, post, STREAM } from './fixtures.js'

const Box = entity(
  'box',
  {
    shards: 1,
    initialState: () => ({ n: 0 }),
    indexes: { all: { on: ['n'] } },
    events: { added: (state) => void state.n++ },
  },
  {
    createdBy: 'any',
    schemas: { add: [] },
    commands: { add: (ctx) => ctx.emit('added') },
    views: { n: (state) => state.n },
  },
)
const ticket = workflow('ticket', { shards: 1, input: z.null(), signals: { go: z.null() } }, async (ctx) => {
  ctx.publish('stage', 'open')
  await ctx.waitForSignal('go')
})
const EXPOSED = [
  expose(Box, { commands: ['add'], views: ['n'], authorize: 'everybody' }),
  exposeList(Box, 'all', { prefix: [], authorize: 'everybody' }),
  expose(ticket, {
    operations: ['start', 'result', 'output'],
    published: ['stage'],
    sharedWith: 'everybody',
    authorize: 'everybody',
  }),
]

let cluster: LocalCluster
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const host = await openApp(cluster, { modules: [Box, ticket] })
  await host.entity(Box, 'a').add()
  const run = await host.start(ticket, null, { id: 'a' })
  await vi.waitUntil(() => run.query('stage'), WAIT)
  return () => host.close()
})
afterAll(() => cluster.stop())

function refusesConnections({ hostname, port }: URL): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(Number(port), hostname)
    socket.on('error', () => resolve(true))
    socket.on('connect', () => {
      socket.destroy()
      resolve(false)
    })
  })
}

/** Returns the status, once the response has ended. The grace period is so long that it never ends a request. */
async function statusDuringShutdown(path: string, options: RequestInit): Promise<number> {
  const logins: ((caller: string) => void)[] = []
  let isStopping = false
  const authenticate = () => (isStopping ? 'ann' : new Promise<string>((resolve) => logins.push(resolve)))
  const app = await openApp(cluster, { http: '127.0.0.1:0', expose: EXPOSED, authenticate, shutdownGracePeriod: '1h' })
  const url = new URL(path, app.url!)
  const answer = fetch(url, options)
  await vi.waitUntil(() => logins.length === 1, WAIT)

  const closed = app.close()
  onTestFinished(() => closed)
  await vi.waitUntil(() => refusesConnections(url), WAIT)
  isStopping = true
  logins[0]!('ann')

  const response = await answer
  await response.text()
  return response.status
}

it.each([
  ['a command', '/box/a/add', post([])],
  ['a view', '/box/a/n', {}],
  ['a list', '/-/lists/box/all', {}],
  ['a published value', '/-/runs/ticket/a/published/stage', {}],
])('%s is served', async (_, path, options) => {
  expect(await statusDuringShutdown(path, options)).toBe(200)
})

it.each([
  ['a start', '/-/runs/ticket?wait=1m', post(null)],
  ['a request for a result', '/-/runs/ticket/a/result?wait=1m', {}],
])('%s does not wait for the run', async (_, path, options) => {
  expect(await statusDuringShutdown(path, options)).toBe(202)
})

it.each([
  ['a view', '/box/a/n', { headers: STREAM }],
  ['a list', '/-/lists/box/all', { headers: STREAM }],
  ['a published value', '/-/runs/ticket/a/published/stage', { headers: STREAM }],
  ["a run's output", '/-/runs/ticket/a/output', { headers: STREAM }],
  ["a run's output, without an Accept header", '/-/runs/ticket/a/output', {}],
])('the stream of %s ends, so that its client resumes elsewhere', async (_, path, options) => {
  expect(await statusDuringShutdown(path, options)).toBeOneOf([200, 503])
})
