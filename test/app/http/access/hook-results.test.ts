// Synchronous hooks take a shorter way than asynchronous ones, and must be held to the same rules.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { entity, expose, type HttpAccess, RejectedError, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp, post } from '../fixtures.js'

const Note = entity(
  'note',
  { shards: 1, initialState: () => ({}), events: {} },
  { schemas: { echo: [z.string()] }, commands: { echo: (_, text: string) => text } },
)

let cluster: LocalCluster
let app: RunningApp
let rule: (access: HttpAccess) => boolean | Promise<boolean>
let lastRequest: Request

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    modules: [Note],
    http: '127.0.0.1:0',
    authenticate(request) {
      lastRequest = request
      return 'ann'
    },
    expose: [expose(Note, { commands: ['echo'], authorize: (access) => rule(access) })],
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const echo = () => fetch(`${app.url}/note/a/echo`, post(['hello'], { cookie: 'session=1' }))

function reject(): never {
  throw new RejectedError('UNAUTHENTICATED')
}

/** Like a query builder, it starts its work only when it is awaited. */
function lazily(decide: () => boolean): Promise<boolean> {
  const then: Promise<boolean>['then'] = (...callbacks) =>
    Promise.resolve()
      .then(decide)
      .then(...callbacks)
  return { then } as Promise<boolean>
}

describe.each([
  ['at once', (decide: () => boolean) => decide()],
  ['with a promise', (decide: () => boolean) => Promise.resolve().then(decide)],
  ['with a thenable', lazily],
])('a rule that answers %s', (_, answer) => {
  it.each([
    ['accepts', 200, () => true],
    ['refuses', 403, () => false],
    ['throws a RejectedError', 401, reject],
    ['changes its input', 503, ({ input }: HttpAccess) => (input as string[]).push('more') > 0],
  ])('and %s gives %i', async (_, status, decide) => {
    rule = (access) => answer(() => decide(access))
    expect((await echo()).status).toBe(status)
  })
})

it('authenticate gets a real Request, which it can pass on with its headers', async () => {
  rule = () => true
  await echo()
  expect(Object.getPrototypeOf(lastRequest)).toBe(Request.prototype)
  expect(new Request(lastRequest).headers.get('cookie')).toBe('session=1')
})

it("a body that could overflow the stack of a schema is the client's mistake", async () => {
  const body = '['.repeat(600) + ']'.repeat(600)
  const response = await fetch(`${app.url}/note/a/echo`, { ...post(), body })
  expect(await response.json()).toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('nested over 500'),
  })
})
