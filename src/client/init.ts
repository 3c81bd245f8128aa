import { type Duration, timeoutMs } from '../common/base/duration.js'
import { expectOptions } from '../common/base/arguments.js'
import { init } from './grpc/connector.js'
import { Dialer } from '../common/grpc/dialer.js'
import { endpointsOf } from './connect.js'
import { type CredentialOptions, credentialsFrom, dialingAs, expectedCredentials, withTlsHint } from './credentials.js'
import { encodeKey, type KeyInput } from './data/keys.js'

export interface InitOptions extends CredentialOptions {
  /** Replicas of every range. Default: 3, or the number of nodes if there are fewer. */
  readonly replicas?: number
  /** Keys at which the initial ranges are separated. */
  readonly splitAt?: readonly KeyInput[]
  /** Milliseconds; default 30,000. */
  readonly timeout?: Duration
}

/** The cluster that exists after `initCluster`. */
export interface InitResult {
  /** Its id: 32 hex digits. */
  readonly cluster: string
  readonly nodes: readonly { readonly node: number; readonly clientAddress: string; readonly peerAddress: string }[]
  /** Whether this call created the cluster, with its options. False: it existed, or a concurrent call created it. */
  readonly created: boolean
}

/**
 * Creates a cluster from the nodes that are waiting for it. `address` is the client address of one of them, or several,
 * as an array or separated by commas: the first one that can be reached is used.
 * @throws HoldfastError UNAVAILABLE: no node can be reached. OUTCOME_UNKNOWN: no reply in time; repeat the call on the
 * same node to get the cluster that was created. WRONG_CLUSTER: one of the nodes already belongs to a cluster.
 */
export async function initCluster(address: string | readonly string[], options: InitOptions = {}): Promise<InitResult> {
  const addresses = endpointsOf(address, 'address')
  expectOptions(options, {
    replicas: 'a whole number from 1 or nothing',
    splitAt: 'an array or nothing',
    timeout: 'a duration or nothing',
    ...expectedCredentials,
  })
  const { splitAt, timeout = '30s', ...rest } = options
  const deadlineMs = timeoutMs('timeout', timeout)
  const dialing = await dialingAs(credentialsFrom(options))
  const { cluster, nodes, made } = await init(addresses, { ...rest, deadlineMs, splitAt: splitAt?.map(encodeKey) ?? [] }, new Dialer(dialing)).catch(
    (error: unknown) => {
      throw dialing.certificates ? error : withTlsHint(error)
    },
  )
  return { cluster, nodes, created: made }
}
