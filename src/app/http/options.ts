import type { Holdfast } from '../../client/types.js'
import type { ExpectedType } from '../../common/base/arguments.js'
import type { Duration } from '../../common/base/duration.js'
import type { Instant } from '../../common/base/instant.js'
import type { App } from '../model/app-types.js'
import type { ClientLimits } from './admission/client-limits.js'
import type { Exposure } from './expose.js'
import type { WrappedNodeHandler } from './node-handler.js'

/**
 * The result of `authenticate`: the caller's name, which cannot contain "/", or null for an anonymous caller. With
 * `expiresAt`, in milliseconds since the Unix epoch, the caller's streams end at that time.
 */
export type Authentication = string | null | { readonly caller: string; readonly expiresAt: number | Instant }

/** What both `authenticate` and `fetch` get with a request. */
export interface RequestContext {
  /** Calls entities and starts runs. Such calls have no `ctx.caller`, unless you use a handle's `as`. */
  readonly app: App
  /** The app's client of the store. */
  readonly db: Holdfast
  /**
   * The client's IP address, after any `trustedProxies`. It is null only in your own server, if that does not tell it, as
   * in `api.fetch(request)` without a second argument.
   */
  readonly address: string | null
}

/**
 * The second argument of the `authenticate` option.
 *
 * @example
 * ```ts
 * app.httpHandler({ authenticate: (_, { native }: AuthenticateContext<{ user?: string }>) => native.user ?? null })
 * ```
 */
export interface AuthenticateContext<Native = unknown> extends RequestContext {
  /**
   * The request object of Node, Express or Fastify, or the context of Hono, where middleware may have left a user.
   * Middleware runs only once for a socket or stream. So if you name their caller after reading this, they get
   * `UNAVAILABLE`, unless it has a session of express-session or \@fastify/session, or you return an `expiresAt`.
   */
  readonly native: Native
}

/** Lets the web pages of other sites use the API. */
export interface CorsOptions {
  /** Origins such as `'https://app.example.com'`, or `['*']` for every site. */
  readonly origins: readonly string[]
  /**
   * Whether those pages may send cookies. It cannot be combined with `'*'`.
   * @defaultValue false
   */
  readonly credentials?: boolean | undefined
  /**
   * Whether those pages may open sockets although `credentials` is false. A browser sends its cookies with every
   * handshake. Holdfast hides them from your code, but a login proxy in front of it would accept them, so set this only if
   * no proxy decides who may use the app.
   * @defaultValue false
   */
  readonly sockets?: boolean | undefined
}

