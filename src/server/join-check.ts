import { HoldfastError } from '../common/base/errors.js'
import type { IncarnationId } from '../common/base/ids.js'
import type { NodeIdentity } from '../store/storage/identity.js'
import type { Dialer } from '../common/grpc/dialer.js'
import { callIdentify } from './peers/peer-calls.js'

/** Timeout per --join address. The check is only a precaution, so an address that does not answer is ignored. */
const ANSWER_MS_MAX = 1_000

/**
 * Detects a data directory that is started with the --join addresses of another cluster: a mistake that would otherwise
 * only show as a missing node in the right cluster. Addresses at which the own cluster expects a founding member are
 * not checked: if another cluster's node answers there, that one is misplaced, not this one.
 *
 * @throws HoldfastError WRONG_CLUSTER, naming both clusters.
 */
export async function refuseForeignCluster(
  { bootstrap, cluster }: NodeIdentity,
  join: readonly string[],
  dialer: Dialer,
): Promise<void> {
  const own = new Set(bootstrap?.nodes.map(({ peerAddress }) => peerAddress))
  const asked = join.filter((address) => !own.has(address))
  const answers = await Promise.allSettled(
    asked.map((address) => callIdentify(address, { timeoutMs: ANSWER_MS_MAX, dialer })),
  )
  for (const [at, answer] of answers.entries()) {
    if (answer.status === 'rejected' || answer.value.cluster === null || answer.value.cluster === cluster) continue
    throw new HoldfastError(
      'WRONG_CLUSTER',
      `the data directory belongs to cluster ${cluster}, but ${asked[at]} given with --join to cluster ${answer.value.cluster}: ` +
        'give the data directory of that cluster, or an empty one, or correct --join',
    )
  }
}

export interface AddressCheck {
  readonly dataDirectory: string
  /** The node's present peer address. */
  readonly peerAddress: string
  /** Boot id of this process, which may also answer at the old address, under another name. */
  readonly boot: IncarnationId
  /** Whether the operator confirmed that the node was moved (`--moved`). */
  readonly hasMoved: boolean
}

/**
 * A data directory that is started at a new address was either moved or copied; it contains nothing that would tell
 * which. If a copy runs while the original is down, the original is locked out. So the operator must confirm that the
 * node was moved.
 *
 * @throws HoldfastError PERMISSION_DENIED without that confirmation, or if the node still answers at its old address.
 */
export async function refuseCopy(
  { address, cluster, node }: NodeIdentity,
  check: AddressCheck,
  dialer: Dialer,
): Promise<void> {
  const { dataDirectory, peerAddress, boot, hasMoved } = check
  if (address === null || address === peerAddress) return
  const what = `the data directory ${dataDirectory} belongs to node ${node} at ${address}, but was started at ${peerAddress}`
  const fork = `To turn copies of all nodes into a new cluster, run \`holdfast node fork --data-dir ${dataDirectory} --name NAME\` on each`
  if (!hasMoved) {
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `${what}. If it is a copy, it must not replace the node at ${address}. ${fork}. If the node was moved here and no longer runs ` +
        'there, start it with --moved',
    )
  }
  const there = await callIdentify(address, { timeoutMs: ANSWER_MS_MAX, dialer }).catch(() => null)
  if (there?.node !== node || there.cluster !== cluster || there.incarnation === boot) return
  throw new HoldfastError(
    'PERMISSION_DENIED',
    `${what}, although the node still runs at its old address: this is a copy. ${fork}`,
  )
}
