/** Server setup shared by the HTTP gateway and the console. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Server as NetServer } from 'node:net'
import { getRequestListener, type HttpBindings } from '@hono/node-server'
import { HoldfastError } from '../../common/base/errors.js'
import { formatAddress, type HostPort } from '../../common/process/addresses.js'
import { messageOf } from '../entity/outcome.js'
import type { GatewayLimits } from './limits.js'

type ServerLimits = Pick<GatewayLimits, 'stallMs' | 'connectionsMax'>

/** Creates a Node server for a Hono handler. */
export function createHonoServer(
  handler: (request: Request, bindings: HttpBindings) => Response | Promise<Response>,
  limits: ServerLimits,
): Server {
  const listener = getRequestListener((request, bindings) => handler(request, bindings as HttpBindings), {
    // This is the user's process, so the global Request and Response must not be replaced.
    overrideGlobalObjects: false,
    // Node discards unread bodies. The adapter would close the connection, which can lose the error response.
    autoCleanupIncoming: false,
  })
  return createLimitedServer(listener, limits)
}

/** Creates a Node server with limits on connections and on the time to receive a request. */
export function createLimitedServer(
  listener: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
  { stallMs, connectionsMax }: ServerLimits,
): Server {
  const timeouts = { requestTimeout: stallMs, connectionsCheckingInterval: stallMs / 10 }
  const server = createServer(timeouts, (request, response) => void listener(request, response))
  server.maxConnections = connectionsMax
  return server
}

/** Starts listening, and returns the bound address as host:port. `name` identifies the server in the error. */
export async function listenOn(server: NetServer, { host, port }: HostPort, name: string): Promise<string> {
  await once(server.listen(port, host), 'listening').catch((cause: unknown) => {
    const message = `cannot start ${name}: ${messageOf(cause)}; choose another address`
    throw new HoldfastError('UNAVAILABLE', message, { cause })
  })
  return formatAddress({ host, port: (server.address() as AddressInfo).port })
}
