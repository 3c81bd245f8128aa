/** Server setup shared by the HTTP gateway and the console. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Server as NetServer } from 'node:net'
import { getRequestListener, type HttpBindings } from '@hono/node-server'
import { realClock } from '../../client/real-ports.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import { formatAddress, type HostPort } from '../../common/process/addresses.js'
import { messageOf } from '../model/entity/calls/outcome.js'
import { every } from '../runtime/base/timing.js'
import type { GatewayLimits } from './limits.js'

type ServerLimits = Pick<GatewayLimits, 'stallMs' | 'uploadBytesPerSecondMin' | 'uploadMsMax' | 'connectionsMax'>

interface ServerDeps {
  readonly clock: Clock
  readonly limits: ServerLimits
}

const CHECKS_PER_STALL = 10
/** Beyond Node's default of 511, the kernel would drop the connections of a crowd, which try again only after seconds. */
const ACCEPT_BACKLOG = 4_096

/** Creates a Node server for a Hono handler. With `hostname`, it also serves requests without a Host header. */
export function createHonoServer(
  handler: (request: Request, bindings: HttpBindings) => Response | Promise<Response>,
  limits: ServerLimits,
  options: { readonly hostname?: string } = {},
): Server {
  const listener = getRequestListener((request, bindings) => handler(request, bindings as HttpBindings), {
    ...options,
    // This is the user's process, so the global Request and Response must not be replaced.
    overrideGlobalObjects: false,
    // Node discards unread bodies. The adapter would close the connection, which can lose the error response.
    autoCleanupIncoming: false,
  })
  return createLimitedServer(listener, { clock: realClock, limits })
}

/** Creates a Node server with limits on connections and on the time to receive a request. */
export function createLimitedServer(
  listener: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
  { clock, limits }: ServerDeps,
): Server {
  const timeouts = {
    headersTimeout: limits.stallMs,
    requestTimeout: limits.uploadMsMax,
    connectionsCheckingInterval: limits.stallMs / CHECKS_PER_STALL,
  }
  const server = createServer(timeouts, (request, response) => {
    const hasBody = 'content-length' in request.headers || 'transfer-encoding' in request.headers
    if (hasBody) closeIfBodyStalls(request, response, { clock, limits })
    void listener(request, response)
  })
  server.maxConnections = limits.connectionsMax
  return server
}

/**
 * Closes a connection whose body arrives too slowly. The client starts with `stallMs` of credit. Elapsed time uses the
 * credit up, and every `uploadBytesPerSecondMin` bytes earn back one second. This polls the socket's byte counter,
 * because a listener for data would take the body away from the handler.
 */
function closeIfBodyStalls(request: IncomingMessage, response: ServerResponse, { clock, limits }: ServerDeps): void {
  const { stallMs, uploadBytesPerSecondMin } = limits
  const { socket } = request
  const intervalMs = stallMs / CHECKS_PER_STALL
  let creditMs = stallMs
  let bytesRead = socket.bytesRead
  const stop = every(clock, intervalMs, () => {
    if (request.complete || socket.destroyed) return stop()
    // The client cannot send more while the handler leaves a full buffer unread.
    if (request.readableLength >= request.readableHighWaterMark) return
    const earnedMs = ((socket.bytesRead - bytesRead) * 1_000) / uploadBytesPerSecondMin
    bytesRead = socket.bytesRead
    creditMs = Math.min(stallMs, creditMs - intervalMs + earnedMs)
    if (creditMs > 0) return
    // The handler may still use the response object, so write the 408 straight to the socket. Skip it if it would land
    // inside a response: this one, or an earlier one, during which `response.socket` is null.
    if (response.socket !== null && !response.headersSent)
      socket.write('HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n')
    socket.destroy()
  })
  request.once('close', stop)
}

/** Starts listening, and returns the bound address as host:port. `name` identifies the server in the error. */
export async function listenOn(server: NetServer, { host, port }: HostPort, name: string): Promise<string> {
  await once(server.listen(port, host, ACCEPT_BACKLOG), 'listening').catch((cause: unknown) => {
    const message = `cannot start ${name}: ${messageOf(cause)}; choose another address`
    throw new HoldfastError('UNAVAILABLE', message, { cause })
  })
  return formatAddress({ host, port: (server.address() as AddressInfo).port })
}
