/** The web console's server. Pages are rendered on the server and use plain forms, without scripts. */

import { randomUUID } from 'node:crypto'
import type { HttpBindings } from '@hono/node-server'
import { type Context, Hono, type HonoRequest } from 'hono'
import type { Holdfast } from '../../client/types.js'
import { HoldfastError } from '../../common/base/errors.js'
import { isLoopback, parseAddress } from '../../common/process/addresses.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Login } from '../../common/security/credentials.js'
import { CHALLENGE, withTls } from '../../common/security/http.js'
import { messageOf, RejectedError } from '../entity/outcome.js'
import { HttpError, toErrorResponse } from '../http/errors.js'
import { gatewayLimits } from '../http/limits.js'
import { rejectCrossOrigin } from '../http/request.js'
import { createHonoServer, listenOn } from '../http/server.js'
import type { Html } from './html.js'
import { note, PATHS, type Page, renderDocument, type Section } from './layout.js'
import { clusterPage, hostsPage } from './pages/cluster.js'
import { consumersPage, repairConsumer } from './pages/consumers.js'
import { dataPage } from './pages/data.js'
import { deadLettersPage, repairDeadLetter } from './pages/dead-letters.js'
import { entitiesPage, entityPage, entityTypesPage, repairEntity } from './pages/entities.js'
import { placementPage, rangePage } from './pages/placement.js'
import { graphFile, repairRun, runPage } from './pages/run.js'
import { retryRuns, runsPage, workflowsPage } from './pages/runs.js'
import { type ConsolePorts, ConsoleRequest } from './request.js'
import { ConsoleSessions } from './sessions.js'

type ConsoleContext = Context<{ Bindings: HttpBindings }>

interface Route {
  readonly section: Section
  /** The browser reloads the page every second, even after an error. */
  readonly isLive?: true
  get(request: ConsoleRequest): Promise<Page | { type: string; text: string }>
  /** Performs a form's action, and returns a confirmation message. */
  post?(request: ConsoleRequest): Promise<string>
}

export const routes = new Map<string, Route>([
  ['/', { section: 'cluster', get: clusterPage }],
  ['/cluster', { section: 'cluster', get: clusterPage }],
  ['/placement', { section: 'placement', get: placementPage, isLive: true }],
  [PATHS.range, { section: 'placement', get: rangePage }],
  ['/hosts', { section: 'hosts', get: hostsPage }],
  ['/workflows', { section: 'workflows', get: workflowsPage }],
  [PATHS.runs, { section: 'workflows', get: runsPage, post: retryRuns }],
  [PATHS.run, { section: 'workflows', get: runPage, post: repairRun }],
  [PATHS.graph, { section: 'workflows', get: graphFile }],
  ['/entities', { section: 'entities', get: entityTypesPage }],
  [PATHS.entities, { section: 'entities', get: entitiesPage }],
  [PATHS.entity, { section: 'entities', get: entityPage, post: repairEntity }],
  [PATHS.deadLetters, { section: 'entities', get: deadLettersPage, post: repairDeadLetter }],
  ['/consumers', { section: 'consumers', get: consumersPage, post: repairConsumer }],
  ['/data', { section: 'data', get: dataPage }],
])

const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'self'; frame-ancestors 'none'",
  'X-Content-Type-Options': 'nosniff',
  'Cache-Control': 'no-store',
}
const REQUESTS_MAX = 32
const CONNECTIONS_MAX = 256

export interface RunningConsole {
  readonly url: string
  close(): void
}

/** How the console serves HTTPS and logs users in, in a cluster with TLS. */
export interface ConsoleSecurity {
  /** Null means plain HTTP, which is allowed only on loopback. */
  readonly tls: ListenerTls | null
  connect(login: Login): Promise<Holdfast>
}

/**
 * Starts the console on `listen` (host:port).
 *
 * @throws HoldfastError `PERMISSION_DENIED` for a non-loopback address without TLS, or `UNAVAILABLE` if the address is
 * in use.
 */
export async function startConsole(
  ports: ConsolePorts,
  listen: string,
  security?: ConsoleSecurity,
): Promise<RunningConsole> {
  const address = parseAddress('the address of the console', listen)
  if (!isLoopback(address.host) && !security?.tls) {
    const problem = `${listen} is outside loopback, and whoever reaches the console can read all data and change runs`
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `${problem}; use 127.0.0.1, and an SSH tunnel from elsewhere, or --certs with the certificate of a host`,
    )
  }
  const sessions = security && new ConsoleSessions(security.connect)
  const { router } = new ConsoleHandler(ports, sessions)
  const server = createHonoServer(router.fetch, { ...gatewayLimits, connectionsMax: CONNECTIONS_MAX })
  const tlsAcceptor = withTls(server, security?.tls)
  return {
    url: `${tlsAcceptor ? 'https' : 'http'}://${await listenOn(server, address, 'the console')}`,
    close() {
      server.close().closeAllConnections()
      tlsAcceptor?.close()
      sessions?.close()
    },
  }
}

