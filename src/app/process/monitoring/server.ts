import type { Server } from 'node:http'
import type { HttpBindings } from '@hono/node-server'
import { Hono } from 'hono'
import { realClock } from '../../../client/real-ports.js'
import type { Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Logger } from '../../../common/base/ports.js'
import type { HostPort } from '../../../common/process/addresses.js'
import { limitConnections } from '../../../common/process/connection-limit.js'
import { NodeLogger } from '../../../common/process/node-logger.js'
import { processMetrics } from '../../../common/process/process-metrics.js'
import type { ListenerTls, TlsAcceptor } from '../../../common/security/acceptor.js'
import type { Authenticate } from '../../../common/security/credentials.js'
import { CHALLENGE, credentialsOf, withTls } from '../../../common/security/http.js'
import { createHonoServer, listenOn } from '../../http/server.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import { openListenerSecurity } from '../security.js'
import type { Probes } from './probes.js'

export { PrometheusHostMetrics } from './prometheus.js'

const CONNECTIONS_MAX = 128
const LIMITS = {
  stallMs: 5_000,
  uploadMsMax: 5_000,
  uploadBytesPerSecondMin: 1_024,
  // The HTTP server's own limit refuses new connections, including probes. `limitConnections` closes old ones instead.
  connectionsMax: Number.POSITIVE_INFINITY,
}

interface MetricsServerDeps extends Probes {
  readonly logger: Logger
  readonly tls: ListenerTls | null
  readonly admit: Authenticate
}

/**
 * Creates the metrics server of a process that hosts no app, with the TLS of its client. Nodes identify scrapers on
 * behalf of an app, so a runner that may run only some apps must name one of them.
 */
export async function openMetricsServer(
  db: Holdfast,
  options: { app?: string | undefined; insecure: boolean; logger: Logger } & Pick<Probes, 'whyNotReady'>,
  render: () => Promise<string>,
) {
  const { app = 'any', insecure, whyNotReady } = options
  const logger = new NodeLogger(options.logger, () => null, realClock)
  const security = await openListenerSecurity(db, { app, hosts: [], insecure, logger })
  return new MetricsServer({ render }, { ...security, logger, whyNotReady })
}

/** Serves `/metrics` and the probes. As on a node, metrics need the `monitor` permission with TLS, and probes none. */
export class MetricsServer<Metrics extends { render(): Promise<string> }> {
  readonly metrics: Metrics
  readonly #deps: MetricsServerDeps
  readonly #server: Server
  #tlsAcceptor: TlsAcceptor | null = null

  constructor(metrics: Metrics, deps: MetricsServerDeps) {
    this.metrics = metrics
    this.#deps = deps
    // The health checks of some load balancers have no Host header.
    this.#server = createHonoServer(this.#createRoutes().fetch, LIMITS, { hostname: 'localhost' })
  }

  /** Starts listening, and returns the URL to scrape. */
  async listen(address: HostPort): Promise<string> {
    this.#tlsAcceptor = withTls(this.#server, this.#deps.tls)
    limitConnections(this.#server, CONNECTIONS_MAX, this.#deps.logger)
    const bound = await listenOn(this.#server, address, 'the metrics server')
    this.#server.on('error', (error) => this.#log(error))
    return `${this.#tlsAcceptor ? 'https' : 'http'}://${bound}/metrics`
  }

  close(): void {
    this.#server.close()
    this.#tlsAcceptor?.close()
    this.#server.closeAllConnections()
  }

  #createRoutes() {
    const { whyNotLive, whyNotReady } = this.#deps
    const processRegistry = processMetrics()
    return new Hono<{ Bindings: HttpBindings }>()
      .get('/metrics', async (c) => {
        // A pipelined request has no socket yet. Anyone could queue up such requests behind a slow password check.
        if (c.env.outgoing.socket === null) return c.text('pipelining is not supported\n', 503)
        const principal = await this.#deps.admit(credentialsOf(c.env.incoming))
        principal.requireAny(['monitor'])
        const sections = await Promise.all([this.metrics.render(), processRegistry.metrics()])
        return c.body(sections.join('\n'), 200, { 'content-type': processRegistry.contentType })
      })
      .get('/livez', (c) => {
        const reason = whyNotLive?.() ?? null
        return reason === null ? c.json({ live: true }) : c.json({ live: false, reason }, 503)
      })
      .get('/readyz/:app?', (c) => {
        if (whyNotReady === undefined) return c.notFound()
        const reason = whyNotReady(c.req.param('app'))
        return reason === null ? c.json({ ready: true }) : c.json({ ready: false, reason }, 503)
      })
      .notFound((c) => c.text(`available: GET /metrics, /livez${whyNotReady ? ', /readyz, /readyz/APP' : ''}\n`, 404))
      .onError((error, c) => {
        if (!(error instanceof HoldfastError)) {
          this.#log(error)
          return c.text('internal error\n', 500)
        }
        if (error.code === 'UNAUTHENTICATED') return c.text(`${error.message}\n`, 401, Object.fromEntries([CHALLENGE]))
        return c.text(`${error.message}\n`, error.code === 'PERMISSION_DENIED' ? 403 : 503)
      })
  }

  #log(error: unknown): void {
    this.#deps.logger.log('error', `the metrics server failed: ${messageOf(error)}`, { error })
  }
}
