// The HTTP guide's recipe for the tokens of an OpenID Connect provider, whose keys are served on loopback.
import { generateKeyPairSync, type KeyObject } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type JWTPayload, SignJWT, UnsecuredJWT } from 'jose'
import { afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { Cart } from '../../docs/snippets/http/cart.js'
import { verifyTokensOf } from '../../docs/snippets/http/oidc.js'
import type { RunningApp } from '../../src/app/index.js'
import { type ClientError, connect } from '../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { eventsOf, openApp, STREAM } from '../app/http/fixtures.js'

const ISSUER = 'https://login.example.com/'
const AUDIENCE = 'https://api.example.com'
const PEN = { sku: 'pen', quantity: 1 }

interface SigningKey {
  readonly kid: string
  readonly alg: string
  readonly privateKey: KeyObject | Uint8Array
}

const rsaKey = (kid: string) => ({ kid, alg: 'RS256', ...generateKeyPairSync('rsa', { modulusLength: 2_048 }) })
const ecKey = (kid: string) => ({ kid, alg: 'ES256', ...generateKeyPairSync('ec', { namedCurve: 'P-256' }) })
const current = rsaKey('current')
const nowSeconds = () => Math.floor(Date.now() / 1_000)

/** A claim that is set to undefined is left out. */
function claimsWith(changes: Record<string, unknown> = {}): JWTPayload {
  return { iss: ISSUER, aud: AUDIENCE, sub: 'ann', exp: nowSeconds() + 3_600, ...changes }
}

function sign(changes: Record<string, unknown> = {}, { kid, alg, privateKey }: SigningKey = current): Promise<string> {
  return new SignJWT(claimsWith(changes)).setProtectedHeader({ kid, alg }).sign(privateKey)
}

async function withOtherClaims(token: string, changes: Record<string, unknown>): Promise<string> {
  const [header, , signature] = token.split('.')
  return [header, Buffer.from(JSON.stringify(claimsWith(changes))).toString('base64url'), signature].join('.')
}

const publicKeyAsSecret = Buffer.from(current.publicKey.export({ type: 'spki', format: 'pem' }))

const BAD_TOKENS: [string, () => string | Promise<string>][] = [
  ['no token', () => ''],
  ['text that is no token', () => 'ann'],
  ['another issuer', () => sign({ iss: 'https://evil.example.com/' })],
  ['no issuer', () => sign({ iss: undefined })],
  ['another audience', () => sign({ aud: 'https://other.example.com' })],
  ['no audience', () => sign({ aud: undefined })],
  ['an expired token', () => sign({ exp: nowSeconds() - 1 })],
  ['a token that never expires', () => sign({ exp: undefined })],
  ['a token that is not valid yet', () => sign({ nbf: nowSeconds() + 600 })],
  ['no subject', () => sign({ sub: undefined })],
  ['changed claims', async () => withOtherClaims(await sign({ sub: 'eve' }), { sub: 'ann' })],
  ['the algorithm none', () => new UnsecuredJWT(claimsWith()).encode()],
  [
    'HS256 with the public key as its secret',
    () => sign({}, { ...current, alg: 'HS256', privateKey: publicKeyAsSecret }),
  ],
  ["another algorithm with the provider's key", () => sign({}, { ...current, alg: 'PS256' })],
  ["a stranger's key under the id of the provider's", () => sign({}, rsaKey('current'))],
  ['an unknown key', () => sign({}, ecKey('unknown'))],
]

/** What the provider publishes. Null means that it is down. */
let published: { kid: string; publicKey: KeyObject }[] | null = [current]
let fetches = 0
let jwksUrl: string
let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  const provider = createServer((_, response) => {
    fetches++
    const keys = published?.map(({ kid, publicKey }) => ({ kid, ...publicKey.export({ format: 'jwk' }) }))
    response.writeHead(keys === undefined ? 502 : 200, { connection: 'close' }).end(JSON.stringify({ keys }))
  })
  await once(provider.listen(0, '127.0.0.1'), 'listening')
  jwksUrl = `http://127.0.0.1:${(provider.address() as AddressInfo).port}/jwks.json`
  vi.stubEnv('OIDC_ISSUER', ISSUER).stubEnv('OIDC_JWKS_URL', jwksUrl).stubEnv('OIDC_AUDIENCE', AUDIENCE)
  const { default: config } = await import('../../docs/snippets/http/oidc-app.js')
  cluster = await startLocalCluster({ nodes: 1 })
  const { authenticate, expose } = config
  app = await openApp(cluster, { authenticate, expose, entities: [Cart], http: '127.0.0.1:0' })
  return async () => {
    await app.close()
    await cluster.stop()
    provider.close()
  }
})
afterEach(() => {
  published = [current]
  vi.useRealTimers()
})

const bearer = (token: string) => ({ authorization: `Bearer ${token}` })

function openSocket(token: () => string | Promise<string>) {
  const client = connect(app.url!, { WebSocket, token, timeout: '1m' })
  onTestFinished(() => client.close())
  return client
}

