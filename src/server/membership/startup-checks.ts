import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import type { NodeIdentity } from '../../store/storage/identity.js'
import { callIdentify } from '../peers/peer-calls.js'

/** These checks are best effort: an address that does not answer within this time is ignored. */
const IDENTIFY_TIMEOUT_MS = 1_000

/**
 * Checks that the --join addresses belong to the same cluster as the data directory. A mix-up would otherwise only show
 * as a missing node in the intended cluster. The addresses in this node's bootstrap config are skipped: if a node of
 * another cluster answers at one of them, that node is the misconfigured one.
 *
 * @throws HoldfastError WRONG_CLUSTER, naming both clusters.
 */
export async function checkJoinAddresses(
  { bootstrap, cluster }: NodeIdentity,
  join: readonly string[],
  dialer: Dialer,
): Promise<void> {
  const memberAddresses = new Set(bootstrap?.nodes.map(({ peerAddress }) => peerAddress))
  const addresses = join.filter((address) => !memberAddresses.has(address))
  const results = await Promise.allSettled(
    addresses.map((address) => callIdentify(address, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer })),
  )
  for (const [index, result] of results.entries()) {
    if (result.status === 'rejected' || result.value.cluster === null || result.value.cluster === cluster) continue
    throw new HoldfastError(
      'WRONG_CLUSTER',
      `the data directory belongs to cluster ${cluster}, but ${addresses[index]} given with --join to cluster ${result.value.cluster}: ` +
        'use a data directory of that cluster or an empty one, or correct --join',
    )
  }
}

export interface AddressCheck {
  readonly dataDir: string
  /** The node's current peer address. */
  readonly peerAddress: string
  /**
   * The random id of this process. If the old address is just an alias of the new one, this process answers there
   * itself, and the id keeps it from mistaking itself for the original.
   */
  readonly incarnation: IncarnationId
  /** Whether the operator confirmed that the node was moved (`--moved`). */
  readonly hasMoved: boolean
}

/**
 * Checks that the data directory is not a copy. A directory that is started at a new address was either moved or
 * copied, and its contents do not tell which. If a copy runs while the original is down, the peers afterwards reject
 * the original as outdated. The copy of a one-node cluster has no peers, but would repeat the work of all apps. So the
 * operator must confirm a move.
 *
 * @throws HoldfastError FAILED_PRECONDITION without that confirmation, or if the node still answers at its old address.
 */
export async function checkNotACopy(
  { address, cluster, node }: NodeIdentity,
  check: AddressCheck,
  dialer: Dialer,
): Promise<void> {
  const { dataDir, peerAddress, incarnation, hasMoved } = check
  if (address === null || address === peerAddress) return
  const problem = `the data directory ${dataDir} belongs to node ${node} at ${address}, but was started at ${peerAddress}`
  const forkAdvice = `To turn copies of all nodes into a new cluster, run \`holdfast node fork --data-dir ${dataDir} --name NAME\` on each`
  if (!hasMoved) {
    throw new HoldfastError(
      'FAILED_PRECONDITION',
      `${problem}. If it is a copy, it must not replace the node at ${address}. ${forkAdvice}. If the node was moved here and no longer runs ` +
        'there, start it with --moved',
    )
  }
  const response = await callIdentify(address, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer }).catch(() => null)
  if (response?.node !== node || response.cluster !== cluster || response.incarnation === incarnation) return
  throw new HoldfastError(
    'FAILED_PRECONDITION',
    `${problem}, although the node still runs at its old address: this is a copy. ${forkAdvice}`,
  )
}