/** The options of `app.httpHandler`. */
export interface HttpHandlerOptions {
  /**
   * What to serve, as results of `expose()` and `exposeList()`.
   * @defaultValue nothing
   */
  readonly expose?: readonly Exposure[] | undefined
  /**
   * A prefix of all routes, such as `'/api'`. It follows the mount path of Express or the `prefix` of Fastify.
   * @defaultValue none
   */
  readonly basePath?: string | undefined
  /**
   * Identifies the caller from a request's headers or URL. Throw `RejectedError` to respond with 403, or with 401 if
   * its code is `UNAUTHENTICATED`. Commands and `perCaller` views see the name as `ctx.caller`. For an
   * open stream it is called again every five seconds, and the stream ends unless it returns the same name.
   *
   * The {@link AuthenticateContext} has `db` and `app`, to look up a session or an API key. To use its `native`, declare that type.
   * @defaultValue a gateway with TLS serves only users of the cluster, under their names; otherwise null
   */
  readonly authenticate?:
    | ((request: Request, context: AuthenticateContext<never>) => Authentication | Promise<Authentication>)
    | undefined
  /**
   * The query parameters that `authenticate` or your middleware reads, such as `['token']`. Any other one that a route
   * does not take gets 400.
   * @defaultValue none
   */
  readonly queryParameters?: readonly string[] | undefined
  /**
   * The origins at which browsers reach this server through a reverse proxy, such as `'https://shop.example.com'`.
   * @defaultValue only the origin that the Host header names
   */
  readonly publicOrigins?: readonly string[] | undefined
  /**
   * The addresses or subnets of your reverse proxies, such as `['127.0.0.1', '10.0.0.0/8']`. Each must append its client's
   * address to `X-Forwarded-For`. Its `X-Forwarded-Proto` becomes the scheme of `request.url`. A runner's port need not be listed.
   * @defaultValue `X-Forwarded-For` is ignored
   */
  readonly trustedProxies?: readonly string[] | undefined
  /**
   * What each caller and each address may use, such as `{ perCaller: { callsPerSecond: 20 } }`.
   * @defaultValue limits that suit the open internet, and an office behind one address
   */
  readonly clientLimits?: ClientLimits | undefined
  /**
   * The other sites whose web pages may use the API, the assets, and a gateway's `fetch`.
   * @defaultValue requests from other sites get 403
   */
  readonly cors?: CorsOptions | undefined
  /**
   * A stream ends after this time, from `'1s'` to `'24d'`. The browser then resumes it with a new request, which
   * passes through your server's own authentication again.
   * @defaultValue `'5m'`
   */
  readonly maxStreamDuration?: Duration | undefined
  /**
   * Serves an OpenAPI 3.1 description of the routes at `/-/openapi.json`, to everybody whom `authenticate` accepts.
   * @defaultValue false
   */
  readonly openapi?: boolean | undefined
  /**
   * A folder whose files are served to everybody, such as `new URL('public', import.meta.url)`. Their paths do not
   * start with `basePath`, and `/` serves `index.html`. Hidden files, and links that leave the folder, are not served.
   * @defaultValue no files are served
   */
  readonly assets?: URL | string | undefined
}

/** The second argument of the `fetch` option. */
export interface FetchContext extends RequestContext {
  /**
   * Identifies this request's caller as the exposed routes do, and returns its name, or null if it is anonymous.
   *
   * @throws HoldfastError `UNAUTHENTICATED` or `PERMISSION_DENIED`, which become 401 and 403 unless you catch them.
   */
  readonly authenticate: () => Promise<string | null>
}

/**
 * Answers a request with a response.
 * @inline
 */
export type FetchHandler = (request: Request, context: FetchContext) => Response | Promise<Response>

/** The options of `createApp` that configure the gateway, an HTTP server for programs that have none of their own. */
export interface HttpOptions extends HttpHandlerOptions {
  /**
   * The `host:port` on which to serve what `expose` lists. Port 0 picks a free port. If the client was connected with
   * `certs`, the gateway uses HTTPS and checks permissions. Otherwise the address must be a loopback address.
   * @defaultValue no HTTP gateway
   */
  readonly http?: string | undefined
  /**
   * Handles the requests that match no exposed route or asset, such as logins and webhooks. The function decides who
   * may do what: nobody is authenticated first, and its calls pass no `authorize`. If it throws, the client gets the
   * status that an exposed route would give. A body can have 2 MiB. For an Express app, or for larger bodies, pass the
   * result of {@link fromNodeHandler}.
   * @defaultValue responds with 404
   * @example
   * ```ts
   * defineApp({ fetch: async (_, { authenticate }) => Response.json({ user: await authenticate() }) })
   * ```
   */
  readonly fetch?: FetchHandler | WrappedNodeHandler | undefined
}

export const HANDLER_OPTION_TYPES = {
  expose: 'an array or undefined',
  basePath: 'a string or undefined',
  authenticate: 'a function or undefined',
  queryParameters: 'an array of strings or undefined',
  publicOrigins: 'an array of strings or undefined',
  trustedProxies: 'an array of strings or undefined',
  clientLimits: 'an object or undefined',
  cors: 'an object or undefined',
  maxStreamDuration: 'a duration or undefined',
  openapi: 'true or false or undefined',
  assets: 'a string or an object or undefined',
} as const satisfies Record<keyof HttpHandlerOptions, ExpectedType>

/** The options of the gateway, other than its address. */
export const HTTP_OPTION_TYPES = {
  ...HANDLER_OPTION_TYPES,
  fetch: 'a function or an object or undefined',
} as const
