// Guest logins, for both Next.js and the backend. A user's id is derived from a random cookie, so nobody else can claim
// it. But anybody may join any market: replace this file with your own login before you store anything private.
import { hash, randomBytes } from 'node:crypto'

export const COOKIE = 'auction'
const SESSION = new RegExp(`(?:^|; )${COOKIE}=([A-Za-z]{1,20})\\.([a-z]{1,20})\\.(\\w+)`)

export const newSession = (name: string, tenant: string) => `${name}.${tenant}.${randomBytes(32).toString('hex')}`

export function userOf(headers: Headers): string | null {
  const match = SESSION.exec(headers.get('cookie') ?? '')
  if (match === null) return null
  const [, name, tenant, token] = match
  return `${name}-${hash('sha256', token).slice(0, 24)}@${tenant}`
}
