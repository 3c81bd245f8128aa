import { expectOptions } from '../common/base/arguments.js'
import type { NodeInfo } from '../common/base/descriptor.js'
import { HoldfastError } from '../common/base/errors.js'
import type { ClusterId, NodeId } from '../common/base/ids.js'
import { silentLogger } from '../common/base/ports.js'
import { Certificates } from '../common/security/certificates.js'
import { PeerIncarnations } from '../store/storage/peer-incarnations.js'
import { isMissing, openDataDirectory } from '../store/storage/data-directory.js'
import { type NodeIdentity, holdsOnlyCopy, newIdentity, readIdentity, withRejoin, writeIdentity } from '../store/storage/identity.js'
import { rejoinMark } from '../store/storage/rejoin-mark.js'
import { Dialer } from '../common/grpc/dialer.js'
import { callIdentify } from './peers/peer-calls.js'
import { newBootId, newToken, realClock } from './real-ports.js'

export interface RejoinOptions {
  readonly dataDirectory: string
  /**
   * The node's former id, and the peer address of a running node: for a directory that does not contain its identity
   * any more.
   */
  readonly from?: { readonly node: number; readonly join: string }
  /** As for `startNode`. */
  readonly certs?: string | undefined
}

export interface Rejoined {
  readonly node: NodeId
  readonly cluster: ClusterId
  /** Subdirectory of the data directory to which the old data was moved; null: there was none. */
  readonly aside: string | null
}

/** A running node answers well within this time. */
const ANSWER_MS_MAX = 2_000

/**
 * Prepares a node that may have forgotten votes or acknowledged writes for starting again, with its id but without its
 * replicas: log and state are moved aside, and a mark in its history tells the other nodes. The node must not be
 * running.
 *
 * @throws HoldfastError PERMISSION_DENIED if the directory is in use, the node runs elsewhere, or holds the only replicas
 * of its cluster; INVALID_ARGUMENT if neither the directory nor the options identify the node; UNAVAILABLE if no node
 * answers at `join`.
 */
export async function rejoinNode(options: RejoinOptions): Promise<Rejoined> {
  expectOptions(options, { dataDirectory: 'a string', from: 'an object or undefined', certs: 'a string or undefined' })
  const { dataDirectory, from, certs } = options
  if (from !== undefined) expectOptions(from, { node: 'a positive integer', join: 'a string' })
  if (from === undefined && (await isMissing(dataDirectory))) {
    const why = `the data directory ${dataDirectory} does not exist: check the path`
    throw new HoldfastError('INVALID_ARGUMENT', `${why}. If the node's disk was lost, use --node and --join`)
  }
  const certificates = certs === undefined ? null : await Certificates.open(certs, { kinds: ['node'], hosts: [] })
  const dialer = new Dialer({ certificates })
  const directory = await openDataDirectory(dataDirectory, { repairFormat: true })
  try {
    const { files, isFormatNew } = directory
    const found = await readIdentity(files).catch((error: HoldfastError) => {
      if (from === undefined) throw error
      return null
    })
    const identity = await identityOf(found, options, dialer)
    const { cluster, node } = identity
    // The directory may be a copy of a node that still runs.
    if (found !== null && identity.address !== null)
      await refuseLive({ node: node!, peerAddress: identity.address }, cluster!, dialer)
    const { hasKnownPeers: hasPeers } = await PeerIncarnations.open(files, { clock: realClock, logger: silentLogger })
    if (holdsOnlyCopy({ identity, hasPeers })) throw holdsOnlyReplicas(identity, { dataDirectory, isFormatNew })
    // The mark is written last: with the mark, but still with the old log, the node would be accepted although it may
    // have forgotten votes.
    const aside = await directory.moveAside(['wal', 'state', ...(found === null ? ['node.json'] : [])])
    await writeIdentity(
      files,
      withRejoin(identity, { token: newToken(), mark: rejoinMark(realClock.wallMs(), newBootId()) }),
    )
    return { node: node!, cluster: cluster!, aside }
  } finally {
    await directory.release()
  }
}

async function identityOf(
  found: NodeIdentity | null,
  { dataDirectory, from }: RejoinOptions,
  dialer: Dialer,
): Promise<NodeIdentity> {
  if (found !== null && found.cluster !== null) {
    if (from === undefined || from.node === found.node) return found
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `the data directory ${dataDirectory} belongs to node ${found.node}, not to node ${from.node}: omit --node and --join, ` +
        'or use another directory',
    )
  }
  if (from !== undefined) return identityFromPeers(from, dialer)
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `the data directory ${dataDirectory} belongs to no cluster. For a node whose disk was lost, use --node with its id, and ` +
      '--join with the peer address of another node. A new node is just started, with --join',
  )
}

/** Gets the identity of a lost node from another node. */
async function identityFromPeers({ node, join }: { node: number; join: string }, dialer: Dialer): Promise<NodeIdentity> {
  const there = await callIdentify(join, { dialer })
  const { cluster, nodes } = there
  if (cluster === null) throw new HoldfastError('UNAVAILABLE', `${join} belongs to no cluster`)
  const lost = nodes.find((each) => each.node === node)
  if (lost === undefined) {
    const known = nodes.map((each) => each.node).sort((a, b) => a - b)
    throw new HoldfastError('INVALID_ARGUMENT', `cluster ${cluster} has no node ${node}, only ${known.join(', ')}`)
  }
  if (there.node === node) throw stillRuns(node, join)
  await refuseLive(lost, cluster, dialer)
  const bootstrap = { nodes, ranges: [], tokens: [] }
  return { ...newIdentity(newToken()), cluster, node: lost.node, bootstrap }
}

/** Two running nodes with the same id would corrupt the cluster. */
async function refuseLive(
  { node, peerAddress }: Pick<NodeInfo, 'node' | 'peerAddress'>,
  cluster: ClusterId,
  dialer: Dialer,
): Promise<void> {
  const there = await callIdentify(peerAddress, { timeoutMs: ANSWER_MS_MAX, dialer }).catch(() => null)
  if (there?.node === node && there.cluster === cluster) throw stillRuns(node, peerAddress)
}

function holdsOnlyReplicas(
  { cluster, node }: NodeIdentity,
  { dataDirectory, isFormatNew }: { dataDirectory: string; isFormatNew: boolean },
): HoldfastError {
  const what = isFormatNew
    ? 'The file FORMAT was written anew: if only that was missing, start the node. Otherwise restore the directory from a backup'
    : 'Restore the directory from a backup'
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} holds the only replicas of cluster ${cluster}: without the data in ${dataDirectory}, no other node could give it ` +
      `new ones. Nothing was moved aside. ${what}`,
  )
}

function stillRuns(node: number, address: string): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} runs at ${address}: stop it before it rejoins. If this is a copy of its data, do not use it, or see \`holdfast node fork --help\``,
  )
}
