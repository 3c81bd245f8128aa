/** Adapts the HTTP service to web frameworks. Their types are structural, so that none of them is a dependency. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Server } from 'node:net'
import { invalidArgument } from '../../common/base/arguments.js'
import { definitionOf } from '../model/entity/definition.js'
import { CLIENT_PATH } from './client-route.js'
import type { HttpService, RequestLine } from './service.js'
import { SOCKET_PATH } from './socket/upgrades.js'
import { FetchTransport, type NodeRequest, NodeTransport } from './transport.js'

/** The options of {@link HttpHandler.attach}. */
export interface AttachOptions {
  /**
   * The entity types and workflows that sockets may use. A socket's requests have no URL, so middleware on a path such as
   * `/api/payroll` never sees them. List only what `authenticate` and `authorize` protect by themselves.
   */
  readonly bypassRouteMiddleware: readonly { readonly type: string }[]
}

/** Serves the exposed parts of an app inside your own server. All other requests are left to that server. */
export interface HttpHandler {
  /** A standard fetch handler. It responds with 404 to a request for a route that is not exposed. */
  readonly fetch: (request: Request, native?: unknown) => Promise<Response>
  /**
   * A `node:http` listener and Express middleware: `server.use(api.node)`. Mount it before `express.json()`, which by
   * default refuses an input or signal that is not an object or array.
   */
  readonly node: (request: IncomingMessage, response: ServerResponse, next?: () => void) => void
  /** A Fastify plugin: `server.register(api.fastify)`. Closing the server closes the handler. */
  readonly fastify: (instance: unknown) => Promise<void>
  /** A Hono middleware: `server.use(api.hono)`. */
  readonly hono: (
    context: { readonly req: { readonly raw: Request; arrayBuffer(): Promise<ArrayBuffer> } },
    next: () => Promise<void>,
  ) => Promise<Response | undefined>
  /**
   * Lets the client of `holdfast/browser` open its WebSocket. Mount the handler as well: the handshake passes through
   * your middleware like any request. The server's other WebSockets keep working.
   *
   * @param server - The result of Express's `listen` or of Hono's `serve`, or the property `server` of Fastify.
   * @throws HoldfastError `INVALID_ARGUMENT` unless it is a server of Node, and all that is listed is exposed.
   */
  attach(server: Server, options: AttachOptions): void
  /** Returns the OpenAPI 3.1 description of the routes. */
  openapi(): object
  /** Ends all streams and sockets, and waits up to 10 s for requests in flight. Later ones get 503. `app.close()` calls this. */
  close(): Promise<void>
}

interface FastifyReply {
  readonly raw: ServerResponse
  getHeaders(): Record<string, string>
  hijack(): void
  callNotFound(): void
}

interface FastifyInstance {
  readonly prefix: string
  hasRoute(route: { method: string; url: string }): boolean
  removeAllContentTypeParsers(): void
  addContentTypeParser(type: string, parser: () => Promise<void>): void
  addHook(name: 'preClose', hook: () => Promise<void>): void
  route(options: {
    method: string[]
    url: string
    handler(request: { raw: NodeRequest }, reply: FastifyReply): void
  }): void
}

export function createHandler(service: HttpService): HttpHandler {
  const fetch: HttpHandler['fetch'] = (request, native) => {
    const transport = new FetchTransport(request, native)
    const line = fetchRequestLine(request)
    void service.serve(transport, service.match(line) ?? service.fallback(line))
    return transport.response
  }
  return {
    fetch,
    node(request, response, next) {
      const line = nodeRequestLine(request)
      const respond = service.match(line)
      if (respond === null && next !== undefined) next()
      else void service.serve(new NodeTransport(request, response), respond ?? service.fallback(line))
    },
    fastify: async (instance) => registerWithFastify(service, instance as FastifyInstance),
    async hono(context, next) {
      const { raw } = context.req
      if (service.match(fetchRequestLine(raw)) === null) return void (await next())
      if (!raw.bodyUsed) return fetch(raw, context)
      // Hono keeps a body that earlier middleware has read.
      const { url, method, headers, signal } = raw
      return fetch(new Request(url, { method, headers, signal, body: await context.req.arrayBuffer() }), context)
    },
    attach(server, options) {
      if (!(server instanceof Server))
        throw invalidArgument('the server', server, 'an http.Server, such as the result of listen() or fastify.server')
      service.restrictSockets(socketTypesOf(options))
      service.upgrades.attach(server)
    },
    openapi: () => service.openapi(),
    close: () => service.close(),
  }
}

function socketTypesOf(options: AttachOptions | undefined): string[] {
  const listed = options?.bypassRouteMiddleware
  if (Array.isArray(listed)) return listed.map((each) => definitionOf(each, 'an item of bypassRouteMiddleware').type)
  const expected =
    'the entity types and workflows that sockets may use, although middleware on their routes does not run'
  throw invalidArgument('the option bypassRouteMiddleware of attach', listed, expected)
}

/** Registers real routes, and a wildcard only for assets, so that the server's hooks run and its own routes are unaffected. */
function registerWithFastify(service: HttpService, fastify: FastifyInstance): void {
  // This affects only the plugin's routes. Fastify's parser would round large integers.
  fastify.removeAllContentTypeParsers()
  fastify.addContentTypeParser('*', async () => {})
  fastify.addHook('preClose', () => service.close())
  const urls = new Set(service.routes.map(({ path }) => service.basePath + path))
  for (const url of [service.basePath + SOCKET_PATH, service.basePath + CLIENT_PATH]) {
    // As in other frameworks, the first of several handlers at one path serves these.
    if (!fastify.hasRoute({ method: 'GET', url: fastify.prefix.replace(/\/$/, '') + url })) urls.add(url)
  }
  if (service.assets !== null) urls.add('/*')
  for (const url of urls) {
    fastify.route({
      // Fastify's CORS plugin has a wildcard route for OPTIONS. The service answers a wrong method with 405.
      method: url === '/*' ? ['GET'] : ['OPTIONS', 'GET', 'POST', 'PUT', 'PATCH', 'DELETE'],
      url,
      handler(request, reply) {
        const respond = service.match({ ...nodeRequestLine(request.raw), mountPath: fastify.prefix.replace(/\/$/, '') })
        if (respond === null) return void reply.callNotFound()
        reply.hijack()
        for (const [name, value] of Object.entries(reply.getHeaders())) reply.raw.setHeader(name, value)
        void service.serve(new NodeTransport(request.raw, reply.raw, request), respond)
      },
    })
  }
}

export function nodeRequestLine({ method = '', baseUrl = '', url, headers }: NodeRequest): RequestLine {
  const intended = method === 'OPTIONS' ? headers['access-control-request-method'] : null
  return { method: intended ?? method, target: baseUrl + url, mountPath: baseUrl }
}

function fetchRequestLine({ method, url, headers }: Request): RequestLine {
  const { pathname, search } = new URL(url)
  const intended = method === 'OPTIONS' ? headers.get('access-control-request-method') : null
  return { method: intended ?? method, target: pathname + search, mountPath: '' }
}
