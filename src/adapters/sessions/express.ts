/**
 * A store for express-session. See {@link HoldfastStore}.
 *
 * @module holdfast/express-session
 */

// The SDK loads first, because it lets a CommonJS package load in an ES module that esbuild has bundled.
import '../../client/index.js'
import expressSession, { type SessionData } from 'express-session'
import type { Holdfast } from '../../client/index.js'
import { callBack } from './callback.js'
import type { HoldfastStoreOptions } from './options.js'
import { type SessionJson, SessionRecords } from './records.js'

export type { HoldfastStoreOptions }

type Request = Parameters<expressSession.Store['createSession']>[0]

/**
 * Stores the sessions of express-session. A request that is still running cannot bring back a destroyed session.
 *
 * @experimental
 * @example
 * ```ts
 * const store = new HoldfastStore(db)
 * express().use(session({ store, secret: password, resave: false, saveUninitialized: false }))
 * ```
 */
export class HoldfastStore extends expressSession.Store {
  readonly #records: SessionRecords
  /**
   * The id under which each session object was loaded or saved. express-session calls `set` both to create and to
   * change a session, and this tells the two apart.
   */
  readonly #storedIds = new WeakMap<object, string>()

  /** Creates a store. This sends no request, and the client stays yours to close. */
  constructor(db: Holdfast, options: HoldfastStoreOptions = {}) {
    super()
    this.#records = new SessionRecords(db, options)
  }

  /** Loads a session, or null if it has ended. */
  override get(id: string, callback: (error: unknown, session?: SessionData | null) => void): void {
    const loaded = this.#records.get(id).then((session) => session && this.#remember(id, session))
    callBack(loaded, callback)
  }

  /** Saves a session. If it was loaded or saved before and has ended since, this does nothing. */
  override set(id: string, session: SessionData, callback?: (error?: unknown) => void): void {
    callBack(this.#save(id, session), callback)
  }

  /** Renews a session without sending its data, unless it has ended. */
  override touch(id: string, session: SessionData, callback?: (error?: unknown) => void): void {
    callBack(this.#records.update(id, session, { replacesData: false }), callback)
  }

  /** Ends a session. */
  override destroy(id: string, callback?: (error?: unknown) => void): void {
    callBack(this.#records.delete(id), callback)
  }

  /** Loads all sessions into one object, by their id. */
  override all(callback: (error: unknown, sessions?: Record<string, SessionData>) => void): void {
    callBack(this.#loadAll(), callback)
  }

  /** Counts the sessions. */
  override length(callback: (error: unknown, length?: number) => void): void {
    callBack(this.#records.count(), callback)
  }

  /** Ends all sessions. */
  override clear(callback?: (error?: unknown) => void): void {
    callBack(this.#records.clear(), callback)
  }

  /** Turns loaded data into `request.session`. Only express-session calls this. */
  override createSession(request: Request, data: SessionData): expressSession.Session & SessionData {
    const session = super.createSession(request, data)
    this.#storedIds.set(session, session.id)
    return session
  }

  async #save(id: string, session: SessionData): Promise<void> {
    if (this.#storedIds.get(session) === id) {
      await this.#records.update(id, session, { replacesData: true })
      return
    }
    await this.#records.put(id, session)
    this.#storedIds.set(session, id)
  }

  async #loadAll(): Promise<Record<string, SessionData>> {
    const sessions: Record<string, SessionData> = Object.create(null)
    for await (const [id, session] of this.#records.all()) sessions[id] = this.#remember(id, session)
    return sessions
  }

  #remember(id: string, session: SessionJson): SessionData {
    this.#storedIds.set(session, id)
    return session as unknown as SessionData
  }
}
