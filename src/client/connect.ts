import { expectArgument } from '../common/base/arguments.js'
import { COPY_VERSION } from '../common/base/brand.js'
import { parseDuration } from '../common/base/duration.js'
import { HoldfastError } from '../common/base/errors.js'
import { limits } from '../common/base/limits.js'
import { fromLeveledLogger } from '../common/base/logger.js'
import { Dialer } from '../common/grpc/dialer.js'
import { connections } from './connections.js'
import { ClientCore } from './core.js'
import { credentialsFrom, dialerOptionsFor, withTlsHint } from './credentials.js'
import { isCodec, unknownCodec } from './data/values.js'
import { AuthConnection } from './grpc/auth-connection.js'
import { GrpcConnector } from './grpc/connector.js'
import { OwnPermissions } from './grpc/own-permissions.js'
import { limitsForHeap } from './heap-limits.js'
import { HoldfastClient } from './holdfast.js'
import { sdkObservers } from './observers.js'
import { checkOptions } from './options.js'
import { newSessionId, realClock, realRandom } from './real-ports.js'
import type { ConnectOptions, Holdfast } from './types.js'

/** Client address of the first node of a local cluster (`holdfast dev`). */
const DEFAULT_ENDPOINT = '127.0.0.1:7400'

/**
 * Connects to a cluster, and resolves once a node has accepted the connection. Close the client when you are done,
 * because its connections keep the process alive.
 *
 * @param endpoints - The `host:port` of one or more nodes, as an array or comma-separated.
 * @throws HoldfastError `UNAVAILABLE` if no endpoint answers within the timeout; the message gives the reason for each.
 * `UNAUTHENTICATED` if the cluster rejects the credentials.
 * @example
 * ```ts
 * await using db = await connect('127.0.0.1:7400', { timeout: '2s' })
 * await db.put('greeting', 'hello')
 * ```
 */
export function connect(
  endpoints: string | readonly string[],
  options?: Omit<ConnectOptions, 'endpoints'>,
): Promise<Holdfast>
/**
 * Connects to the cluster named by `options.endpoints` or the environment variable `HOLDFAST_ENDPOINTS`, or else to the
 * local cluster of `holdfast dev`.
 *
 * @throws HoldfastError `UNAVAILABLE` if no endpoint answers in time. `UNAUTHENTICATED` if the credentials are rejected.
 * @example
 * ```ts
 * const db = await connect()
 * await db.put('greeting', 'hello')
 * await db.close()
 * ```
 */
export function connect(options?: ConnectOptions): Promise<Holdfast>
export async function connect(
  first?: string | readonly string[] | ConnectOptions,
  second?: ConnectOptions,
): Promise<Holdfast> {
  const options = mergeArguments(first, second)
  checkOptions('connect', options)
  expectArgument('logger', options.logger, 'an object with debug, info, warn and error methods or undefined')
  const { codec = 'msgpack', timeout = limits.defaultTimeoutMs, signal } = options
  if (!isCodec(codec)) throw unknownCodec(codec)
  const endpoints = options.endpoints === undefined ? defaultEndpoints() : endpointsOf(options.endpoints)
  const credentials = credentialsFrom(options)
  const dialerOptions = await dialerOptionsFor(credentials)
  const dialer = new Dialer(dialerOptions)
  const core: ClientCore = new ClientCore({
    connector: new GrpcConnector({ dialer }),
    endpoints,
    ...limitsForHeap(),
    clock: realClock,
    random: realRandom,
    logger: fromLeveledLogger(options.logger),
    defaultTimeoutMs: parseDuration(timeout),
    newSessionId,
    checkCall: sdkObservers.checkCall,
    mayRead: credentials.certs === undefined ? undefined : (span, call) => permissions.mayRead(span, call),
  })
  try {
    await core.ready({ timeout, signal })
  } catch (error) {
    core.close()
    throw withNextStep(credentials.certs === undefined ? withTlsHint(error) : error, endpoints)
  }
  const addresses = () => core.addresses
  const auth = new AuthConnection(dialer, core)
  const permissions = new OwnPermissions(auth, core.defaultTimeoutMs)
  const db = new HoldfastClient(core, codec, auth)
  connections.set(db.auth, { copyVersion: COPY_VERSION, credentials, dialerOptions, core, auth, addresses })
  return db
}

/** Converts the arguments of either overload of `connect` to one options object. */
function mergeArguments(first: unknown, second: ConnectOptions | undefined): ConnectOptions {
  if (second === undefined && typeof first !== 'string' && !Array.isArray(first)) {
    return first === undefined ? {} : (first as ConnectOptions)
  }
  expectArgument('the options', second, 'an object or undefined')
  if (second?.endpoints !== undefined) {
    throw new HoldfastError('INVALID_ARGUMENT', 'endpoints were passed twice; use either the argument or the option')
  }
  return { ...second, endpoints: first as string | readonly string[] }
}

/** Adds a hint on starting a cluster if nothing listens at the default endpoint. */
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
  const invalid = list.find((endpoint) => !isAddress(endpoint))
  if (invalid !== undefined) {
    const expected = 'expected host:port, as in 127.0.0.1:7400'
    throw new HoldfastError('INVALID_ARGUMENT', `${JSON.stringify(invalid)} of ${name} is not an address; ${expected}`)
  }
  if (list.length === 0)
    throw new HoldfastError('INVALID_ARGUMENT', `${name} is empty; expected at least one host:port`)
  return list
}

function isAddress(endpoint: string): boolean {
  const port = /^(?:[^\s:/[\]]+|\[[0-9a-fA-F:.]+\]):(\d{1,5})$/.exec(endpoint)?.[1]
  return port !== undefined && Number(port) > 0 && Number(port) < 65_536
}
