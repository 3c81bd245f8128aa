import { type Duration, parseDuration } from '../common/base/duration.js'
import { expectArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import { limits } from '../common/base/limits.js'
import type { Codec } from '../common/protocol/codecs.js'
import { AuthConnection } from './grpc/auth-connection.js'
import { GrpcConnector } from './grpc/connector.js'
import { Dialer } from '../common/grpc/dialer.js'
import { connections } from './connections.js'
import { ClientCore } from './core.js'
import { type CredentialOptions, credentialsFrom, dialerOptionsFor, withTlsHint } from './credentials.js'
import { isCodec, unknownCodec } from './data/values.js'
import { HoldfastClient } from './holdfast.js'
import { checkOptions } from './options.js'
import { newSessionId, realClock, realRandom } from './real-ports.js'
import type { Holdfast } from './types.js'

/** Client address of the first node of a local cluster (`holdfast dev`). */
const DEFAULT_ENDPOINT = '127.0.0.1:7400'

export interface ConnectOptions extends CredentialOptions {
  /**
   * host:port of one or more nodes, as an array or separated by commas; the client learns the addresses of the others
   * from them. Default: the environment variable HOLDFAST_ENDPOINTS, else 127.0.0.1:7400.
   */
  readonly endpoints?: string | readonly string[]
  /** Deadline for connecting, and default for all calls, in milliseconds. Default: 5,000; at most 600,000. */
  readonly timeout?: Duration
  /** Default encoding of values. Default: msgpack. */
  readonly codec?: Codec | undefined
  /** Aborts connecting. No effect once connected. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Connects to a cluster.
 *
 * ```ts
 * const db = await connect()
 *
 * await db.put('greeting', 'hello')
 * ```
 *
 * @throws HoldfastError UNAVAILABLE, if no endpoint answered by the deadline: the message names each one with the
 * reason. UNAUTHENTICATED, if the cluster does not accept the credentials.
 */
export async function connect(options: ConnectOptions = {}): Promise<Holdfast> {
  checkOptions('connect', options)
  const { codec = 'msgpack', timeout = limits.defaultTimeoutMs, signal } = options
  if (!isCodec(codec)) throw unknownCodec(codec)
  const endpoints = options.endpoints === undefined ? defaultEndpoints() : endpointsOf(options.endpoints)
  const credentials = credentialsFrom(options)
  const dialerOptions = await dialerOptionsFor(credentials)
  const dialer = new Dialer(dialerOptions)
  const core = new ClientCore({
    connector: new GrpcConnector({ dialer }),
    endpoints,
    limits,
    clock: realClock,
    random: realRandom,
    defaultTimeoutMs: parseDuration(timeout),
    newSessionId,
  })
  try {
    await core.ready({ timeout, signal })
  } catch (error) {
    core.close()
    throw withNextStep(credentials.certs === undefined ? withTlsHint(error) : error, endpoints)
  }
  const addresses = () => core.addresses
  const auth = new AuthConnection(dialer, addresses)
  const db = new HoldfastClient(core, codec, auth)
  connections.set(db.auth, { credentials, dialerOptions, core, auth, addresses })
  return db
}

/** If nothing listens at the default endpoint, most likely no cluster was started: the error then says how. */
export function withNextStep(error: unknown, endpoints: readonly string[]): unknown {
  if (!(error instanceof HoldfastError) || endpoints.join() !== DEFAULT_ENDPOINT) return error
  if (!error.message.includes('ECONNREFUSED')) return error
  const message = `${error.message}; \`holdfast dev\` starts a cluster on this machine`
  return new HoldfastError(error.code, message, { cause: error })
}

function defaultEndpoints(): readonly string[] {
  return endpointsOf(process.env.HOLDFAST_ENDPOINTS?.trim() || DEFAULT_ENDPOINT, 'HOLDFAST_ENDPOINTS')
}

/**
 * Parses a list of endpoints. `name` is used in error messages.
 * @throws HoldfastError INVALID_ARGUMENT, naming the endpoint that is not host:port.
 */
export function endpointsOf(endpoints: string | readonly string[], name = 'endpoints'): readonly string[] {
  expectArgument(name, endpoints, 'host:port or an array of these')
  const list = (typeof endpoints === 'string' ? endpoints.split(',') : endpoints).map((endpoint) => endpoint.trim())
  const odd = list.find((endpoint) => !isAddress(endpoint))
  if (odd !== undefined) {
    const expected = 'expected host:port, as in 127.0.0.1:7400'
    throw new HoldfastError('INVALID_ARGUMENT', `${JSON.stringify(odd)} of ${name} is not an address; ${expected}`)
  }
  if (list.length === 0)
    throw new HoldfastError('INVALID_ARGUMENT', `${name} is empty; expected at least one host:port`)
  return list
}

function isAddress(endpoint: string): boolean {
  const port = /^(?:[^\s:/[\]]+|\[[0-9a-fA-F:.]+\]):(\d{1,5})$/.exec(endpoint)?.[1]
  return port !== undefined && Number(port) > 0 && Number(port) < 65_536
}
