import { createHash } from 'node:crypto'
import type { Holdfast } from '../../client/types.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Login, parseAuthorization, unauthenticated } from '../../common/security/credentials.js'

const SESSIONS_MAX = 64
const IDLE_MS = 60_000

/**
 * Keeps one client per console login, so that nodes and hosts authorize and audit each user's actions. Idle clients are
 * closed.
 */
export class ConsoleSessions {
  readonly #connect: (login: Login) => Promise<Holdfast>
  readonly #sessions = new Map<
    string,
    { readonly db: Promise<Holdfast>; readonly timer: NodeJS.Timeout; activeRequests: number }
  >()

  constructor(connect: (login: Login) => Promise<Holdfast>) {
    this.#connect = connect
  }

  /**
   * Calls `action` with the client for an Authorization header, connecting first if necessary.
   *
   * @throws HoldfastError `UNAUTHENTICATED` or `OVERLOADED`.
   */
  async withClient<T>(authorization: string | undefined, action: (db: Holdfast) => Promise<T>): Promise<T> {
    if (authorization === undefined)
      throw unauthenticated('log in with a user name and password; see `holdfast user put --help`')
    const login = parseAuthorization(authorization)
    const name = createHash('sha256').update(JSON.stringify(login)).digest('base64')
    if (!this.#sessions.has(name)) this.#begin(name, login)
    const session = this.#sessions.get(name)!
    session.activeRequests++
    try {
      return await action(await session.db)
    } finally {
      session.activeRequests--
      session.timer.refresh()
    }
  }

  close(): void {
    for (const name of this.#sessions.keys()) this.#end(name)
  }

  #begin(name: string, login: Login): void {
    if (this.#sessions.size >= SESSIONS_MAX)
      throw new HoldfastError('OVERLOADED', 'the console has too many sessions; try again later')
    const timer = setTimeout(() => session.activeRequests === 0 && this.#end(name), IDLE_MS).unref()
    const session = { db: this.#connect(login), timer, activeRequests: 0 }
    this.#sessions.set(name, session)
    session.db.catch(() => this.#end(name))
  }

  #end(name: string): void {
    const { db, timer } = this.#sessions.get(name) ?? {}
    this.#sessions.delete(name)
    clearTimeout(timer)
    db?.then((open) => open.close()).catch(() => {})
  }
}
