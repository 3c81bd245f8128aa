/** What must hold for real WebSockets, whichever server or proxy they pass through. */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type ClientOptions as SocketOptions, WebSocket } from 'ws'
import { type ClientOptions, connect } from '../../../src/browser/index.js'
import { PROTOCOL } from '../../../src/browser/protocol.js'

export const LONG = { timeout: 30_000, interval: 10 }
export const FRIEND = 'https://friend.example'

/** Takes the caller's name from a bearer token, or else from a login proxy's header or a cookie. */
export function authenticate({ headers }: Request): string | null {
  return (
    headers.get('authorization')?.replace('Bearer ', '') ?? headers.get('x-forwarded-user') ?? headers.get('cookie')
  )
}

/** Connects the real client. `socket` has what a browser would add, such as headers or a certificate. */
export function connectPage(url: string, socket: SocketOptions = {}, options: ClientOptions = {}) {
  const sockets: WebSocket[] = []
  class PageSocket extends WebSocket {
    constructor(address: string, protocols: string[]) {
      super(address, protocols, socket)
      sockets.push(this)
    }
  }
  const client = connect(url, { WebSocket: PageSocket, timeout: LONG.timeout, ...options })
  onTestFinished(() => client.close())
  return { client, sockets, whoAmI: () => client.entity('cart', 'shared').whoAmI!() }
}

/** Opens a socket without the client, and waits for the server's greeting. */
export async function openRaw(url: string, protocol = PROTOCOL) {
  const socket = new WebSocket(`${url}/-/socket`, protocol)
  onTestFinished(() => socket.terminate())
  const [frame] = await once(socket, 'message')
  return { socket, greeting: JSON.parse(String(frame).replace(/^\d+ /, '')) }
}

/** Sends a command as a client that offers HTTP/2 does. */
export async function postWithH2c(url: string, options: object = {}, send = request): Promise<string> {
  const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' }
  const sent = send(url, { method: 'POST', headers, agent: false, ...options })
  sent.write('[{"quantity":')
  const [response] = (await once(sent.end('3}]'), 'response')) as [IncomingMessage]
  return text(response)
}

/**
 * The server must expose `Cart`, use `authenticate`, and allow `FRIEND` without credentials. `urlOf` includes the base
 * path.
 */
export function socketSuite(name: string, urlOf: () => string): void {
  it("carries commands and a view's changes on one socket, without compression", async () => {
    const { client, sockets } = connectPage(urlOf())
    const cart = client.entity('cart', name)
    const counts: unknown[] = []
    cart.watch('count', (count) => counts.push(count))
    expect(await Promise.all([cart.add!({ quantity: 2 }), cart.add!({ quantity: 3 })])).toEqual([2, 5])
    await vi.waitUntil(() => counts.at(-1) === 5, LONG)
    expect(sockets.map(({ protocol, extensions }) => [protocol, extensions])).toEqual([[PROTOCOL, '']])
  })

  it.each([
    ['a cookie from its own page', 'own', { cookie: 'ann' }, undefined, 'ann'],
    ['a token', 'own', { cookie: 'ann' }, 'b?>b+=', 'b?>b+='],
    ['no cookie from a site without credentials', FRIEND, { cookie: 'ann' }, undefined, null],
    ['no HTTP login from a site without credentials', FRIEND, { authorization: 'Basic ann' }, undefined, null],
    ["a login proxy's header from its own page", 'own', { 'x-forwarded-user': 'ann' }, undefined, 'ann'],
    ["no login proxy's header from a site without credentials", FRIEND, { 'X-Forwarded-User': 'ann' }, undefined, null],
    ['a token from a site without credentials', FRIEND, { cookie: 'ann' }, 'bob', 'bob'],
  ])('accepts %s', async (_, site, headers, token, caller) => {
    const origin = site === 'own' ? new URL(urlOf()).origin : site
    expect(await connectPage(urlOf(), { origin, headers }, { token: () => token }).whoAmI()).toBe(caller)
  })

  it.each(['https://evil.example', 'null'])('tells a page of the origin %s that it is refused', async (origin) => {
    const { client, whoAmI } = connectPage(urlOf(), { origin, headers: { cookie: 'ann' } })
    await expect(whoAmI()).rejects.toMatchObject({
      code: 'PERMISSION_DENIED',
      message: expect.stringContaining('publicOrigins'),
    })
    expect(client.status).toBe('refused')
  })

  it('refuses a token that could add a header', async () => {
    const { whoAmI } = connectPage(urlOf(), {}, { token: () => 'ann\r\ncookie: bob' })
    await expect(whoAmI()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  it('closes a socket that sends too large a frame', async () => {
    const { socket } = await openRaw(urlOf())
    socket.send('x'.repeat(70_000))
    expect((await once(socket, 'close'))[0]).toBe(1009)
  })

  it('serves an upgrade to another protocol as an ordinary request', async () => {
    expect(await postWithH2c(`${urlOf()}/cart/${encodeURIComponent(name)}-h2c/add`)).toBe('3\n')
  })

  it('serves the client as one module', async () => {
    const response = await fetch(`${urlOf()}/-/client.js`)
    expect(response.headers.get('content-type')).toContain('text/javascript')
    const module = await import(`data:text/javascript;base64,${Buffer.from(await response.text()).toString('base64')}`)
    const client = module.connect(urlOf(), { WebSocket, token: () => 'ann' })
    onTestFinished(() => client.close())
    expect(await client.entity('cart', 'shared').whoAmI()).toBe('ann')
  })
}
