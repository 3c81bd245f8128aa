// Guest logins. A session is a key in the store, so a cookie that was made up belongs to nobody.
//
// A user's name has the form `NAME@TENANT`. The guests who first came from one address are one tenant, and the limits and
// the quota count by tenant. So more cookies buy no more calls of the model.
import { hash, randomBytes } from 'node:crypto'
import type { FetchContext, RequestContext } from 'holdfast/app'

const SESSION_SECONDS = 30 * 24 * 3_600
/** How many new guests one address may bring in an hour. It leaves room for an office or a classroom. */
const GUESTS_MAX = 100

/** Only a hash of the token is stored, so that a backup lets nobody log in. */
const sessionKey = (token: string) => ['chat', 'session', hash('sha256', token)]

export const tenantOf = (user: string) => user.slice(user.lastIndexOf('@') + 1)

/** To add a real login, look up its session here. A user's name must have neither `:` nor `/`. */
export async function authenticate({ headers }: Request, { db }: RequestContext): Promise<string | null> {
  const token = /(?:^|; )chat=([\w-]+)/.exec(headers.get('cookie') ?? '')?.[1]
  if (token === undefined) return null
  return (await db.get<string>(sessionKey(token))) ?? null
}

/** Tells the page who its visitor is. A new visitor gets a cookie. */
export async function logIn(request: Request, context: FetchContext): Promise<Response> {
  const known = await context.authenticate()
  if (known !== null) return Response.json({ user: known })

  const { db, address } = context
  const tenant = `guests-${hash('sha256', networkOf(address)).slice(0, 12)}`
  const guests = await db.increment(['chat', 'new-guests', tenant], 1, { ttl: '1h' })
  if (guests > GUESTS_MAX)
    return Response.json({ message: 'Too many guests have come from your network. Try again later.' }, { status: 429 })

  const user = `${randomBytes(12).toString('hex')}@${tenant}`
  const token = randomBytes(32).toString('base64url')
  await db.put(sessionKey(token), user, { ttl: `${SESSION_SECONDS}s` })
  const secure = request.headers.get('origin')?.startsWith('https:') ? '; Secure' : ''
  const cookie = `chat=${token}; Max-Age=${SESSION_SECONDS}; Path=/; HttpOnly; SameSite=Lax${secure}`
  return Response.json({ user }, { headers: { 'Set-Cookie': cookie } })
}

/** Names what counts as one address. A client of IPv6 can use every address that begins with the same four groups. */
function networkOf(address: string | null): string {
  if (address === null) return 'unknown'
  const zeros = ':0'.repeat(9 - address.split(':').length)
  return address.replace('::', `${zeros}:`).split(':').slice(0, 4).join(':')
}
