import { expectOptions } from '../../common/base/arguments.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId } from '../../common/base/ids.js'
import { silentLogger } from '../../common/base/ports.js'
import { Dialer } from '../../common/grpc/dialer.js'
import { Certificates } from '../../common/security/certificates.js'
import { isMissing, openDataDirectory } from '../../store/storage/data-directory.js'
import {
  holdsOnlyCopy,
  type NodeIdentity,
  newIdentity,
  readIdentity,
  withRejoin,
  writeIdentity,
} from '../../store/storage/identity.js'
import { PeerIncarnations } from '../../store/storage/peer-incarnations.js'
import { rejoinMark } from '../../store/storage/rejoin-mark.js'
import { WAL_DIRECTORY } from '../../store/storage/wal/segments.js'
import { newIncarnationId, newToken, realClock } from '../node/real-ports.js'
import { callIdentify } from '../peers/peer-calls.js'
import { checkDispensable, IDENTIFY_TIMEOUT_MS } from './check-dispensable.js'

/** Options of `rejoinNode`. */
export interface RejoinOptions {
  /** The node's data directory. No node may be running on it. */
  readonly dataDir: string
  /**
   * The node's former id, and the peer address (host:port) of any running member. Required if the directory has lost
   * its identity, for example on a replaced disk, or if no node that it knew when it joined is still at its address.
   */
  readonly from?: { readonly node: number; readonly join: string }
  /**
   * The folder with this node's certificate, as for `startNode`.
   *
   * @defaultValue no TLS
   */
  readonly certs?: string | undefined
}

/** The result of `rejoinNode`. */
export interface RejoinResult {
  /** The node's id, which is unchanged. */
  readonly node: number
  /** Id of the node's cluster. */
  readonly cluster: string
  /** The subdirectory of the data directory that now holds the old data, or null if there was no data. */
  readonly backupDirectory: string | null
}

/**
 * Prepares a stopped node that may have forgotten votes or acknowledged writes to start again, like `holdfast node
 * rejoin`. The node keeps its id but not its replicas. Its WAL and state are moved to a subdirectory, and on its next
 * start it tells the other nodes, which give it new replicas.
 *
 * @throws HoldfastError FAILED_PRECONDITION if the directory is in use, if neither it nor the options identify the
 * node, if the node is running elsewhere, or if it has data and the running nodes lack a majority of some range;
 * NOT_FOUND if the directory or the node does not exist; UNAVAILABLE if no member answers at `from.join`.
 */
export async function rejoinNode(options: RejoinOptions): Promise<RejoinResult> {
  expectOptions(options, { dataDir: 'a string', from: 'an object or undefined', certs: 'a string or undefined' })
  const { dataDir, from, certs } = options
  if (from !== undefined) expectOptions(from, { node: 'a positive integer', join: 'a string' })
  if (from === undefined && (await isMissing(dataDir))) {
    const problem = `the data directory ${dataDir} does not exist: check the path`
    throw new HoldfastError('NOT_FOUND', `${problem}. If the node's disk was lost, use --node and --join`)
  }
  const certificates = certs === undefined ? null : await Certificates.open(certs, { kinds: ['node'], hosts: [] })
  const dialer = new Dialer({ certificates })
  const directory = await openDataDirectory(dataDir, { repairFormat: true })
  try {
    const { files, isFormatNew } = directory
    // An unreadable identity is tolerated if `from` is set, because a peer can then supply it.
    const stored = await readIdentity(files).catch((error: HoldfastError) => {
      if (from === undefined) throw error
      return null
    })
    const identity = await resolveIdentity(stored, options, dialer)
    const { cluster, node } = identity
    // The directory may be a copy of a node that still runs.
    if (stored !== null && identity.address !== null)
      await checkNotRunning({ node: node!, peerAddress: identity.address }, cluster!, dialer)
    const { hasKnownPeers: hasPeers } = await PeerIncarnations.open(files, { clock: realClock, logger: silentLogger })
    if (holdsOnlyCopy({ identity, hasPeers })) throw onlyReplicasError(identity, { dataDir, isFormatNew })
    const hasData = (await files.list(WAL_DIRECTORY)).length > 0
    if (hasData) await checkDispensable(identity, { join: from?.join, dialer })
    // The rejoin mark tells peers that this node has given up its old replicas, so write it last. If a crash left both
    // the mark and the old WAL, peers would accept a node that may have forgotten votes.
    const backupDirectory = await directory.moveAside(['wal', 'state', ...(stored === null ? ['node.json'] : [])])
    await writeIdentity(
      files,
      withRejoin(identity, { token: newToken(), mark: rejoinMark(realClock.wallMs(), newIncarnationId()) }),
    )
    return { node: node!, cluster: cluster!, backupDirectory }
  } finally {
    await directory.release()
  }
}

