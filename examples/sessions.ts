// Login sessions shared by any number of web servers. POST /login with a name as body, GET / returns the user, POST
// /logout ends the session.
import { randomUUID } from 'node:crypto'
import { connect } from 'holdfast'
import { bodyOf, serve } from './serve.js'

interface Session {
  readonly name: string
  readonly expiresAt: Date
}

const SESSION_MS = 3_600_000

const db = await connect()

async function sessionOf(cookie: string | undefined): Promise<{ id: string; session: Session } | null> {
  const id = /session=([\w-]+)/.exec(cookie ?? '')?.[1]
  const session = id === undefined ? undefined : await db.get<Session>(['session', id])
  return id === undefined || session === undefined || session.expiresAt < new Date() ? null : { id, session }
}

/** Deletes expired sessions. Any number of servers may do this at the same time. */
async function removeExpired(): Promise<void> {
  for await (const { key, value, version } of db.scan<Session>({ prefix: ['session'] })) {
    // The condition keeps a session that was renewed since.
    if (value.expiresAt < new Date()) await db.delete(key, { ifVersion: version }).catch(() => {})
  }
}
const cleanupTimer = setInterval(() => void removeExpired().catch(console.error), SESSION_MS / 10)

serve(
  async (request, [path]) => {
    if (request.method === 'POST' && path === 'login') {
      const id = randomUUID()
      const session: Session = { name: await bodyOf(request), expiresAt: new Date(Date.now() + SESSION_MS) }
      await db.put(['session', id], session)
      return { headers: { 'set-cookie': `session=${id}; HttpOnly; SameSite=Lax` }, body: `hello ${session.name}` }
    }
    const found = await sessionOf(request.headers.cookie)
    if (found === null) return { status: 401, body: 'POST /login first' }
    if (request.method === 'POST' && path === 'logout') await db.delete(['session', found.id])
    return { body: `${path === 'logout' ? 'goodbye' : 'hello'} ${found.session.name}` }
  },
  () => {
    clearInterval(cleanupTimer)
    return db.close()
  },
)
