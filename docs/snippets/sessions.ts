// Login sessions shared by any number of web servers. POST /login with a name as body, GET / returns the user, POST
// /logout ends the session. A session expires after an hour without use, and an address may log in 10 times a minute.
import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { connect } from 'holdfast'
import { bodyOf, type HttpResponse, serve } from './serve.js'

const SESSION_MS = 3_600_000
/** Renewing only this often spares most requests a write. */
const RENEW_AFTER_MS = 60_000
const LOGINS_PER_MINUTE = 10

const db = await connect()

async function logIn(request: IncomingMessage): Promise<HttpResponse> {
  // Only the increment that creates the counter sets its TTL, so the count starts again after a minute.
  const logins = await db.increment(['logins', request.socket.remoteAddress ?? ''], 1, { ttl: '1m' })
  if (logins > LOGINS_PER_MINUTE) return { status: 429, headers: { 'retry-after': '60' }, body: 'too many logins' }
  const id = randomUUID()
  const name = await bodyOf(request)
  await db.put(['session', id], name, { ttl: SESSION_MS })
  return { headers: { 'set-cookie': `session=${id}; HttpOnly; SameSite=Lax` }, body: `hello ${name}` }
}

/** Returns the session's user, and renews it. Without the transaction, a renewal could undo a concurrent logout. */
function resume(id: string): Promise<string | undefined> {
  return db.transaction(async (tx) => {
    const session = await tx.getEntry<string>(['session', id])
    if (session === undefined) return undefined
    const ageMs = SESSION_MS - (session.expiresAt! - Date.now())
    if (ageMs > RENEW_AFTER_MS) tx.put(['session', id], session.value, { ttl: SESSION_MS })
    return session.value
  })
}

serve(
  async (request, [path]) => {
    if (request.method === 'POST' && path === 'login') return logIn(request)
    const id = /(?:^|; )session=([\w-]{36})/.exec(request.headers.cookie ?? '')?.[1]
    const name = id && (await resume(id))
    if (id === undefined || name === undefined) return { status: 401, body: 'POST /login first' }
    if (request.method !== 'POST' || path !== 'logout') return { body: `hello ${name}` }
    await db.delete(['session', id])
    return { body: `goodbye ${name}` }
  },
  () => db.close(),
)
