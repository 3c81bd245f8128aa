/**
 * Middleware loads a session once, for a socket's handshake or the request of a stream, and so never sees a later logout.
 * This reads the session of express-session or @fastify/session from its store again. Passing the request through the
 * middleware again would renew a rolling session, and count toward the server's rate limits.
 */
import { promisify } from 'node:util'
import type { Authentication } from './options.js'

type Callback<T> = (error: unknown, result: T) => void

/** The parts of a request of Express or Fastify that the two libraries have added. */
interface SessionRequest {
  session: {
    /** Only the session of Fastify has this. */
    isPersisted?(): boolean
    reload(done: Callback<void>): void
  }
  /** Where Passport and most other middleware leave the user that they have looked up. */
  readonly user?: unknown
  readonly sessionID?: string
  readonly sessionStore: {
    get(id: string, done: Callback<object | null | undefined>): void
    createSession(request: object, data: object): object
  }
  readonly headers: { readonly cookie?: string }
}

/** The session of one request, as middleware has left it in `native`. */
export class StoredSession {
  readonly #request: SessionRequest
  readonly #original: SessionRequest['session']
  /** A session that middleware has only just begun may never be saved, so its absence from the store means nothing. */
  #wasStored: boolean

  private constructor(request: SessionRequest) {
    const { session, sessionID, headers } = request
    this.#request = request
    this.#original = session
    this.#wasStored =
      sessionID === undefined
        ? session.isPersisted?.() !== false
        : headers.cookie?.includes(encodeURIComponent(sessionID)) === true
  }

  /** Returns null unless one of the two libraries has handled the request. */
  static of(native: unknown): StoredSession | null {
    const request = native as Partial<SessionRequest> | null | undefined
    const hasSession = typeof request?.session?.reload === 'function' && request.sessionStore !== undefined
    return hasSession ? new StoredSession(request as SessionRequest) : null
  }

  /** Finds out whether a session that has begun with this request has been saved, as Express does for a handshake. */
  async noteIfSaved(): Promise<void> {
    if (!this.#wasStored) await this.#read()
  }

  /** Calls `authenticate` while `native.session` is what the store has. Returns null if the login of `caller` has ended. */
  async reauthenticate(caller: string, authenticate: () => Authentication | Promise<Authentication>) {
    let current = await this.#read()
    if (current === null) return this.#wasStored ? null : authenticate()
    let wasRead = false
    const get = () => {
      wasRead = true
      return current
    }
    // The hook may reload the session itself.
    const set = (session: object) => {
      current = session
    }
    Object.defineProperty(this.#request, 'session', { get, set, configurable: true })
    try {
      const result = await authenticate()
      // What middleware has derived from the session, such as Passport's `user`, is as old as the request.
      const { user } = this.#request
      if (wasRead && user === undefined) return result
      const namesCaller = (value: string) => isPartOf(caller, value) || valuesOf(user).includes(value)
      return hasLostLogin(dataOf(this.#original), dataOf(current), namesCaller) ? null : result
    } finally {
      // Express saves a changed session when a stream ends, which would undo what other requests have written since.
      Object.defineProperty(this.#request, 'session', { value: this.#original, writable: true })
    }
  }

  /** Returns null if the store does not have the session. */
  async #read(): Promise<object | null> {
    const { sessionID } = this.#request
    const reading = sessionID === undefined ? this.#readFromFastify() : this.#readFromExpress(sessionID)
    const current = await reading.catch((error: { code?: string }) => {
      if (error.code === 'ENOENT') return null
      throw error
    })
    this.#wasStored ||= current !== null
    return current
  }

  async #readFromExpress(sessionID: string): Promise<object | null> {
    const { sessionStore } = this.#request
    const data = await promisify(sessionStore.get).call(sessionStore, sessionID)
    return data ? sessionStore.createSession({ sessionID, sessionStore }, data) : null
  }

  /** Fastify never saves the session of one of our routes, because they take over the response. */
  async #readFromFastify(): Promise<object | null> {
    if (!this.#wasStored) return null
    await promisify(this.#original.reload).call(this.#original)
    return this.#request.session
  }
}

function dataOf(session: object | null): unknown {
  return JSON.parse(JSON.stringify({ ...session, cookie: undefined }))
}

/** `user-42` has the part `42`, but not `4`, which a counter may well hold. */
function isPartOf(name: string, part: string): boolean {
  return new RegExp(`(?<!\\d)${RegExp.escape(part)}(?!\\d)`).test(name)
}

/** Lists the values by which a session may refer to a user. The `id` of a database model is often a getter. */
function valuesOf(user: unknown): string[] {
  const values: unknown[] = typeof user === 'object' && user !== null ? Object.values(user) : [user]
  return [Object(user).id, ...values].filter((value) => ['string', 'number'].includes(typeof value)).map(String)
}

/**
 * Whether a field has been cleared, or no longer names the caller. Other changes do not count, because with middleware
 * that writes to the session at each request, two sockets would keep ending each other.
 */
function hasLostLogin(before: unknown, after: unknown, namesCaller: (value: string) => boolean): boolean {
  if (!before || Array.isArray(before)) return false
  if (typeof before !== 'object') return !after || (after !== before && namesCaller(String(before)))
  return Object.entries(before).some(([name, value]) => hasLostLogin(value, Object(after)[name], namesCaller))
}
