import { createHash } from 'node:crypto'
import { HoldfastError } from '../../common/base/errors.js'
import type { Holdfast } from '../../client/types.js'
import { type Login, parseAuthorization, unauthenticated } from '../../common/security/credentials.js'

const VISITORS_MAX = 64
const IDLE_MS = 60_000

/** Each visitor of the console has a client of its own, so that nodes and hosts check and audit what it does. */
export class Visitors {
  readonly #connect: (login: Login) => Promise<Holdfast>
  readonly #open = new Map<string, { readonly db: Promise<Holdfast>; readonly timer: NodeJS.Timeout; pages: number }>()

  constructor(connect: (login: Login) => Promise<Holdfast>) {
    this.#connect = connect
  }

  /** @throws HoldfastError UNAUTHENTICATED, OVERLOADED */
  async as<T>(authorization: string | undefined, action: (db: Holdfast) => Promise<T>): Promise<T> {
    if (authorization === undefined)
      throw unauthenticated('log in as a user with a secret; see `holdfast user put --help`')
    const login = parseAuthorization(authorization)
    const name = createHash('sha256').update(JSON.stringify(login)).digest('base64')
    if (!this.#open.has(name)) this.#begin(name, login)
    const visitor = this.#open.get(name)!
    visitor.pages++
    try {
      return await action(await visitor.db)
    } finally {
      visitor.pages--
      visitor.timer.refresh()
    }
  }

  close(): void {
    for (const name of this.#open.keys()) this.#end(name)
  }

  #begin(name: string, login: Login): void {
    if (this.#open.size >= VISITORS_MAX) throw new HoldfastError('OVERLOADED', 'the console has too many visitors')
    const timer = setTimeout(() => visitor.pages === 0 && this.#end(name), IDLE_MS).unref()
    const visitor = { db: this.#connect(login), timer, pages: 0 }
    this.#open.set(name, visitor)
    visitor.db.catch(() => this.#end(name))
  }

  #end(name: string): void {
    const { db, timer } = this.#open.get(name) ?? {}
    this.#open.delete(name)
    clearTimeout(timer)
    db?.then((open) => open.close()).catch(() => {})
  }
}
