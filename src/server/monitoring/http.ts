import { createServer } from 'node:http'
import { getRequestListener, type HttpBindings } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import { HoldfastError } from '../../common/base/errors.js'
import type { Logger } from '../../common/base/ports.js'
import { formatAddress, type HostPort } from '../../common/process/addresses.js'
import { limitConnections } from '../../common/process/connection-limit.js'
import { processMetrics } from '../../common/process/process-metrics.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Authenticate } from '../../common/security/credentials.js'
import { CHALLENGE, credentialsOf, withTls } from '../../common/security/http.js'
import type { Readiness } from './readiness.js'

const REQUEST_MS_MAX = 5_000
const HEADER_BYTES_MAX = 8 * 1024
/** The response of /readyz lists at most this many ranges. */
const READY_RANGES_MAX = 100

export interface MonitoringSource {
  /** Whether the loop that drives the replicas is running. */
  live(): Promise<boolean>
  ready(): Readiness
  metrics(): Promise<string>
}

export interface MonitoringServer {
  /** The host:port that the server listens on. */
  readonly address: string
  close(): Promise<void>
}

/** The permission that each path requires. Probes require none, because orchestrators send no credentials. */
export const MONITORING_PERMISSIONS = { '/livez': null, '/readyz': null, '/metrics': 'monitor' } as const

interface MonitoringServerDeps {
  readonly logger: Logger
  readonly tls: ListenerTls | null
  readonly authenticate: Authenticate
  /** Above this limit, the server closes an old connection for each new one. */
  readonly connectionsMax: number
}

/** Starts the HTTP server for monitoring: /livez, /readyz, /metrics. Rejects with the error of `listen`. */
export async function startMonitoringServer(
  address: HostPort,
  source: MonitoringSource,
  { logger, tls, authenticate, connectionsMax }: MonitoringServerDeps,
): Promise<MonitoringServer> {
  const listener = getRequestListener(createRoutes(source, authenticate, logger).fetch, {
    // The node may be embedded in the user's process, whose global Request and Response must not be replaced.
    overrideGlobalObjects: false,
    // The fallback for requests without a Host header, such as the health checks of some load balancers.
    hostname: 'localhost',
  })
  const server = createServer(
    { maxHeaderSize: HEADER_BYTES_MAX, requestTimeout: REQUEST_MS_MAX },
    (request, response) => void listener(request, response),
  )
  const tlsAcceptor = withTls(server, tls)
  limitConnections(server, connectionsMax, logger)
  server.headersTimeout = REQUEST_MS_MAX
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(address.port, address.host, () => {
      server.off('error', reject)
      resolve()
    })
  }).catch((error: unknown) => {
    tlsAcceptor?.close()
    throw error
  })
  server.on('error', (error) => logger.log('error', `http listener failed: ${error.message}`))
  const bound = server.address()
  const port = typeof bound === 'object' && bound !== null ? bound.port : address.port
  return {
    address: formatAddress({ host: address.host, port }),
    close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()))
      tlsAcceptor?.close()
      server.closeAllConnections()
      return closed
    },
  }
}

function createRoutes(source: MonitoringSource, authenticate: Authenticate, logger: Logger) {
  const processRegistry = processMetrics()
  return new Hono<{ Bindings: HttpBindings }>()
    .get('/livez', async (c) => {
      const live = await source.live()
      return probeResponse(c, live, live ? { live } : { live, reason: 'the main loop has not run for seconds' })
    })
    .get('/readyz', (c) => {
      const readiness = source.ready()
      return probeResponse(c, readiness.ready, truncateRanges(readiness))
    })
    .get('/metrics', async (c) => {
      // Reject HTTP pipelining, with which anyone could queue up requests behind a slow password check. Node assigns no
      // socket to a response while an earlier response on the same connection is pending.
      if (c.env.outgoing.socket === null)
        throw new HoldfastError('OVERLOADED', 'pipelining is not supported: wait for the previous response')
      const principal = await authenticate(credentialsOf(c.env.incoming))
      principal.requireAny([MONITORING_PERMISSIONS['/metrics']])
      const sections = await Promise.all([source.metrics(), processRegistry.metrics()])
      return c.body(sections.join('\n'), 200, { 'content-type': processRegistry.contentType })
    })
    .get('*', (c) => c.text('available: /livez, /readyz, /metrics\n', 404))
    .all('*', (c) => c.text('only GET and HEAD\n', 405, { allow: 'GET, HEAD' }))
    .onError((error, c) => {
      if (!(error instanceof HoldfastError)) {
        logger.log('error', `http: ${c.req.path} failed`, { error: String(error) })
        return c.text('internal error\n', 500)
      }
      if (error.code === 'UNAUTHENTICATED') return c.text(`${error.message}\n`, 401, Object.fromEntries([CHALLENGE]))
      return c.text(`${error.message}\n`, error.code === 'PERMISSION_DENIED' ? 403 : 503)
    })
}

function truncateRanges(readiness: Readiness): object {
  if (readiness.ready || readiness.ranges === undefined) return readiness
  return { ...readiness, ranges: readiness.ranges.slice(0, READY_RANGES_MAX), rangeCount: readiness.ranges.length }
}

function probeResponse(c: Context, isHealthy: boolean, body: object): Response {
  return c.body(`${JSON.stringify(body)}\n`, isHealthy ? 200 : 503, { 'content-type': 'application/json' })
}

/** @throws HoldfastError INVALID_ARGUMENT if the HTTP address is also that of another listener. */
export function checkDistinctPort(http: HostPort | null, others: Readonly<Record<string, HostPort>>): void {
  if (http === null || http.port === 0) return
  for (const [name, other] of Object.entries(others)) {
    if (formatAddress(other) !== formatAddress(http)) continue
    throw new HoldfastError('INVALID_ARGUMENT', `http and ${name} are both ${formatAddress(http)}: they must differ`)
  }
}
