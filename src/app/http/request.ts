import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { parseJson } from '../../client/data/json-text.js'
import { valueFromJson } from '../../client/data/value-json.js'
import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { isLoopback } from '../../common/process/addresses.js'
import { messageOf } from '../entity/outcome.js'

/** Arguments are spread into a function call, so too many would overflow the stack. */
const ARGUMENTS_MAX = 256

export interface EntityRoute {
  readonly type: string
  readonly id: string
  /** The name of the command or view. */
  readonly name: string
}

/**
 * Rejects requests made by other websites. Any page in a browser can send requests to loopback, either with its own
 * Origin, or with its own Host if its name is made to resolve to this machine (DNS rebinding). With TLS, the
 * certificate rules out the latter.
 */
export function rejectCrossOrigin({ headers: { host = '', origin }, socket }: IncomingMessage): void {
  const scheme = 'encrypted' in socket ? 'https' : 'http'
  const name = host.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
  if (scheme === 'http' && !isLoopback(name.toLowerCase())) {
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `the Host ${formatArgument(host)} is not allowed; use 127.0.0.1 or localhost`,
    )
  }
  if (origin !== undefined && origin !== `${scheme}://${host}`) {
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `the Origin ${formatArgument(origin)} is not allowed; serve the page from ${host}`,
    )
  }
}

/** Rejects malformed percent-encoding, which the router would silently pass through. */
export function expectWellFormedUrl({ url = '' }: IncomingMessage): void {
  try {
    decodeURIComponent(url)
  } catch {
    throw invalidArgument('the URL', url, 'valid percent-encoding, as produced by encodeURIComponent')
  }
}

/** Parses a JSON array of arguments. Empty text means no arguments. `what` names the text in error messages. */
export function parseArguments(what: string, text: string | Buffer): unknown[] {
  if (text.length === 0) return []
  let args: unknown
  try {
    if (typeof text !== 'string' && !isUtf8(text)) throw new SyntaxError('it is not UTF-8')
    // The parser appends to strings character by character, which takes 32 bytes for each until the string is copied.
    args = valueFromJson(structuredClone(parseJson(text.toString())))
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
