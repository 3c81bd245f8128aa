import type { Files } from '../store/storage/files.js'
import { type NodeIdentity, CorruptIdentityError, newIdentity, readIdentity, writeIdentity } from '../store/storage/identity.js'
import type { Dialer } from '../common/grpc/dialer.js'
import { callIdentify } from './peers/peer-calls.js'
import { newToken } from './real-ports.js'

export interface OwnIdentityParts {
  readonly files: Files
  readonly dialer: Dialer
  readonly dataDirectory: string
  /** Peer addresses in --join. */
  readonly join: readonly string[]
  /** This node's advertised peer address. */
  readonly peerAddress: string
}

/** A running node answers well within this time. */
const ANSWER_MS_MAX = 2_000

/**
 * Reads the identity of this node, or creates it for a new directory. The token of a new directory is on disk before
 * other nodes see it, because the membership in a cluster is bound to it.
 *
 * @throws CorruptIdentityError; its message has the command to repair the directory, including the node's id if another node
 * knows this one's address.
 */
export async function ownIdentity(parts: OwnIdentityParts): Promise<NodeIdentity> {
  const { files } = parts
  const found = await readIdentity(files).catch(async (error: unknown) => {
    throw error instanceof CorruptIdentityError ? new CorruptIdentityError(error.reason, await rejoinOptions(parts)) : error
  })
  if (found !== null) return found
  const begun = newIdentity(newToken())
  await writeIdentity(files, begun)
  return begun
}

async function rejoinOptions({ dataDirectory, join, peerAddress, dialer }: OwnIdentityParts): Promise<string> {
  for (const address of join.filter((each) => each !== peerAddress)) {
    const there = await callIdentify(address, { timeoutMs: ANSWER_MS_MAX, dialer }).catch(() => null)
    const node = there?.nodes.find((each) => each.peerAddress === peerAddress)?.node
    if (node !== undefined) return `${dataDirectory} --node ${node} --join ${address}`
  }
  return `${dataDirectory} --node ID --join PEER`
}
