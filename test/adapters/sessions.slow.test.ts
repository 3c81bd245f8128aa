// Tests the stores on virtual time. session-suites.ts tests them inside their frameworks.
import { promisify } from 'node:util'
import type { SessionData } from 'express-session'
import { describe, expect, it } from 'vitest'
import { HoldfastStore as ExpressStore, type HoldfastStoreOptions } from '../../src/adapters/sessions/express.js'
import { HoldfastStore as FastifyStore } from '../../src/adapters/sessions/fastify.js'
import type { Holdfast } from '../../src/client/index.js'
import { ODD_NAMES, simulated, whileLeadersCrash } from './fixtures.js'

function sessionFor(maxAge: number | null, data: object = { user: 'ann' }): SessionData {
  const expires = maxAge === null ? null : new Date(Date.now() + maxAge)
  return { ...data, cookie: { originalMaxAge: maxAge, expires } } as SessionData
}

function openExpress(db: Holdfast, options?: HoldfastStoreOptions) {
  const store = new ExpressStore(db, options)
  return {
    get: promisify(store.get.bind(store)),
    set: promisify(store.set.bind(store)),
    renew: promisify(store.touch.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
    all: promisify(store.all.bind(store)),
    length: promisify(store.length.bind(store)),
    clear: promisify(store.clear.bind(store)),
  }
}

type Store = Pick<ReturnType<typeof openExpress>, 'get' | 'set' | 'renew' | 'destroy'>

function openFastify(db: Holdfast, options?: HoldfastStoreOptions): Store {
  const store = new FastifyStore(db, options)
  const compareAndSet = promisify(store.compareAndSet.bind(store))
  return {
    get: promisify(store.get.bind(store)) as Store['get'],
    set: promisify(store.set.bind(store)) as Store['set'],
    renew: (id, session) => compareAndSet(id, id, { ...session, isModified: () => false } as never),
    destroy: promisify(store.destroy.bind(store)),
  }
}

describe.each<[string, typeof openFastify]>([
  ['express-session', openExpress],
  ['@fastify/session', openFastify],
])('the store for %s', (_, open) => {
  it.each([
    ['with its cookie', 5_000, undefined],
    ['after `ttl` if its cookie has no expiry', null, '5s' as const],
  ])(
    'deletes a session %s',
    simulated(async ({ db, clock }, _: string, maxAge: number | null, ttl: '5s' | undefined) => {
      const store = open(db, { ttl })
      await store.set('id', sessionFor(maxAge))
      await clock.sleep('4s')
      expect(await store.get('id')).toMatchObject({ user: 'ann' })
      await clock.sleep('2s')
      expect(await db.count({ prefix: ['sessions'] })).toBe(0)
    }),
  )

  it(
    'refuses a ttl without a unit, which other stores take for seconds',
    simulated(async ({ db }) => {
      expect(() => open(db, { ttl: 86_400 as never })).toThrow("a duration with a unit, such as '1d'")
    }),
  )

  it(
    'keeps a renewed session beyond its first expiry',
    simulated(async ({ db, clock }) => {
      const store = open(db)
      await store.set('id', sessionFor(5_000))
      await clock.sleep('4s')
      await store.renew('id', sessionFor(5_000))
      await clock.sleep('3s')
      expect(await store.get('id')).toMatchObject({ user: 'ann' })
    }),
  )

  it(
    'stores a changed lifetime with a renewal, but not stale data',
    simulated(async ({ db }) => {
      const store = open(db)
      await store.set('id', sessionFor(5_000))
      await store.renew('id', sessionFor(90_000, { user: 'stale' }))
      expect(await store.get('id')).toMatchObject({ user: 'ann', cookie: { originalMaxAge: 90_000 } })
    }),
  )

  it(
    'ends a session whose cookie has already expired',
    simulated(async ({ db, clock }) => {
      const store = open(db)
      await store.set('id', sessionFor(5_000))
      await store.set('id', sessionFor(-1))
      await clock.sleep(2)
      expect(await store.get('id')).toBeNull()
    }),
  )

  it.each(ODD_NAMES)(
    'accepts an id with %s',
    simulated(async ({ db }, _: string, id: string) => {
      const store = open(db)
      await store.set(id, sessionFor(5_000))
      expect([await store.get(id), await store.get(`${id}!`)]).toMatchObject([{ user: 'ann' }, null])
    }),
  )

  it(
    'keeps logins, renewals and logouts while leaders crash',
    simulated(async (cluster) => {
      await cluster.db.cluster.split(['sessions', '5'])
      const store = open(cluster.db)
      const ids = Array.from({ length: 80 }, (_, index) => `${index}`)
      const isLoggedOut = (id: string) => Number(id) % 3 === 0
      const { crashes } = await whileLeadersCrash(cluster, async () => {
        for (const id of ids) {
          await store.set(id, sessionFor(600_000, { id }))
          await store.renew(id, sessionFor(600_000))
          if (isLoggedOut(id)) await store.destroy(id)
        }
      })
      const other = open(cluster.client())
      expect(crashes).toBeGreaterThan(0)
      expect(await Promise.all(ids.map((id) => other.get(id)))).toMatchObject(
        ids.map((id) => (isLoggedOut(id) ? null : { id })),
      )
    }),
  )
})

it(
  'the store for express-session lists, counts and clears only its own sessions',
  simulated(async ({ db }) => {
    const [store, other] = [openExpress(db, { prefix: ['app'] }), openExpress(db, { prefix: ['apple'] })]
    for (const id of ['a', '__proto__']) await store.set(id, sessionFor(5_000))
    await other.set('b', sessionFor(5_000))
    expect([Object.keys((await store.all())!), await store.length()]).toEqual([['__proto__', 'a'], 2])
    await store.clear()
    expect([await store.length(), await other.length()]).toEqual([0, 1])
  }),
)

it(
  'the store for express-session reports the expiry of the last renewal',
  simulated(async ({ db, clock }) => {
    const store = openExpress(db)
    await store.set('id', sessionFor(5_000))
    await clock.sleep('4s')
    await store.renew('id', sessionFor(5_000))
    const { cookie } = (await store.get('id'))!
    expect((new Date(cookie.expires!).getTime() - Date.now()) / 1_000).toBeCloseTo(5, 0)
  }),
)