async function resolveIdentity(
  stored: NodeIdentity | null,
  { dataDir, from }: RejoinOptions,
  dialer: Dialer,
): Promise<NodeIdentity> {
  if (stored !== null && stored.cluster !== null) {
    if (from === undefined || from.node === stored.node) return stored
    throw new HoldfastError(
      'FAILED_PRECONDITION',
      `the data directory ${dataDir} belongs to node ${stored.node}, not to node ${from.node}: omit --node and --join, ` +
        'or use another directory',
    )
  }
  if (from !== undefined) return identityFromPeers(from, dialer)
  throw new HoldfastError(
    'FAILED_PRECONDITION',
    `the data directory ${dataDir} belongs to no cluster. For a node whose disk was lost, use --node with its id, and ` +
      '--join with the peer address of another node. To add a new node, use `holdfast start --join` instead',
  )
}

/** Gets the identity of a lost node from another node. */
async function identityFromPeers(
  { node, join }: { node: number; join: string },
  dialer: Dialer,
): Promise<NodeIdentity> {
  const response = await callIdentify(join, { dialer })
  const { cluster, nodes } = response
  if (cluster === null) throw new HoldfastError('UNAVAILABLE', `${join} belongs to no cluster`)
  const lost = nodes.find((each) => each.node === node)
  if (lost === undefined) {
    const known = nodes.map((each) => each.node).sort((a, b) => a - b)
    throw new HoldfastError('NOT_FOUND', `cluster ${cluster} has no node ${node}, only ${known.join(', ')}`)
  }
  if (response.node === node) throw stillRunningError(node, join)
  await checkNotRunning(lost, cluster, dialer)
  const bootstrap = { nodes, ranges: [], tokens: [] }
  return { ...newIdentity(newToken()), cluster, node: lost.node, bootstrap }
}

/** Throws if the node answers at its address, because two running nodes with the same id would corrupt the cluster. */
async function checkNotRunning(
  { node, peerAddress }: Pick<NodeInfo, 'node' | 'peerAddress'>,
  cluster: ClusterId,
  dialer: Dialer,
): Promise<void> {
  const response = await callIdentify(peerAddress, { timeoutMs: IDENTIFY_TIMEOUT_MS, dialer }).catch(() => null)
  if (response?.node === node && response.cluster === cluster) throw stillRunningError(node, peerAddress)
}

function onlyReplicasError(
  { cluster, node }: NodeIdentity,
  { dataDir, isFormatNew }: { dataDir: string; isFormatNew: boolean },
): HoldfastError {
  const advice = isFormatNew
    ? 'The file FORMAT was recreated: if that was the only problem, start the node. Otherwise restore the directory from a backup'
    : 'Restore the directory from a backup'
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `node ${node} holds the only replicas of cluster ${cluster}: without the data in ${dataDir}, no other node could give it ` +
      `new ones. Nothing was moved aside. ${advice}`,
  )
}

function stillRunningError(node: number, address: string): HoldfastError {
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `node ${node} runs at ${address}: stop it before it rejoins. If this is a copy of its data, do not use it, or see \`holdfast node fork --help\``,
  )
}
