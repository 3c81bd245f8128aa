import { expectOptions, formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { CorsOptions, HttpHandlerOptions } from './options.js'

const PREFLIGHT_CACHE_SECONDS = 600
/**
 * The content types that a web page can POST without a preflight. An invalid one counts too, as browsers parse
 * leniently.
 */
const FORM_TYPE = /^[^/]*$|application\/x-www-form-urlencoded|multipart\/form-data|text\/plain/i

/** Decides which websites may make requests. It prevents cross-site request forgery, and implements CORS. */
export class OriginPolicy {
  readonly #publicOrigins: readonly string[]
  readonly #cors: CorsOptions

  constructor({ publicOrigins = [], cors = { origins: [] } }: HttpHandlerOptions) {
    expectOrigins({ publicOrigins, cors })
    this.#publicOrigins = publicOrigins
    this.#cors = cors
  }

  /**
   * Checks where a request comes from, and adds any CORS headers to `response`.
   *
   * @throws HoldfastError `PERMISSION_DENIED`.
   */
  admit(request: Request, response: Record<string, string>): void {
    const isJson = request.headers.get('content-type')?.startsWith('application/json') === true
    this.#admit(request, response, { methods: 'GET, HEAD, POST, PUT', mayBeForm: !isJson })
  }

  /** Like `admit`, for the app's own routes, which may use any method and content type. */
  admitToOwnRoute(request: Request, response: Record<string, string>): void {
    const { headers } = request
    const methods = headers.get('access-control-request-method') ?? ''
    this.#admit(request, response, { methods, mayBeForm: FORM_TYPE.test(headers.get('content-type') ?? '') })
  }

  /**
   * Checks where the handshake of a WebSocket comes from. CORS does not cover it: a browser sends the visitor's
   * credentials from any web page, and lets that page read all replies.
   *
   * @throws HoldfastError `PERMISSION_DENIED`.
   */
  admitSocket(request: Request): { readonly allowsCredentials: boolean } {
    this.admit(request, {})
    const origin = request.headers.get('origin')
    const isOwn = origin === null || isSameOrigin(request) || this.#isOwn(origin, request.url)
    const allowsCredentials = isOwn || this.#cors.credentials === true
    if (allowsCredentials || this.#cors.sockets) return { allowsCredentials }
    const problem = `a socket from ${formatArgument(origin)} would pass a login proxy with the visitor's cookies`
    throw new HoldfastError('PERMISSION_DENIED', `${problem}; if there is no such proxy, set cors.sockets`)
  }

  #isOwn(origin: string, url: string): boolean {
    const own = new URL(url)
    return [own.origin, `https://${own.host}`, ...this.#publicOrigins].includes(origin)
  }

  #admit(
    request: Request,
    response: Record<string, string>,
    { methods, mayBeForm }: { methods: string; mayBeForm: boolean },
  ): void {
    const { method, url, headers } = request
    const origin = headers.get('origin')
    const { origins, credentials } = this.#cors
    if (origin === null || isSameOrigin(request)) return
    const isOwn = this.#isOwn(origin, url)
    if (!origins.includes(origin) && !origins.includes('*')) {
      if (isOwn) return
      const advice = 'list it in publicOrigins if it is this site, or in cors.origins if it is another'
      throw new HoldfastError('PERMISSION_DENIED', `the Origin ${formatArgument(origin)} is not allowed; ${advice}`)
    }
    response['Access-Control-Allow-Origin'] = origin
    response['Access-Control-Expose-Headers'] = 'Holdfast-Time, Location, Retry-After'
    response.Vary = 'Origin'
    if (credentials) response['Access-Control-Allow-Credentials'] = 'true'
    if (method === 'OPTIONS') {
      response['Access-Control-Allow-Methods'] = methods
      response['Access-Control-Allow-Headers'] = headers.get('access-control-request-headers') ?? ''
      response['Access-Control-Max-Age'] = String(PREFLIGHT_CACHE_SECONDS)
    }
    // Another site can submit a form with the visitor's cookies and without a preflight, although `credentials` is
    // false. A form cannot have the content type of JSON, so that type proves that the browser has applied CORS.
    if (method === 'POST' && !isOwn && !credentials && mayBeForm) {
      const advice = 'needs Content-Type: application/json, unless cors.credentials is true'
      throw new HoldfastError('PERMISSION_DENIED', `a POST from another site ${advice}`)
    }
  }
}

export function expectOrigins({ publicOrigins = [], cors = { origins: [] } }: HttpHandlerOptions): void {
  expectOptions(cors, {
    origins: 'an array of strings',
    credentials: 'true or false or undefined',
    sockets: 'true or false or undefined',
  })
  if (cors.credentials && cors.origins.includes('*'))
    throw invalidArgument('cors.origins', cors.origins, 'a list of sites, because credentials is true')
  for (const origin of [...publicOrigins, ...cors.origins.filter((each) => each !== '*')]) {
    if (!URL.canParse(origin) || new URL(origin).origin !== origin)
      throw invalidArgument('an origin', origin, "a scheme and host without a path, such as 'https://example.com'")
  }
}

/** Web pages cannot forge Sec-Fetch-Site, and it stays correct when a proxy rewrites the Host. */
function isSameOrigin({ headers }: Request): boolean {
  return headers.get('sec-fetch-site') === 'same-origin'
}
