// Guest logins. A session is a key in the store, and its token is a cookie that scripts cannot read.
import { hash, randomBytes } from 'node:crypto'
import { connect } from 'holdfast'
import { type FetchContext, RejectedError } from 'holdfast/app'
import { Lobby } from './lobby.js'

const SESSION_SECONDS = 30 * 24 * 3_600
/** How many new guests one address may bring in an hour. It leaves room for an office or a school. */
const GUESTS_MAX = 200
const NAME = /^[\p{L}\p{N} _-]{1,12}$/u

const db = await connect()

/** Only a hash of the token is stored, so that a backup lets nobody log in. */
const sessionKey = (token: string) => ['arena', 'session', hash('sha256', token)]
const tokenOf = ({ headers }: Request) => /(?:^|; )arena=([\w-]+)/.exec(headers.get('cookie') ?? '')?.[1] ?? ''

/** Runs again every five seconds for an open socket, so a logout also reaches the player's other tabs. */
export async function authenticate(request: Request): Promise<string> {
  const player = await db.get<string>(sessionKey(tokenOf(request)))
  if (player === undefined) throw new RejectedError('UNAUTHENTICATED')
  return player
}

export function loginRoutes(request: Request, context: FetchContext): Promise<Response> | Response {
  const route = `${request.method} ${new URL(request.url).pathname}`
  if (route === 'POST /login') return logIn(request, context)
  if (route === 'POST /logout') return logOut(request)
  return new Response('Not found', { status: 404 })
}

async function logIn(request: Request, { app, address }: FetchContext): Promise<Response> {
  // Another tab may have logged in since this one showed the form. A new guest would replace that player for good.
  if ((await db.get(sessionKey(tokenOf(request)))) !== undefined) return new Response(null, { status: 204 })
  const name = (await request.text()).trim()
  if (!NAME.test(name)) return new Response('Choose a name of 1 to 12 letters or digits.', { status: 400 })
  // Each guest is stored for a month, and takes a seat in the lobby.
  const guests = await db.increment(['arena', 'new-guests', networkOf(address)], 1, { ttl: '1h' })
  if (guests > GUESTS_MAX)
    return new Response('Too many guests have come from your network. Try again later.', { status: 429 })
  // The number keeps a guest from taking over the points of another who chose the same name.
  const player = `${name}#${await db.increment(['arena', 'guests'])}`
  const token = randomBytes(32).toString('base64url')
  await db.put(sessionKey(token), player, { ttl: `${SESSION_SECONDS}s` })
  await app.entity(Lobby, 'main').open()
  return setCookie(request, token, SESSION_SECONDS)
}

async function logOut(request: Request): Promise<Response> {
  await db.delete(sessionKey(tokenOf(request)))
  return setCookie(request, '', 0)
}

function setCookie({ headers }: Request, token: string, seconds: number): Response {
  const secure = headers.get('origin')?.startsWith('https:') ? '; Secure' : ''
  const cookie = `arena=${token}; Max-Age=${seconds}; Path=/; HttpOnly; SameSite=Lax${secure}`
  return new Response(null, { status: 204, headers: { 'Set-Cookie': cookie } })
}

/** Names what counts as one address. A client of IPv6 can use every address that begins with the same four groups. */
function networkOf(address: string | null): string {
  if (address === null) return 'unknown'
  const zeros = ':0'.repeat(9 - address.split(':').length)
  return address.replace('::', `${zeros}:`).split(':').slice(0, 4).join(':')
}
