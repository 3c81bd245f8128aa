/** The web console's server. Pages are rendered on the server and use plain forms; scripts only refresh and chart. */

import { randomUUID } from 'node:crypto'
import type { HttpBindings } from '@hono/node-server'
import { type Context, Hono, type HonoRequest } from 'hono'
import { HttpError, toErrorResponse } from '../../app/http/errors.js'
import { gatewayLimits } from '../../app/http/limits.js'
import { rejectCrossOrigin } from '../../app/http/request.js'
import { createHonoServer, listenOn } from '../../app/http/server.js'
import { messageOf, RejectedError } from '../../app/model/entity/calls/outcome.js'
import type { Holdfast } from '../../client/types.js'
import { BoundedMap } from '../../common/base/bounded.js'
import { HoldfastError } from '../../common/base/errors.js'
import { silentLogger } from '../../common/base/ports.js'
import { isLoopback, parseAddress } from '../../common/process/addresses.js'
import { limitConnections } from '../../common/process/connection-limit.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Login } from '../../common/security/credentials.js'
import { CHALLENGE, withTls } from '../../common/security/http.js'
import { ActivityMonitor } from './activity/monitor.js'
import { readAssets } from './assets.js'
import { FigureHistory } from './figures.js'
import type { Content, Html } from './html.js'
import { note, PATHS, type Page, renderDocument, type Section } from './layout.js'
import { appPage, appsPage, logsPage } from './pages/apps.js'
import { clusterPage, hostsPage, nodePage } from './pages/cluster.js'
import { consumersPage, repairConsumer } from './pages/consumers.js'
import { dataPage } from './pages/data.js'
import { deadLettersPage, repairDeadLetter } from './pages/dead-letters.js'
import { entitiesPage, entityTypesPage, repairEntity } from './pages/entities.js'
import { entityPage } from './pages/entity.js'
import { callCommand, callPage, startPage, startRun } from './pages/forms.js'
import { indexPage, rebuildIndex } from './pages/indexes.js'
import { overviewPage } from './pages/overview.js'
import { placementPage, rangePage } from './pages/placement.js'
import { graphFile, repairRun, runPage } from './pages/run.js'
import { allRunsPage, retryRuns, runsPage, workflowsPage } from './pages/runs.js'
import { operateSchedule, schedulesPage } from './pages/schedules.js'
import type { ConsolePorts } from './ports.js'
import { type ConsoleMemory, ConsoleRequest } from './request.js'
import { ConsoleSessions } from './sessions.js'

type ConsoleContext = Context<{ Bindings: HttpBindings }>

type Form = Readonly<Record<string, string>>

interface Route {
  readonly section: Section
  /** The browser keeps refreshing the page, even after an error. */
  readonly isLive?: true
  get(request: ConsoleRequest): Promise<Page | { type: string; text: string }>
  /** Performs a form's action, and returns a confirmation message. */
  post?(request: ConsoleRequest): Promise<Content>
}

export const routes = new Map<string, Route>([
  ['/', { section: 'overview', get: overviewPage, isLive: true }],
  ['/cluster', { section: 'cluster', get: clusterPage, isLive: true }],
  [PATHS.node, { section: 'cluster', get: nodePage, isLive: true }],
  ['/placement', { section: 'placement', get: placementPage, isLive: true }],
  [PATHS.range, { section: 'placement', get: rangePage }],
  ['/hosts', { section: 'hosts', get: hostsPage, isLive: true }],
  ['/apps', { section: 'apps', get: appsPage, isLive: true }],
  [PATHS.app, { section: 'apps', get: appPage, isLive: true }],
  [PATHS.logs, { section: 'apps', get: logsPage, isLive: true }],
  ['/schedules', { section: 'schedules', get: schedulesPage, post: operateSchedule, isLive: true }],
  [PATHS.allRuns, { section: 'runs', get: allRunsPage, isLive: true }],
  ['/workflows', { section: 'workflows', get: workflowsPage, isLive: true }],
  [PATHS.runs, { section: 'workflows', get: runsPage, post: retryRuns, isLive: true }],
  [PATHS.start, { section: 'workflows', get: startPage, post: startRun }],
  [PATHS.run, { section: 'workflows', get: runPage, post: repairRun, isLive: true }],
  [PATHS.graph, { section: 'workflows', get: graphFile }],
  ['/entities', { section: 'entities', get: entityTypesPage, isLive: true }],
  [PATHS.entities, { section: 'entities', get: entitiesPage, post: repairEntity, isLive: true }],
  [PATHS.entity, { section: 'entities', get: entityPage, post: repairEntity, isLive: true }],
  [PATHS.index, { section: 'entities', get: indexPage, post: rebuildIndex, isLive: true }],
  [PATHS.call, { section: 'entities', get: callPage, post: callCommand }],
  [PATHS.deadLetters, { section: 'entities', get: deadLettersPage, post: repairDeadLetter, isLive: true }],
  ['/consumers', { section: 'consumers', get: consumersPage, post: repairConsumer, isLive: true }],
  ['/data', { section: 'data', get: dataPage }],
])

