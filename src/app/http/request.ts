import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { parseJson } from '../../client/data/json-text.js'
import { valueFromJson } from '../../client/data/value-json.js'
import { messageOf } from '../entity/outcome.js'
import { isLoopback } from '../../common/process/addresses.js'

/** They are spread onto the stack. */
const ARGUMENTS_MAX = 256

export interface Route {
  readonly kind: string
  readonly id: string
  /** Of the command or the view. */
  readonly name: string
  readonly query: URLSearchParams
}

/**
 * Any page in a browser can send requests to loopback: under its own Origin, or under its own Host, if its name is
 * made to resolve to this machine (DNS rebinding). With TLS the certificate rules out the latter.
 */
export function refuseForeign({ headers: { host = '', origin }, socket }: IncomingMessage): void {
  const scheme = 'encrypted' in socket ? 'https' : 'http'
  const name = host.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
  if (scheme === 'http' && !isLoopback(name.toLowerCase())) {
    throw new HoldfastError('PERMISSION_DENIED', `the Host ${formatArgument(host)} is foreign; use 127.0.0.1 or localhost`)
  }
  if (origin !== undefined && origin !== `${scheme}://${host}`) {
    throw new HoldfastError('PERMISSION_DENIED', `the Origin ${formatArgument(origin)} is foreign; serve the page from ${host}`)
  }
}

/** Null, unless the path is /kind/id/name. With a dot in the name it is that of a file. */
export function routeOf({ url = '' }: IncomingMessage): Route | null {
  const match = /^\/([^/?]+)\/([^/?]+)\/([^/?.]+)(\?.*)?$/.exec(url)
  if (match === null) return null
  try {
    // Also the query, in which URLSearchParams would silently replace what is malformed.
    const [kind, id, name] = match.slice(1).map((part = '') => decodeURIComponent(part)) as [string, string, string]
    return { kind, id, name, query: new URLSearchParams(match[4]) }
  } catch {
    throw invalidArgument('the URL', url, 'parts as encodeURIComponent makes them')
  }
}

/** The values in a JSON array; none in an empty text. `what` names it in errors. */
export function argumentsIn(what: string, text: string | Buffer): unknown[] {
  if (text.length === 0) return []
  let args: unknown
  try {
    if (typeof text !== 'string' && !isUtf8(text)) throw new SyntaxError('it is not UTF-8')
    args = valueFromJson(parseJson(text.toString()))
  } catch (error) {
    throw new HoldfastError('INVALID_ARGUMENT', `${what} can't be read as JSON: ${messageOf(error)}`)
  }
  if (Array.isArray(args) && args.length <= ARGUMENTS_MAX) return args
  throw invalidArgument(what, args, `a JSON array of up to ${ARGUMENTS_MAX} arguments, such as [50]`)
}

export function wantsStream({ method, headers }: IncomingMessage): boolean {
  return method === 'GET' && headers.accept?.includes('text/event-stream') === true
}

export function lastEventId({ headers }: IncomingMessage): number | undefined {
  const text = String(headers['last-event-id'] ?? '')
  if (!/^\d{0,15}$/.test(text)) throw invalidArgument('Last-Event-ID', text, 'the id of an event of this stream')
  return text === '' ? undefined : Number(text)
}
