// Guest logins. A guest's name is derived from a random cookie, so nobody else can claim it.
import { hash, randomBytes } from 'node:crypto'

const COOKIE_SECONDS = 30 * 24 * 3_600

/** True only under `holdfast dev`. */
export const isDevelopment = process.env.NODE_ENV === 'development'

/** All guests are one tenant, so that together they cannot exceed one tenant's limit of model calls. */
const guestName = (token: string) => `${hash('sha256', token).slice(0, 24)}@guests`

/** No guest is staff. Until your own login names some, approve refunds in the console or with the CLI. */
export const isStaff = (user: string | null) => user?.endsWith('@staff') === true

export function authenticate({ url, headers }: Request): string | null {
  // While you develop, `?user=bob@acme` makes you Bob.
  if (isDevelopment) return new URL(url).searchParams.get('user') ?? 'ann@acme'
  const token = /(?:^|; )agent=([\w-]+)/.exec(headers.get('cookie') ?? '')?.[1]
  return token === undefined ? null : guestName(token)
}

/** Tells the page who its visitor is. A new visitor gets a cookie. */
export function logIn(request: Request): Response {
  const user = authenticate(request)
  if (user !== null) return Response.json({ user })
  const token = randomBytes(32).toString('base64url')
  const secure = request.headers.get('origin')?.startsWith('https:') ? '; Secure' : ''
  const cookie = `agent=${token}; Max-Age=${COOKIE_SECONDS}; Path=/; HttpOnly; SameSite=Lax${secure}`
  return Response.json({ user: guestName(token) }, { headers: { 'Set-Cookie': cookie } })
}
