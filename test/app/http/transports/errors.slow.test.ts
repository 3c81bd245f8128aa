// Each kind of error has the same fields on every transport.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import {
  entity,
  expose,
  fn,
  graph,
  NonRetryableError,
  RejectedError,
  type Run,
  type RunningApp,
  RunOutcomeError,
  SkipBranch,
  task,
  workflow,
} from '../../../../src/app/index.js'
import { type Client, type ClientError, connect, preloadView } from '../../../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp, post, STREAM } from '../fixtures.js'

const shards = 1
const authorize = 'everybody'
const SECRET = 'the card of ann'

function soldOut(): never {
  throw new RejectedError('SOLD_OUT', { left: 0 })
}

function decline(): never {
  throw new NonRetryableError(SECRET, { code: 'DECLINED' })
}

const Show = entity(
  'show',
  { shards, initialState: () => ({}), events: {} },
  { commands: { book: soldOut }, views: { seats: soldOut } },
)
const charge = task('charge', decline)
const skip = task('skip', () => Promise.reject(new SkipBranch()))
const failing = fn('failing', { shards }, decline)
const stalling = graph('stalling', { shards }, (w) => w.run(charge))
const skipping = graph('skipping', { shards }, (w) => w.run(skip))
const waiting = workflow('waiting', { shards }, (ctx) => ctx.waitForSignal('never'))
const supervising = workflow('supervising', { shards }, (ctx) =>
  ctx
    .step('await', { maxAttempts: 1 }, ({ app }) => app.invoke(failing))
    .catch((error) => [
      error instanceof RunOutcomeError,
      error instanceof RejectedError,
      error.code,
      error.details.code,
    ]),
)
const WORKFLOWS = [failing, stalling, skipping, waiting]

let cluster: LocalCluster
let app: RunningApp
let page: Client

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    modules: [Show, charge, skip, supervising, ...WORKFLOWS],
    http: '127.0.0.1:0',
    authenticate: () => 'ann',
    expose: [
      expose(Show, { commands: ['book'], views: ['seats'], authorize }),
      ...WORKFLOWS.map((each) => expose(each as typeof failing, { authorize })),
    ],
    async fetch({ url }, { app }) {
      const [, name, id] = new URL(url).pathname.split('/').slice(1)
      return Response.json(await (name === 'show' ? app.entity(Show, 'a').book() : app.getRun(name!, id!).result()))
    },
  })
  page = connect(app.url!, { WebSocket, timeout: '1m' })
})
afterAll(async () => {
  page.close()
  await app.close()
  await cluster.stop()
})

/** Returns the body of a 409. A flag that is not set is omitted there, and false in a `ClientError`. */
async function httpError(path: string, init?: RequestInit): Promise<object> {
  const response = await fetch(app.url + path, init)
  expect(response.status).toBe(409)
  return { isRejection: false, isRunOutcome: false, details: undefined, ...((await response.json()) as object) }
}

function clientError(request: Promise<unknown>): Promise<unknown> {
  return request.catch(({ name: _, message, ...fields }: ClientError) => ({ message, ...fields }))
}

it.each<[string, () => Promise<unknown>]>([
  ['a command over HTTP', () => httpError('/show/a/book', post())],
  ['a view over HTTP', () => httpError('/show/a/seats')],
  ['an event stream', () => httpError('/show/a/seats', { headers: STREAM })],
  ["the app's own route", () => httpError('/own/show')],
  ['a socket', () => clientError(page.entity('show', 'a').book!())],
  ['preloadView', () => clientError(preloadView(page.entity('show', 'a'), 'seats', { url: app.url! }))],
])('a rejection of %s has isRejection', async (_, request) => {
  expect(await request()).toEqual({
    code: 'SOLD_OUT',
    message: 'SOLD_OUT',
    details: { left: 0 },
    isRejection: true,
    isRunOutcome: false,
    mayHaveBeenApplied: false,
  })
})

describe.each<[string, string, ((run: Run) => Promise<void>)?]>([
  ['FAILED', 'failing'],
  ['STUCK', 'stalling'],
  ['SKIPPED', 'skipping'],
  ['CANCELLED', 'waiting', (run) => run.cancel()],
  ['TERMINATED', 'waiting', (run) => run.terminate()],
])('the outcome %s', (code, name, end) => {
  const id = code
  beforeAll(async () => {
    const run = await app.start(name, undefined, { id, owner: 'ann' })
    await end?.(run)
  })

  it('is a RunOutcomeError in the SDK, and no rejection', async () => {
    const error = await app
      .getRun(name, id)
      .result()
      .catch((thrown) => thrown)
    expect(error).toBeInstanceOf(RunOutcomeError)
    expect(error).not.toBeInstanceOf(RejectedError)
    expect(error).toMatchObject({ code })
  })

  it.each<[string, () => Promise<unknown>]>([
    ['HTTP', () => httpError(`/-/runs/${name}/${id}/result?wait=30s`)],
    ["the app's own route", () => httpError(`/own/${name}/${id}`)],
    ['a socket', () => clientError(page.getRun(name, id).result())],
  ])('has isRunOutcome and no private message through %s', async (_, request) => {
    expect(await request()).toEqual({
      code,
      message: code,
      details: code === 'FAILED' ? { step: 'failing', code: 'DECLINED' } : undefined,
      isRejection: false,
      isRunOutcome: true,
      mayHaveBeenApplied: false,
    })
  })
})

it("a route that throws a run's outcome after a POST may have been applied", async () => {
  const { id } = await app.start(failing)
  expect(await httpError(`/own/failing/${id}`, post())).toMatchObject({ code: 'FAILED', mayHaveBeenApplied: true })
})

it('a run that does not exist is a rejection', async () => {
  await expect(app.getRun(failing, 'missing').result({ timeout: '2s' })).rejects.toBeInstanceOf(RejectedError)
})

it("a step that awaits another run passes that run's outcome on to its function", async () => {
  expect(await app.invoke(supervising)).toEqual([true, false, 'FAILED', 'DECLINED'])
})