const HEADERS = {
  'Content-Security-Policy': [
    "default-src 'none'",
    "script-src 'self'",
    "connect-src 'self'",
    "style-src 'self'",
    "style-src-attr 'unsafe-inline'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join('; '),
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
 * @throws HoldfastError `INVALID_ARGUMENT` for a non-loopback address without TLS, or `UNAVAILABLE` if the address is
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
      'INVALID_ARGUMENT',
      `${problem}; use 127.0.0.1, and an SSH tunnel from elsewhere, or --certs with the certificate of a host`,
    )
  }
  const sessions = security && new ConsoleSessions(security.connect)
  const activity = new ActivityMonitor(ports)
  // What cannot be read leaves a gap in the charts.
  const history = new FigureHistory(ports.db, () => void activity.readAll().catch(() => {}))
  const { router } = new ConsoleHandler(ports, sessions, { figures: history.samples, activity })
  // Assets are the same for everyone, so they need no login.
  for (const { path, type, text } of await readAssets())
    router.get(path, () => new Response(text, { headers: { ...HEADERS, 'Content-Type': `${type}; charset=utf-8` } }))
  // The HTTP server's own limit refuses new connections, so a stranger's idle ones would lock operators out.
  const server = createHonoServer(router.fetch, { ...gatewayLimits, connectionsMax: Number.POSITIVE_INFINITY })
  const tlsAcceptor = withTls(server, security?.tls)
  limitConnections(server, CONNECTIONS_MAX, silentLogger)
  const listening = await listenOn(server, address, 'the console')
  history.start()
  return {
    url: `${tlsAcceptor ? 'https' : 'http'}://${listening}`,
    close() {
      history.close()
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
  readonly #memory: ConsoleMemory
  /** The outcomes of recent actions, each shown once. URLs carry only a random key, so a link cannot forge a notice. */
  readonly #notices = new BoundedMap<string, { readonly notice: Html; readonly form: Form }>(REQUESTS_MAX)
  #activeRequests = 0

  constructor(ports: ConsolePorts, sessions: ConsoleSessions | undefined, memory: ConsoleMemory) {
    this.#memory = memory
    this.#ports = ports
    this.#sessions = sessions
    for (const [path, route] of routes) this.router.all(path, (context) => this.#handle(context, route))
    this.router.notFound((context) => this.#handle(context))
  }

  async #handle(context: ConsoleContext, route?: Route): Promise<Response> {
    const { req, env } = context
    const noticeKey = req.query('notice') ?? ''
    const { notice, form } = this.#notices.get(noticeKey) ?? {}
    this.#notices.delete(noticeKey)
    const headers = new Headers(HEADERS)
    const respond = (status: number, content: Awaited<ReturnType<Route['get']>>) => {
      const { type, text } =
        'text' in content ? content : { type: 'text/html', text: renderDocument(content, route, notice) }
      headers.set('Content-Type', `${type}; charset=utf-8`)
      return new Response(text, { status, headers })
    }
    try {
      this.#activeRequests++
      if (this.#activeRequests > REQUESTS_MAX)
        throw new HoldfastError('OVERLOADED', 'too many pages are loading; try again')
      rejectCrossOrigin(env.incoming)
      if (route === undefined) throw new HoldfastError('NOT_FOUND', 'there is no such page')
      if (req.method === 'GET' || req.method === 'HEAD') return respond(200, await this.#asUser(req, route.get, form))
      if (req.method === 'POST' && route.post !== undefined) return await this.#submit(context, route.post)
      throw new HttpError(405, 'INVALID_ARGUMENT', 'expected GET')
    } catch (error) {
      const status =
        error instanceof RejectedError ? 404 : error instanceof HoldfastError ? toErrorResponse(error).status : 500
      // The form may have deleted what its page has shown.
      if (status === 404 && notice !== undefined)
        return respond(status, { title: 'Nothing is left here', isStatic: true, body: null })
      if (status === 401) headers.set(...CHALLENGE)
      const isStatic = [400, 401, 403].includes(status)
      return respond(status, { title: 'Cannot show this page', isStatic, body: errorNote(error) })
    } finally {
      this.#activeRequests--
    }
  }

  /** Runs a form's action and redirects back to its page, so that reloading does not repeat the action. */
  async #submit(context: ConsoleContext, action: NonNullable<Route['post']>): Promise<Response> {
    const outcome = await this.#asUser(context.req, async (request, form) => ({
      notice: await action(request).then((text) => note('good', text), errorNote),
      form,
    }))
    const key = randomUUID()
    this.#notices.set(key, outcome)
    const url = new URL(context.req.url)
    url.searchParams.set('notice', key)
    return context.redirect(url.pathname + url.search, 303)
  }

  /**
   * Calls a handler with the logged-in user's client. The body is read only after the login has succeeded. `submitted`
   * is the form that redirected to this page.
   */
  #asUser<T>(
    req: HonoRequest,
    handler: (request: ConsoleRequest, form: Form) => Promise<T>,
    submitted: Form = {},
  ): Promise<T> {
    const run = async (db: Holdfast) => {
      const form = req.method === 'POST' ? await readForm(req) : submitted
      const params = { ...form, ...req.query(), ...req.param() }
      return handler(new ConsoleRequest({ ...this.#ports, db }, params, this.#memory), form)
    }
    return this.#sessions?.withClient(req.header('authorization'), run) ?? run(this.#ports.db)
  }
}

async function readForm(req: HonoRequest): Promise<Form> {
  const { bodyBytesMax } = gatewayLimits
  if (Number(req.header('content-length')) <= bodyBytesMax)
    return Object.fromEntries(new URLSearchParams(await req.text()))
  throw new HoldfastError('TOO_LARGE', `expected a form with a Content-Length of at most ${bodyBytesMax}`)
}

function errorNote(error: unknown): Html {
  return note('bad', error instanceof HoldfastError ? `${error.code}: ${error.message}` : messageOf(error))
}
