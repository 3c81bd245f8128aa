import { ClientCore } from '../../client/core.js'
import { GrpcConnector } from '../../client/grpc/connector.js'
import { newSessionId, realClock, realRandom } from '../../client/real-ports.js'
import { HoldfastError } from '../../common/base/errors.js'
import { limits } from '../../common/base/limits.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import type { NodeIdentity } from '../../store/storage/identity.js'
import { callIdentify } from '../peers/peer-calls.js'

/** A running node answers well within this time. */
export const IDENTIFY_TIMEOUT_MS = 2_000

/**
 * Checks that the running nodes have a majority of every range without this stopped one. Only then can they give it new
 * replicas. Otherwise it may have the newest or only copy of some keys, as the survivor of a lost majority does both
 * before and just after the recovery.
 *
 * The data directory cannot tell: a survivor's looks like that of a lost node, which must be able to rejoin.
 *
 * @param join - The peer address of a node, for when those in the identity are outdated.
 * @throws HoldfastError FAILED_PRECONDITION if a range needs this node, or if no other node answers.
 */
export async function checkDispensable(
  identity: NodeIdentity,
  { join, dialer }: { join: string | undefined; dialer: Dialer },
): Promise<void> {
  const { node } = identity
  const endpoints = await findRunningNodes(identity, { join, dialer })
  if (endpoints.length === 0) {
    throw refusal(
      `node ${node} may have the only copy of its data, because no other node of its cluster answers`,
      `If they run at other addresses, add --node ${node} --join PEER, and if they use TLS, --certs. `,
    )
  }
  if (await hasMajorities(endpoints, dialer)) return
  throw refusal(`node ${node} may have the only copy of some keys, because a range has no majority without it`)
}

/** Returns the client addresses of the cluster's other nodes that answer. */
async function findRunningNodes(
  { cluster, node, bootstrap }: NodeIdentity,
  { join, dialer }: { join: string | undefined; dialer: Dialer },
): Promise<string[]> {
  const known = (bootstrap?.nodes ?? []).filter((each) => each.node !== node).map(({ peerAddress }) => peerAddress)
  const addresses = join === undefined ? known : [join]
  const responses = await Promise.all(
    addresses.map((address) => callIdentify(address, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer }).catch(() => null)),
  )
  return responses.flatMap((response) => (response?.cluster === cluster ? [response.clientAddress] : []))
}

async function hasMajorities(endpoints: readonly string[], dialer: Dialer): Promise<boolean> {
  const core = new ClientCore({
    connector: new GrpcConnector({ dialer }),
    endpoints,
    limits,
    clock: realClock,
    random: realRandom,
    defaultTimeoutMs: limits.defaultTimeoutMs,
    newSessionId,
  })
  try {
    return await core.recovery().hasMajorities()
  } finally {
    core.close()
  }
}

function refusal(problem: string, hint = ''): HoldfastError {
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `${problem}. Nothing was moved aside. Start the other nodes, and try again. ${hint}If they are lost for good, start ` +
      'this node with its data and see `holdfast recovery --help`. After a recovery, keep it running until its ranges ' +
      'have been copied to other nodes',
  )
}
