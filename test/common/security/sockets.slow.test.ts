import { once } from 'node:events'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { entity, expose, type RunningApp } from '../../../src/app/index.js'
import { Cart } from '../../app/http/fixtures.js'
import { connectPage, FRIEND, postWithH2c } from '../../app/http/socket-suite.js'
import { TlsFixture } from './fixture.js'

const OPTIONS = {
  expose: [expose(Cart, { commands: ['add', 'whoAmI'], authorize: 'everybody' })],
  cors: { origins: [FRIEND], sockets: true },
}
const Room = entity(
  'room',
  { initialState: () => ({ visits: 0 }), events: { visited: (state) => void state.visits++ } },
  {
    createdBy: 'any',
    commands: { visit: (ctx) => ctx.emit('visited') },
    views: { visits: (state) => state.visits },
    presence: { onConnect: (ctx) => ctx.emit('visited') },
  },
)
const fixture = new TlsFixture()
let app: RunningApp

beforeAll(async () => {
  await fixture.start(1, { ann: ['call:app/*', 'view:app/room'], viewer: ['view:app/*'] })
  app = await fixture.open(await fixture.as('host-app'), {
    ...OPTIONS,
    expose: [...OPTIONS.expose, expose(Room, { views: ['visits'], authorize: 'everybody' })],
    entities: [Cart, Room],
    http: '127.0.0.1:0',
    fetch: async (_, { authenticate }) => Response.json(await authenticate()),
  })
})
afterAll(() => fixture.clear())

describe('a gateway with TLS', () => {
  it("identifies a socket's caller by its certificate", async () => {
    expect(await connectPage(app.url!, { ...fixture.files('user-ann'), origin: app.url! }).whoAmI()).toBe('ann')
  })

  it.each([
    ['without credentials', 'client', undefined, 'UNAUTHENTICATED'],
    ['without the permission', 'user-viewer', undefined, 'PERMISSION_DENIED'],
    ["of another site that uses its visitor's certificate", 'user-ann', FRIEND, 'UNAUTHENTICATED'],
  ])('refuses a page %s', async (_, certName, origin, code) => {
    await expect(connectPage(app.url!, { ...fixture.files(certName), origin }).whoAmI()).rejects.toMatchObject({ code })
  })

  it('audits who becomes present, and not who only views', async () => {
    await app.entity(Room, 'lobby').visit()
    for (const user of ['viewer', 'ann']) {
      const { client } = connectPage(app.url!, fixture.files(`user-${user}`))
      await new Promise((resolve) => client.entity('room', 'lobby').watch('visits', resolve))
    }
    const lines = fixture.logged('audit').filter(({ type }) => type === 'room')
    expect(lines).toMatchObject([{ user: 'ann', action: 'leases' }])
  })

  it('serves an upgrade to another protocol as an ordinary request', async () => {
    expect(await postWithH2c(`${app.url}/cart/a/add`, fixture.files('user-ann'), request)).toBe('3\n')
  })

  it("tells the app's own routes which user of the cluster is calling", async () => {
    expect(await fixture.https('user-ann', `${app.url}/me`)).toMatchObject({ body: '"ann"' })
    expect(await fixture.https('client', `${app.url}/me`)).toMatchObject({ status: 401 })
  })
})

it("a handler in the user's HTTPS server serves sockets and other upgrades", async () => {
  const api = app.httpHandler(OPTIONS)
  const server = createServer(fixture.files('host-app'), api.node)
  fixture.onCleanup(async () => server.close().closeAllConnections())
  api.attach(server, { bypassRouteMiddleware: [Cart] })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  expect(await connectPage(url, fixture.files('client')).whoAmI()).toBeNull()
  expect(await postWithH2c(`${url}/cart/b/add`, fixture.files('client'), request)).toBe('3\n')
})