/** Serves `routes`, with admission control, logins and error pages. */
class ConsoleHandler {
  readonly router = new Hono<{ Bindings: HttpBindings }>()
  readonly #ports: ConsolePorts
  readonly #sessions: ConsoleSessions | undefined
  /** The outcomes of recent actions, each shown once. URLs carry only a random key, so a link cannot forge a notice. */
  readonly #notices = new Map<string, Html>()
  #activeRequests = 0

  constructor(ports: ConsolePorts, sessions: ConsoleSessions | undefined) {
    this.#ports = ports
    this.#sessions = sessions
    for (const [path, route] of routes) this.router.all(path, (context) => this.#handle(context, route))
    this.router.notFound((context) => this.#handle(context))
  }

  async #handle(context: ConsoleContext, route?: Route): Promise<Response> {
    const { req, env } = context
    const noticeKey = req.query('notice') ?? ''
    const notice = this.#notices.get(noticeKey)
    this.#notices.delete(noticeKey)
    const headers = new Headers({ ...HEADERS, ...(route?.isLive && { Refresh: '1' }) })
    const respond = (status: number, content: Awaited<ReturnType<Route['get']>>) => {
      const { type, text } =
        'text' in content ? content : { type: 'text/html', text: renderDocument(content, route?.section, notice) }
      headers.set('Content-Type', `${type}; charset=utf-8`)
      return new Response(text, { status, headers })
    }
    try {
      if (++this.#activeRequests > REQUESTS_MAX)
        throw new HoldfastError('OVERLOADED', 'too many pages are loading; try again')
      rejectCrossOrigin(env.incoming)
      if (route === undefined) throw new HttpError(404, 'INVALID_ARGUMENT', 'there is no such page')
      if (req.method === 'GET' || req.method === 'HEAD') return respond(200, await this.#asUser(req, route.get))
      if (req.method === 'POST' && route.post !== undefined) return await this.#submit(context, route.post)
      throw new HttpError(405, 'INVALID_ARGUMENT', 'expected GET')
    } catch (error) {
      const status =
        error instanceof RejectedError ? 404 : error instanceof HoldfastError ? toErrorResponse(error).status : 500
      if (status === 401) headers.set(...CHALLENGE)
      return respond(status, { title: 'Cannot show this page', body: errorNote(error) })
    } finally {
      this.#activeRequests--
    }
  }

  /** Runs a form's action and redirects back to its page, so that reloading does not repeat the action. */
  async #submit(context: ConsoleContext, action: NonNullable<Route['post']>): Promise<Response> {
    const notice = await this.#asUser(context.req, (request) =>
      action(request).then((text) => note('good', text), errorNote),
    )
    const key = randomUUID()
    this.#notices.set(key, notice)
    if (this.#notices.size > REQUESTS_MAX) this.#notices.delete(this.#notices.keys().next().value!)
    const url = new URL(context.req.url)
    url.searchParams.set('notice', key)
    return context.redirect(url.pathname + url.search, 303)
  }

  /** Calls a handler with the logged-in user's client. The body is read only after the login has succeeded. */
  #asUser<T>(req: HonoRequest, handler: (request: ConsoleRequest) => Promise<T>): Promise<T> {
    const run = async (db: Holdfast) => {
      const form = req.method === 'POST' ? await readForm(req) : {}
      return handler(new ConsoleRequest({ ...this.#ports, db }, { ...form, ...req.query(), ...req.param() }))
    }
    return this.#sessions?.withClient(req.header('authorization'), run) ?? run(this.#ports.db)
  }
}

async function readForm(req: HonoRequest): Promise<Record<string, string>> {
  const { bodyBytesMax } = gatewayLimits
  if (Number(req.header('content-length')) <= bodyBytesMax)
    return Object.fromEntries(new URLSearchParams(await req.text()))
  throw new HoldfastError('TOO_LARGE', `expected a form with a Content-Length of at most ${bodyBytesMax}`)
}

function errorNote(error: unknown): Html {
  return note('bad', error instanceof HoldfastError ? `${error.code}: ${error.message}` : messageOf(error))
}