/** Each returns the items of a cart, or the code of its error. */
const TRANSPORTS = {
  async HTTP(token: string, id: string): Promise<unknown> {
    const response = await fetch(`${app.url}/cart/${encodeURIComponent(id)}/items`, { headers: bearer(token) })
    const body = await response.json()
    return response.ok ? body : (body as { code: string }).code
  },
  'a socket': (token: string, id: string): Promise<unknown> =>
    openSocket(() => token)
      .entity('cart', id)
      .query('items')
      .catch(({ code }: ClientError) => code),
}

describe.each(Object.entries(TRANSPORTS))('over %s', (_, readCart) => {
  it("a valid token reads its subject's cart", async () => {
    expect(await readCart(await sign(), 'ann')).toEqual([])
  })

  it("a valid token does not read another's cart", async () => {
    expect(await readCart(await sign({ sub: 'eve' }), 'ann')).toBe('PERMISSION_DENIED')
  })

  it('a subject may contain a slash', async () => {
    expect(await readCart(await sign({ sub: 'corp/ann' }), 'corp%2Fann')).toEqual([])
  })

  it.each(BAD_TOKENS)('refuses %s', async (_name, token) => {
    expect(await readCart(await token(), 'ann')).toBe('UNAUTHENTICATED')
  })
})

describe.concurrent('when a token expires', () => {
  const LIFETIME_SECONDS = 4
  const shortToken = (sub: string) => sign({ sub, exp: nowSeconds() + LIFETIME_SECONDS })

  /** Watches a cart, and returns the number of items and the errors that the page has seen. */
  function watchCart(id: string, token: () => string | Promise<string>) {
    const client = connect(app.url!, { WebSocket, token, timeout: '1m' })
    const seen: (number | string)[] = []
    const onItems = (items: unknown) => seen.push((items as unknown[]).length)
    client.entity('cart', id).watch('items', onItems, { onError: ({ code }) => seen.push(code) })
    return { client, seen }
  }

  it('an event stream ends', async ({ expect }) => {
    const response = await fetch(`${app.url}/cart/bob/items`, {
      headers: { ...STREAM, ...bearer(await shortToken('bob')) },
    })
    const events: unknown[] = []
    for await (const event of eventsOf(response)) events.push(event)
    expect(events).toEqual([[], expect.objectContaining({ code: 'UNAUTHENTICATED' })])
  })

  it('an open socket loses its watch, and can send no command', async ({ expect, onTestFinished }) => {
    const token = await shortToken('cy')
    const { client, seen } = watchCart('cy', () => token)
    onTestFinished(() => client.close())
    await expect.poll(() => seen).toEqual([0, 'UNAUTHENTICATED'])
    await app.entity(Cart, 'cy').add(PEN)
    await expect(client.entity('cart', 'cy').add!(PEN)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    expect(seen).toEqual([0, 'UNAUTHENTICATED'])
  })

  it('an open socket goes on with a fresh token', async ({ expect, onTestFinished }) => {
    const expiredAtSeconds = nowSeconds() + LIFETIME_SECONDS + 1
    const tokens = [await shortToken('di')]
    const { client, seen } = watchCart('di', () => tokens.pop() ?? sign({ sub: 'di' }))
    onTestFinished(() => client.close())
    await expect.poll(nowSeconds).toBeGreaterThan(expiredAtSeconds)
    await client.entity('cart', 'di').add!(PEN)
    await expect.poll(() => seen.at(-1)).toBe(1)
  })
})

describe("the provider's keys", () => {
  const next = ecKey('next')

  /** Returns a hook that has fetched the current key. The clock then moves only when the test says so. */
  async function warmHook() {
    vi.useFakeTimers({ toFake: ['Date'] })
    const authenticate = verifyTokensOf({ issuer: ISSUER, audience: AUDIENCE, jwksUrl })
    const check = async (key: SigningKey) =>
      authenticate(new Request(jwksUrl, { headers: bearer(await sign({}, key)) }))
    await check(current)
    return check
  }
  const skipSeconds = (seconds: number) => vi.setSystemTime(Date.now() + 1_000 * seconds)

  it('are fetched again for a token with a new key', async () => {
    const check = await warmHook()
    published = [current, next]
    skipSeconds(31)
    expect(await check(next)).toMatchObject({ caller: 'ann' })
  })

  it('are not fetched for every token with an unknown key', async () => {
    const check = await warmHook()
    const before = fetches
    await expect(check(next)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    expect(fetches).toBe(before)
  })

  it('stop working within ten minutes after they are withdrawn', async () => {
    const check = await warmHook()
    published = [next]
    skipSeconds(601)
    await expect(check(current)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  it('cause a 503, and no logout, while they cannot be fetched', async () => {
    published = null
    const api = app.httpHandler({
      authenticate: verifyTokensOf({ issuer: ISSUER, audience: AUDIENCE, jwksUrl }),
      expose: (await import('../../docs/snippets/http/oidc-app.js')).default.expose,
    })
    const response = await api.fetch(new Request(`${app.url}/cart/ann/items`, { headers: bearer(await sign()) }))
    expect(response.status).toBe(503)
  })
})
