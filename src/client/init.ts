import { expectOptions } from '../common/base/arguments.js'
import { type Duration, timeoutMs } from '../common/base/duration.js'
import { Dialer } from '../common/grpc/dialer.js'
import { endpointsOf } from './connect.js'
import {
  type CredentialOptions,
  credentialsFrom,
  dialerOptionsFor,
  expectedCredentials,
  withTlsHint,
} from './credentials.js'
import { encodeKey, type KeyInput } from './data/keys.js'
import { init } from './grpc/connector.js'

/** Options of {@link initCluster}. @experimental */
export interface InitOptions extends CredentialOptions {
  /**
   * The number of replicas of each range.
   *
   * @defaultValue 3, which a smaller cluster reaches as nodes join
   */
  readonly replicas?: number
  /**
   * Keys at which to pre-split the data into ranges.
   *
   * @defaultValue none
   */
  readonly splitAt?: readonly KeyInput[]
  /**
   * How long to wait for the cluster to be created.
   *
   * @defaultValue `'30s'`
   */
  readonly timeout?: Duration
}

/** The cluster that exists after `initCluster`. @experimental */
export interface InitResult {
  /** The cluster id: 32 hex digits. */
  readonly cluster: string
  /** The id and addresses of each member. */
  readonly nodes: readonly { readonly node: number; readonly clientAddress: string; readonly peerAddress: string }[]
  /**
   * Whether this call created the cluster. If false, an earlier or concurrent call did, and the options were ignored.
   */
  readonly created: boolean
}

/**
 * Bootstraps a cluster from nodes that were started without one.
 *
 * @experimental
 * @param address - The client address of one of the nodes. Of several (an array, or comma-separated), the first
 * reachable one is used.
 * @throws HoldfastError `UNAVAILABLE` if no node is reachable. `WRONG_CLUSTER` if one of the nodes already belongs to
 * another cluster. `OUTCOME_UNKNOWN` on timeout; repeat the call on the same node to learn the result.
 * @example
 * ```ts
 * const { cluster, nodes } = await initCluster('10.0.0.1:7400', { replicas: 3 })
 * ```
 */
export async function initCluster(address: string | readonly string[], options: InitOptions = {}): Promise<InitResult> {
  const addresses = endpointsOf(address, 'address')
  expectOptions(options, {
    replicas: 'a positive integer or undefined',
    splitAt: 'an array or undefined',
    timeout: 'a duration or undefined',
    ...expectedCredentials,
  })
  const { splitAt, timeout = '30s', ...rest } = options
  const initTimeoutMs = timeoutMs('timeout', timeout)
  const dialing = await dialerOptionsFor(credentialsFrom(options))
  const { cluster, nodes, created } = await init(
    addresses,
    { ...rest, timeoutMs: initTimeoutMs, splitAt: splitAt?.map(encodeKey) ?? [] },
    new Dialer(dialing),
  ).catch((error: unknown) => {
    throw dialing.certificates ? error : withTlsHint(error)
  })
  return { cluster, nodes, created }
}
