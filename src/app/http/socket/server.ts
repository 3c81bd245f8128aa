/**
 * Accepts and closes the WebSockets of one HTTP service, each of which a `SocketSession` serves. To *move* a client is
 * to ask it to open a new socket, perhaps to another server, before its old one is closed.
 */
import { invalidArgument } from '../../../common/base/arguments.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import { RefusalError } from '../errors.js'
import type { HttpHandlerOptions } from '../options.js'
import { endpointTable } from './endpoints.js'
import { FlushQueue } from './flush-queue.js'
import type { SocketEvents, SocketHandshake, SocketPort } from './port.js'
import { type SessionDeps, SocketSession } from './session.js'

/**
 * At shutdown, browsers are asked to reconnect this far apart on average, so that they take about half of the new
 * host's time.
 */
const MOVE_GAP_MS = 25
const SPREAD_MS_MAX = 30_000
/** At shutdown, a client has this long to move. There may be no other server to move to. */
const DRAIN_MS = 2_000

type SocketServerDeps = Pick<SessionDeps, 'app' | 'shared' | 'random'> &
  Partial<Pick<SessionDeps, 'guard' | 'tracer'>> & { readonly graceMs: number }

/** The sockets of one HTTP service. */
export class SocketServer {
  readonly #deps: SessionDeps
  readonly #graceMs: number
  readonly #sessions = new Set<SocketSession>()
  readonly #withheldTypes = new Set<string>()
  #isClosed = false

  constructor(deps: SocketServerDeps, { expose = [], authenticate }: HttpHandlerOptions) {
    const { app, shared, random, guard, tracer } = deps
    const endpoints = endpointTable(expose)
    const flushes = new FlushQueue(shared.clock)
    this.#deps = {
      app,
      shared,
      random,
      guard,
      tracer,
      authenticate,
      endpoints,
      flushes,
      withheldTypes: this.#withheldTypes,
    }
    this.#graceMs = deps.graceMs
    if (authenticate === undefined && !guard) this.#warnOfAnonymousPresence()
  }

  accept(port: SocketPort, handshake: SocketHandshake): SocketEvents {
    const refusal = this.#unavailability() ?? handshake.refusal
    const session = new SocketSession(this.#deps, port, { ...handshake, refusal })
    this.#sessions.add(session)
    void session.closed.then(() => this.#sessions.delete(session))
    return session
  }

  /** Withholds all other types from sockets. */
  restrictTo(types: readonly string[]): void {
    const exposed = new Set([...this.#deps.endpoints.values()].map(({ type }) => type))
    const unknown = types.find((type) => !exposed.has(type))
    if (unknown !== undefined)
      throw invalidArgument('an item of bypassRouteMiddleware', unknown, 'one that expose lists')
    for (const type of exposed) if (!types.includes(type)) this.#withheldTypes.add(type)
  }

  /** Closes all sockets at once, in a way that makes their clients reconnect. */
  disconnectAll(): void {
    for (const session of this.#sessions) session.move({ inMs: 0, withinMs: 0 })
  }

  /** Asks all clients to move, and resolves when their sockets have closed. */
  async close(): Promise<void> {
    this.#isClosed = true
    const sessions = [...this.#sessions]
    const spreadMs = Math.min(SPREAD_MS_MAX, this.#graceMs / 2, MOVE_GAP_MS * sessions.length)
    const withinMs = Math.min(DRAIN_MS, this.#graceMs / 2)
    for (const session of sessions) session.move({ inMs: this.#deps.random.next() * spreadMs, withinMs })
    for (const session of sessions) await session.closed
  }

  #unavailability(): HoldfastError | null {
    if (this.#isClosed) return new RefusalError('UNAVAILABLE', 'the server is stopping')
    return this.#deps.shared.isPaused() ? new RefusalError('UNAVAILABLE', 'the app is paused') : null
  }

  /**
   * Only named callers count as present in an entity, so without `authenticate` nobody is. This is not an error,
   * because a server may show to spectators what the callers of another server do.
   */
  #warnOfAnonymousPresence(): void {
    const { endpoints, shared } = this.#deps
    const types = new Set([...endpoints.values()].filter(({ makesPresent }) => makesPresent).map(({ type }) => type))
    for (const type of types) {
      const problem = `without the option authenticate, no page is ever present in ${type}, or starts its live state`
      shared.logger.log('warn', `${problem}; add one that returns a name for each user or guest`)
    }
  }
}
