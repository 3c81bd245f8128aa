import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { HoldfastError } from '../common/base/errors.js'
import type { Logger } from '../common/base/ports.js'
import type { ListenerTls } from '../common/security/acceptor.js'
import type { Authenticate } from '../common/security/credentials.js'
import { CHALLENGE, credentialsOf, withTls } from '../common/security/http.js'
import { firstSilent } from '../common/grpc/listener.js'
import { formatAddress, type HostPort } from '../common/process/addresses.js'
import type { Readiness } from './health.js'

/** Enough for monitoring. Above it a connection that never sent data is closed, or else the oldest. */
const CONNECTIONS_MAX = 128
const REQUEST_MS_MAX = 5_000
const HEADER_BYTES_MAX = 8 * 1024
const READY_RANGES_MAX = 100

export interface HttpPages {
  /** Whether the loop that drives the replicas is running. */
  live(): Promise<boolean>
  ready(): Readiness
  metrics(): Promise<string>
  readonly metricsType: string
}

export interface HttpServer {
  /** host:port that it listens on. */
  readonly address: string
  close(): Promise<void>
}

/** The right that each path needs. Probes show no credentials. */
export const MONITORING_RIGHTS = { '/livez': null, '/readyz': null, '/metrics': 'monitor' } as const

interface Parts {
  readonly logger: Logger
  readonly tls: ListenerTls | null
  readonly authenticate: Authenticate
}

/** Starts the HTTP server for monitoring: /livez, /readyz, /metrics. Rejects with the error of `listen`. */
export async function startHttp(
  asked: HostPort,
  pages: HttpPages,
  { logger, tls, authenticate }: Parts,
): Promise<HttpServer> {
  const server = createServer(
    { maxHeaderSize: HEADER_BYTES_MAX, requestTimeout: REQUEST_MS_MAX },
    (request, answer) => {
      serve(request, answer, pages, authenticate).catch((error: unknown) => {
        if (error instanceof HoldfastError) return refuse(answer, error)
        logger.log('error', `http: ${request.url} failed`, { error: String(error) })
        send(answer, 500, 'text/plain', 'internal error\n')
      })
    },
  )
  const secured = withTls(server, tls)
  const open = new Set<Socket>()
  server.on('connection', (socket) => {
    open.add(socket)
    socket.once('close', () => open.delete(socket))
    if (open.size > CONNECTIONS_MAX) (firstSilent(open) ?? open.values().next().value!).destroy()
  })
  server.headersTimeout = REQUEST_MS_MAX
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(asked.port, asked.host, () => {
      server.off('error', reject)
      resolve()
    })
  }).catch((error: unknown) => {
    secured?.close()
    throw error
  })
  server.on('error', (error) => logger.log('error', `http listener failed: ${error.message}`))
  const bound = server.address()
  const port = typeof bound === 'object' && bound !== null ? bound.port : asked.port
  return {
    address: formatAddress({ host: asked.host, port }),
    close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()))
      secured?.close()
      server.closeAllConnections()
      return closed
    },
  }
}

async function serve(
  request: IncomingMessage,
  answer: ServerResponse,
  pages: HttpPages,
  authenticate: Authenticate,
): Promise<void> {
  const path = (request.url ?? '').split('?')[0]
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    answer.setHeader('allow', 'GET, HEAD')
    return send(answer, 405, 'text/plain', 'only GET and HEAD\n')
  }
  switch (path) {
    case '/livez': {
      const live = await pages.live()
      return sendJson(answer, live, { live, ...(live ? {} : { reason: 'the main loop has not run for seconds' }) })
    }
    case '/readyz': {
      const readiness = pages.ready()
      return sendJson(answer, readiness.ready, shortened(readiness))
    }
    case '/metrics': {
      // Else a stranger could pile them up behind a secret that waits to be checked.
      if (answer.socket === null) throw new HoldfastError('OVERLOADED', 'the answer to the last request is not out yet')
      const principal = await authenticate(credentialsOf(request))
      principal.requireAny([MONITORING_RIGHTS[path]])
      return send(answer, 200, pages.metricsType, await pages.metrics())
    }
    default:
      return send(answer, 404, 'text/plain', 'available: /livez, /readyz, /metrics\n')
  }
}

function refuse(answer: ServerResponse, { code, message }: HoldfastError): void {
  if (code === 'UNAUTHENTICATED') answer.setHeader(...CHALLENGE)
  send(answer, code === 'UNAUTHENTICATED' ? 401 : code === 'PERMISSION_DENIED' ? 403 : 503, 'text/plain', `${message}\n`)
}

function shortened(readiness: Readiness): object {
  if (readiness.ready || readiness.ranges === undefined) return readiness
  return { ...readiness, ranges: readiness.ranges.slice(0, READY_RANGES_MAX), rangeCount: readiness.ranges.length }
}

function sendJson(answer: ServerResponse, isWell: boolean, body: object): void {
  send(answer, isWell ? 200 : 503, 'application/json', `${JSON.stringify(body)}\n`)
}

function send(answer: ServerResponse, status: number, type: string, body: string): void {
  answer.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) })
  // A reply to HEAD has the length of the body, but no body.
  answer.end(answer.req.method === 'HEAD' ? undefined : body)
}

/** @throws HoldfastError if the HTTP address equals another listener's. */
export function refuseSharedPort(http: HostPort | null, others: Readonly<Record<string, HostPort>>): void {
  if (http === null || http.port === 0) return
  for (const [name, other] of Object.entries(others)) {
    if (formatAddress(other) !== formatAddress(http)) continue
    throw new HoldfastError('INVALID_ARGUMENT', `http and ${name} are both ${formatAddress(http)}: they must differ`)
  }
}
