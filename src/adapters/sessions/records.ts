import { type Duration, type Entry, type Holdfast, HoldfastError } from '../../client/index.js'
import { failFast } from '../shared/fail-fast.js'
import { keyElement } from '../shared/key-element.js'
import { expectClient, expectOptionNames, prefixOf, type Tuple, ttlOf } from '../shared/options.js'
import type { HoldfastStoreOptions } from './options.js'

/** The part of a cookie's JSON that determines its lifetime. */
interface CookieJson {
  readonly expires?: string | null
  /** If set, the framework moves `expires` this many milliseconds ahead whenever it renews the session. */
  readonly originalMaxAge?: number | null
}

export interface SessionJson {
  readonly cookie: CookieJson
  readonly [name: string]: unknown
}

/** One session. Its parts are JSON, which is how both frameworks expect their sessions to be copied. */
interface Row {
  readonly id: string
  readonly data: string
  /** It lacks an `expires` that moves, so that a renewal changes nothing except the row's TTL. */
  readonly cookie: string
}

interface Update {
  /** If false, the stored data stays, so that a request which only read it cannot undo the change of another. */
  readonly replacesData: boolean
  /** Whether the stored session is still the one that the caller means. */
  readonly isExpected?: (stored: SessionJson) => boolean
}

/** Stores the sessions of either framework, with one key each. */
export class SessionRecords {
  readonly #db: Holdfast
  readonly #prefix: Tuple
  readonly #defaultTtl: Duration

  constructor(db: Holdfast, options: HoldfastStoreOptions) {
    expectClient(db)
    expectOptionNames(options, ['prefix', 'ttl'])
    // The session stores for Redis and PostgreSQL take this option in seconds, whereas our numbers are milliseconds.
    if (typeof options.ttl === 'number')
      throw new HoldfastError(
        'INVALID_ARGUMENT',
        `ttl is ${options.ttl}; expected a duration with a unit, such as '1d'`,
      )
    this.#db = db
    this.#prefix = prefixOf(options.prefix, 'sessions')
    this.#defaultTtl = options.ttl ?? '1d'
  }

  async get(id: string): Promise<SessionJson | null> {
    const entry = await failFast(this.#db, (call) => this.#db.getEntry<Row>(this.#key(id), call))
    return entry === undefined ? null : sessionOf(entry)
  }

  async put(id: string, session: object): Promise<void> {
    const { row, ttl } = this.#encode(id, session)
    await this.#db.put(this.#key(id), row, { ...ttl, codec: 'msgpack' })
  }

  /** Renews and changes a session, and returns whether it could. It never brings back one that has ended. */
  async update(id: string, session: object, { replacesData, isExpected = () => true }: Update): Promise<boolean> {
    const key = this.#key(id)
    const { row, ttl } = this.#encode(id, session)
    if (!replacesData) {
      const stored = await this.#db.getEntry<Row>(key)
      if (stored === undefined || !isExpected(sessionOf(stored))) return false
      if (stored.value.cookie === row.cookie) {
        const { updated } = await this.#db.expire(key, ttl.ttl ?? null)
        return updated
      }
    }
    return this.#db.transaction(async (tx) => {
      const stored = await tx.getEntry<Row>(key)
      if (stored === undefined || !isExpected(sessionOf(stored))) return false
      const data = replacesData ? row.data : stored.value.data
      tx.put(key, { ...row, data }, { ...ttl, codec: 'msgpack' })
      return true
    })
  }

  async delete(id: string): Promise<void> {
    await this.#db.delete(this.#key(id))
  }

  async *all(): AsyncIterable<[id: string, session: SessionJson]> {
    for await (const entry of this.#db.scan<Row>({ prefix: this.#prefix })) yield [entry.value.id, sessionOf(entry)]
  }

  count(): Promise<number> {
    return this.#db.count({ prefix: this.#prefix })
  }

  async clear(): Promise<void> {
    await this.#db.deleteRange({ prefix: this.#prefix })
  }

  #key(id: string): Tuple {
    return [...this.#prefix, keyElement(String(id))]
  }

  #encode(id: string, session: object): { row: Row; ttl: { ttl?: Duration } } {
    const { cookie = {}, ...data } = JSON.parse(JSON.stringify(session)) as Partial<SessionJson>
    const ttl = cookie.expires ? ttlOf(Date.parse(cookie.expires) - Date.now()) : { ttl: this.#defaultTtl }
    // @fastify/session adds `originalExpires`, and derives it from `expires` again when it loads the session.
    const expires = cookie.originalMaxAge ? undefined : cookie.expires
    const lasting = { ...cookie, expires, originalExpires: undefined }
    return { row: { id, data: JSON.stringify(data), cookie: JSON.stringify(lasting) }, ttl }
  }
}

function sessionOf({ value: row, expiresAt }: Entry<Row>): SessionJson {
  const cookie = JSON.parse(row.cookie)
  if (cookie.originalMaxAge) cookie.expires = new Date(expiresAt ?? Date.now() + cookie.originalMaxAge).toISOString()
  return { ...JSON.parse(row.data), cookie }
}
