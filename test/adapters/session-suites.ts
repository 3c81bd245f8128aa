import { EventEmitter, once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import fastify from 'fastify'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createServer } from '../../docs/snippets/adapters/express-session.js'
import { addSessions } from '../../docs/snippets/adapters/fastify-session.js'
import type { Holdfast } from '../../src/client/index.js'
import { spyOnRewrites } from './fixtures.js'

const SECRET = 'a secret of at least 32 characters'

interface Query {
  /** Stores this name in the session. */
  readonly user?: string
  readonly action?: 'destroy' | 'regenerate'
  /** Stops the request after it has loaded its session. */
  readonly pause?: 'yes'
}

type Session = { user?: string } & Record<'destroy' | 'regenerate', (done: (error: unknown) => void) => void>
type Handler = (request: { readonly query: unknown; readonly session: unknown }) => Promise<string>
type Start = (db: Holdfast, handle: Handler) => Promise<{ port: number; close(): unknown }>

export const startExpress: Start = async (db, handle) => {
  const app = createServer(db, SECRET).get('/', async (request, response) => void response.send(await handle(request)))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => server.close() }
}

export const startFastify: Start = async (db, handle) => {
  const app = fastify()
  await addSessions(app, db, SECRET)
  await app.get('/', handle).listen({ host: '127.0.0.1', port: 0 })
  return { port: (app.server.address() as AddressInfo).port, close: () => app.close() }
}

/** Tests an example of a session store over HTTP. */
export function sessionSuite(getDb: () => Holdfast, start: Start): void {
  const pauses = new EventEmitter()
  let server: Awaited<ReturnType<Start>>

  const handle: Handler = async (request) => {
    const { user, action, pause } = request.query as Query
    const session = () => request.session as Session | null | undefined
    if (pause) await new Promise((resume) => pauses.emit('paused', resume))
    if (action) await promisify(session()![action].bind(session()))()
    if (user) session()!.user = user
    return session()?.user ?? 'nobody'
  }

  async function send(query: Query, cookie = '') {
    const response = await fetch(`http://127.0.0.1:${server.port}/?${new URLSearchParams({ ...query })}`, {
      headers: { cookie },
    })
    expect(response.status).toBe(200)
    return { user: await response.text(), cookie: response.headers.get('set-cookie')?.split(';')[0] }
  }

  /** Runs `action` while another request has loaded the session, but not yet saved it. */
  async function during<T>(query: Query, cookie: string | undefined, action: () => Promise<T>): Promise<T> {
    const paused = once(pauses, 'paused')
    const slow = send({ ...query, pause: 'yes' }, cookie)
    const [resume] = await paused
    const result = await action()
    resume()
    await slow
    return result
  }

  beforeAll(async () => {
    server = await start(getDb(), handle)
  })
  afterAll(async () => {
    await server.close()
  })

  it('knows a user from login to logout', async () => {
    const { cookie } = await send({ user: 'ann' })
    expect((await send({}, cookie)).user).toBe('ann')
    await send({ action: 'destroy' }, cookie)
    expect((await send({}, cookie)).user).toBe('nobody')
  })

  it('renews a session without rewriting it', async () => {
    const db = getDb()
    await db.deleteRange({ prefix: ['sessions'] })
    // express-session shortens a cookie's lifetime by a millisecond whenever the clock ticks inside its setter.
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now())
    const stored = async () => (await db.scanPage({ prefix: ['sessions'] })).entries[0]!
    try {
      const { cookie } = await send({ user: 'ann' })
      await db.expire((await stored()).key, '1m')
      const before = (await stored()).expiresAt!
      const rewrites = spyOnRewrites(db)
      for (const _ of [1, 2]) await send({}, cookie)
      expect(rewrites()).toBe(0)
      expect((await stored()).expiresAt).toBeGreaterThan(before + 28 * 60_000)
    } finally {
      now.mockRestore()
    }
  })

  const slowRequests: [string, Query][] = [
    ['reads', {}],
    ['changes', { user: 'mallory' }],
  ]

  it.each(slowRequests)('a slow request that %s a session does not undo its logout', async (_, query) => {
    const { cookie } = await send({ user: 'ann' })
    await during(query, cookie, () => send({ action: 'destroy' }, cookie))
    expect((await send({}, cookie)).user).toBe('nobody')
  })

  it.each(slowRequests)('a slow request that %s a session does not undo its regeneration', async (_, query) => {
    const { cookie } = await send({ user: 'guest' })
    const renewed = await during(query, cookie, () => send({ action: 'regenerate', user: 'ann' }, cookie))
    expect([(await send({}, cookie)).user, (await send({}, renewed.cookie)).user]).toEqual(['nobody', 'ann'])
  })

  it('a slow request that reads a session does not undo a change', async () => {
    const { cookie } = await send({ user: 'ann' })
    await during({}, cookie, () => send({ user: 'anna' }, cookie))
    expect((await send({}, cookie)).user).toBe('anna')
  })

  it('serves many requests of one session at once', async () => {
    const { cookie } = await send({ user: 'ann' })
    const queries = Array.from({ length: 20 }, (_, index): Query => (index % 2 === 0 ? { user: `ann ${index}` } : {}))
    await Promise.all(queries.map((query) => send(query, cookie)))
    expect((await send({}, cookie)).user).toMatch(/^ann \d+$/)
  })
}
