/**
 * Edits the headers of a WebSocket handshake before any middleware sees it, so that it looks like an ordinary request
 * of the same page. A browser cannot set headers on a handshake, so the client sends its token as an extra subprotocol,
 * which becomes an Authorization header here.
 */
import type { IncomingMessage } from 'node:http'
import { TOKEN_PREFIX } from '../../../browser/protocol.js'
import { HoldfastError } from '../../../common/base/errors.js'

const PROTOCOL_HEADER = 'sec-websocket-protocol'
const VERSION_PREFIX = 'holdfast.v'
/**
 * The headers that are known not to identify a visitor. They describe the handshake, the browser, the route and the
 * trace.
 */
const NEUTRAL_HEADERS = new Set([
  ...['host', 'origin', 'connection', 'upgrade'],
  ...['sec-websocket-key', 'sec-websocket-version', 'sec-websocket-extensions', PROTOCOL_HEADER],
  ...['sec-fetch-site', 'sec-fetch-mode', 'sec-fetch-dest'],
  ...['user-agent', 'accept', 'accept-encoding', 'accept-language', 'cache-control', 'pragma'],
  ...['forwarded', 'via', 'x-real-ip', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-port', 'x-forwarded-proto'],
  ...['traceparent', 'tracestate', 'x-request-id'],
])

/** Removes a header if `value` is null. */
export function setRequestHeader(request: IncomingMessage, name: string, value: string | null): void {
  removeHeaders(request, (each) => each === name)
  if (value === null) return
  request.rawHeaders.push(name, value)
  request.headers[name] = value
  request.headersDistinct[name] = [value]
}

/** Node keeps three copies of the headers, and frameworks read different ones. */
function removeHeaders(request: IncomingMessage, isRemoved: (name: string) => boolean): void {
  // Both objects are derived from the raw list on first use, which must come before the list changes.
  const { headers, headersDistinct, rawHeaders } = request
  // The raw list alternates names and values, so `at - (at % 2)` is the position of the name for both.
  request.rawHeaders = rawHeaders.filter((_, at) => !isRemoved(rawHeaders[at - (at % 2)]!.toLowerCase()))
  for (const copy of [headers, headersDistinct])
    for (const name of Object.keys(copy).filter(isRemoved)) delete copy[name]
}

/** Leaves one subprotocol in the request, so that the token is neither echoed nor logged as one. */
export function selectProtocol(request: IncomingMessage): { protocol: string; token: string | undefined } {
  const offered = (request.headers[PROTOCOL_HEADER] ?? '').split(',').map((name) => name.trim())
  const protocol = offered.find((name) => name.startsWith(VERSION_PREFIX))
  const encoded = offered.find((name) => name.startsWith(TOKEN_PREFIX))?.slice(TOKEN_PREFIX.length)
  setRequestHeader(request, PROTOCOL_HEADER, protocol ?? null)
  return { protocol: protocol ?? '', token: encoded && Buffer.from(encoded, 'base64url').toString() }
}

/** @throws HoldfastError `UNAUTHENTICATED` if the token cannot be the value of a header. */
export function setBearerToken(request: IncomingMessage, token: string): void {
  if (!/^[ -~]+$/.test(token)) throw new HoldfastError('UNAUTHENTICATED', 'a token must consist of printable ASCII')
  setRequestHeader(request, 'authorization', `Bearer ${token}`)
}

/**
 * Hides what a browser adds by itself: cookies, an HTTP login and a client certificate. An authenticating proxy may have
 * turned them into headers of any name, and removed the originals, so only known headers are kept.
 */
export function removeAmbientCredentials(request: IncomingMessage): void {
  removeHeaders(request, (name) => !NEUTRAL_HEADERS.has(name))
  if (!('encrypted' in request.socket)) return
  // After a handshake, the connection carries no other request.
  Object.assign(request.socket, {
    authorized: false,
    getPeerCertificate: () => ({}),
    getPeerX509Certificate: () => undefined,
  })
}
