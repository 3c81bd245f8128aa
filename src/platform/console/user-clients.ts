import { createHash } from 'node:crypto'
import type { Holdfast } from '../../client/types.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Login } from '../../common/security/credentials.js'
import { unlessUnanswered } from './outage.js'

const CLIENTS_MAX = 64
const IDLE_MS = 60_000

/**
 * Keeps one client per console login, so that nodes and hosts authorize and audit each user's actions. Idle clients are
 * closed.
 */
export class UserClients {
  readonly #connect: (login: Login) => Promise<Holdfast>
  readonly #clients = new Map<
    string,
    { readonly db: Promise<Holdfast>; readonly timer: NodeJS.Timeout; activeRequests: number }
  >()

  constructor(connect: (login: Login) => Promise<Holdfast>) {
    this.#connect = connect
  }

  /**
   * Calls `action` with the client for a login, connecting first if necessary.
   *
   * @throws HoldfastError `UNAUTHENTICATED` or `OVERLOADED`.
   */
  async withClient<T>(login: Login, action: (db: Holdfast) => Promise<T>): Promise<T> {
    const name = createHash('sha256').update(JSON.stringify(login)).digest('base64')
    if (!this.#clients.has(name)) this.#begin(name, login)
    const client = this.#clients.get(name)!
    client.activeRequests++
    try {
      return await action(await unlessUnanswered(client.db))
    } finally {
      client.activeRequests--
      client.timer.refresh()
    }
  }

  close(): void {
    for (const name of this.#clients.keys()) this.#end(name)
  }

  #begin(name: string, login: Login): void {
    if (this.#clients.size >= CLIENTS_MAX)
      throw new HoldfastError('OVERLOADED', 'the console has too many users; try again later')
    const timer = setTimeout(() => client.activeRequests === 0 && this.#end(name), IDLE_MS).unref()
    const client = { db: this.#connect(login), timer, activeRequests: 0 }
    this.#clients.set(name, client)
    client.db.catch(() => this.#end(name))
  }

  #end(name: string): void {
    const { db, timer } = this.#clients.get(name) ?? {}
    this.#clients.delete(name)
    clearTimeout(timer)
    db?.then((open) => open.close()).catch(() => {})
  }
}
