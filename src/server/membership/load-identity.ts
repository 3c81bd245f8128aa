import type { Dialer } from '../../common/grpc/dialer.js'
import type { Files } from '../../store/storage/files.js'
import {
  CorruptIdentityError,
  type NodeIdentity,
  newIdentity,
  readIdentity,
  writeIdentity,
} from '../../store/storage/identity.js'
import { newToken } from '../node/real-ports.js'
import { callIdentify } from '../peers/peer-calls.js'

export interface LoadIdentityDeps {
  readonly files: Files
  readonly dialer: Dialer
  readonly dataDir: string
  /** Peer addresses in --join. */
  readonly join: readonly string[]
  /** This node's advertised peer address. */
  readonly peerAddress: string
}

/** A running node answers well within this time. */
const IDENTIFY_TIMEOUT_MS = 2_000

/**
 * Reads this node's identity, or creates one in a new data directory. The identity includes a token, a random id of the
 * directory. The cluster recognizes its members by their tokens, so a new one is made durable before any peer sees it.
 *
 * @throws CorruptIdentityError with the command that repairs the directory. The command includes the node's id if a
 * peer recognizes its address.
 */
export async function loadOrCreateIdentity(deps: LoadIdentityDeps): Promise<NodeIdentity> {
  const { files } = deps
  const stored = await readIdentity(files).catch(async (error: unknown) => {
    throw error instanceof CorruptIdentityError
      ? new CorruptIdentityError(error.reason, await rejoinArguments(deps))
      : error
  })
  if (stored !== null) return stored
  const created = newIdentity(newToken())
  await writeIdentity(files, created)
  return created
}

/** Suggests arguments for `holdfast node rejoin`, by asking the peers which node id belongs to this address. */
async function rejoinArguments({ dataDir, join, peerAddress, dialer }: LoadIdentityDeps): Promise<string> {
  for (const address of join.filter((each) => each !== peerAddress)) {
    const response = await callIdentify(address, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer }).catch(() => null)
    const node = response?.nodes.find((each) => each.peerAddress === peerAddress)?.node
    if (node !== undefined) return `${dataDir} --node ${node} --join ${address}`
  }
  return `${dataDir} --node ID --join PEER`
}
