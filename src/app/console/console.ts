/** The console: pages that are rendered here, with forms and without scripts. */

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text as readText } from 'node:stream/consumers'
import { HoldfastError } from '../../common/base/errors.js'
import type { Holdfast } from '../../client/types.js'
import { messageOf, RejectedError } from '../entity/outcome.js'
import { frontLimits } from '../http/limits.js'
import { HttpError, problemOf } from '../http/problems.js'
import { refuseForeign } from '../http/request.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Login } from '../../common/security/credentials.js'
import { CHALLENGE, withTls } from '../../common/security/http.js'
import { formatAddress, isLoopback, parseAddress } from '../../common/process/addresses.js'
import type { Html } from './html.js'
import { documentOf, note, type Page, type Section } from './layout.js'
import { clusterPage, hostsPage } from './pages/cluster.js'
import { consumersPage, repairConsumer } from './pages/consumers.js'
import { dataPage } from './pages/data.js'
import { entitiesPage, entityPage, unpark } from './pages/entities.js'
import { placementPage, rangePage } from './pages/placement.js'
import { graphFile, repairRun, runPage } from './pages/run.js'
import { retryRuns, runsPage } from './pages/runs.js'
import { type ConsolePorts, Visit } from './visit.js'
import { Visitors } from './visitors.js'

interface Route {
  readonly section: Section
  /** The browser loads it again every second, also after an error. */
  readonly isLive?: true
  get(visit: Visit): Promise<Page | { type: string; text: string }>
  /** Returns what it has done, as a sentence. */
  post?(visit: Visit): Promise<string>
}

export const routes = new Map<string, Route>([
  ['/', { section: 'cluster', get: clusterPage }],
  ['/cluster', { section: 'cluster', get: clusterPage }],
  ['/placement', { section: 'placement', get: placementPage, isLive: true }],
  ['/range', { section: 'placement', get: rangePage }],
  ['/hosts', { section: 'hosts', get: hostsPage }],
  ['/runs', { section: 'runs', get: runsPage, post: retryRuns }],
  ['/run', { section: 'runs', get: runPage, post: repairRun }],
  ['/graph', { section: 'runs', get: graphFile }],
  ['/entities', { section: 'entities', get: entitiesPage }],
  ['/entity', { section: 'entities', get: entityPage, post: unpark }],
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

/** For a cluster with TLS. */
export interface ConsoleSecurity {
  /** Null: plain HTTP, on loopback. */
  readonly tls: ListenerTls | null
  connect(login: Login): Promise<Holdfast>
}

/** @throws HoldfastError PERMISSION_DENIED, for an address outside loopback without TLS; UNAVAILABLE, if it is in use. */
export async function startConsole(
  ports: ConsolePorts,
  listen: string,
  security?: ConsoleSecurity,
): Promise<RunningConsole> {
  const { host, port } = parseAddress('the address of the console', listen)
  if (!isLoopback(host) && !security?.tls) {
    const problem = `${listen} is outside loopback, and whoever reaches the console can read all data and change runs`
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `${problem}; use 127.0.0.1, and an SSH tunnel from elsewhere, or --certs with the certificate of a host`,
    )
  }
  const visitors = security && new Visitors(security.connect)
  const pages = new Pages(ports, visitors)
  const server = createServer(
    { requestTimeout: frontLimits.stallMs },
    (request, response) => void pages.attend(request, response),
  )
  const secured = withTls(server, security?.tls)
  server.maxConnections = CONNECTIONS_MAX
  await once(server.listen(port, host), 'listening').catch((cause: unknown) => {
    throw new HoldfastError('UNAVAILABLE', `the console: ${messageOf(cause)}; choose another address`, { cause })
  })
  return {
    url: `${secured ? 'https' : 'http'}://${formatAddress({ host, port: (server.address() as AddressInfo).port })}`,
    close() {
      server.close().closeAllConnections()
      secured?.close()
      visitors?.close()
    },
  }
}

class Pages {
  readonly #ports: ConsolePorts
  /** How the last actions ended, until the pages after them are fetched. Not in the URL, which anybody can make up. */
  readonly #notices = new Map<string, Html>()
  readonly #visitors: Visitors | undefined
  #open = 0

  constructor(ports: ConsolePorts, visitors: Visitors | undefined) {
    this.#visitors = visitors
    this.#ports = ports
  }

  async attend(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [, path = '', query] = /^([^?]*)(.*)$/.exec(request.url ?? '') ?? []
    const route = routes.get(path)
    const params = new URLSearchParams(query)
    const notice = this.#notices.get(params.get('notice') ?? '')
    this.#notices.delete(params.get('notice') ?? '')
    const send = (status: number, made: Awaited<ReturnType<Route['get']>>) => {
      const { type, text } =
        'text' in made ? made : { type: 'text/html', text: documentOf(made, route?.section, notice) }
      if (route?.isLive) response.setHeader('Refresh', 1)
      response.writeHead(status, { ...HEADERS, 'Content-Type': `${type}; charset=utf-8` }).end(text)
    }
    try {
      if (++this.#open > REQUESTS_MAX) throw new HoldfastError('OVERLOADED', 'too many pages are loading; try again')
      refuseForeign(request)
      if (route === undefined) throw new HttpError(404, 'INVALID_ARGUMENT', 'there is no such page')
      if (request.method === 'GET' || request.method === 'HEAD')
        return send(200, await this.#asVisitor(request, (ports) => route.get(new Visit(ports, params))))
      if (request.method !== 'POST' || route.post === undefined)
        throw new HttpError(405, 'INVALID_ARGUMENT', 'expected GET')
      const act = async (ports: ConsolePorts) =>
        this.#act(route.post!, new Visit(ports, new URLSearchParams([...params, ...(await readForm(request))])))
      params.set('notice', await this.#asVisitor(request, act))
      // So that loading the page again does not repeat the action.
      response.writeHead(303, { Location: `${path}?${params}` }).end()
    } catch (error) {
      const status = error instanceof RejectedError ? 404 : error instanceof HoldfastError ? problemOf(error).status : 500
      if (status === 401) response.setHeader(...CHALLENGE)
      send(status, { title: "This can't be shown", body: noteOf(error) })
    } finally {
      this.#open--
    }
  }

  #asVisitor<T>({ headers }: IncomingMessage, action: (ports: ConsolePorts) => Promise<T>): Promise<T> {
    return this.#visitors?.as(headers.authorization, (db) => action({ ...this.#ports, db })) ?? action(this.#ports)
  }

  /** Returns the key of its notice. */
  async #act(post: NonNullable<Route['post']>, visit: Visit): Promise<string> {
    const key = randomUUID()
    this.#notices.set(key, await post(visit).then((done) => note('good', done), noteOf))
    if (this.#notices.size > REQUESTS_MAX) this.#notices.delete(this.#notices.keys().next().value!)
    return key
  }
}

async function readForm(request: IncomingMessage): Promise<URLSearchParams> {
  if (Number(request.headers['content-length']) <= frontLimits.bodyBytesMax)
    return new URLSearchParams(await readText(request))
  throw new HoldfastError('TOO_LARGE', `expected a form with a Content-Length of at most ${frontLimits.bodyBytesMax}`)
}

function noteOf(error: unknown): Html {
  return note('bad', error instanceof HoldfastError ? `${error.code}: ${error.message}` : messageOf(error))
}
