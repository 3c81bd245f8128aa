import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Channel, Hello } from '../../common/protocol/generated/peer.js'
import type { IncarnationHistory, PeerIdentity } from './peer-types.js'

/** The versions of the peer protocol that this binary supports. */
export const PROTOCOL = { lowest: 2, highest: 2 } as const

const NO_HISTORY: IncarnationHistory = { incarnations: [], batches: [], rejoins: [] }

interface HelloOptions {
  readonly node: NodeId
  readonly channel: Channel
  readonly wallMs: number
  /**
   * Whether this node opens the session. Only that side sends its history: the list of its incarnations (process
   * starts), from which the peer can tell whether its disk was rolled back.
   */
  readonly isInitiator: boolean
  /** The latest incarnation of the other node that this node has seen, if any. */
  readonly lastSeen?: IncarnationId | null
}

/** Builds the first message that this node sends in a peer session. */
export function createHello(identity: PeerIdentity, to: HelloOptions): Hello {
  return {
    cluster: identity.cluster,
    info: identity.info,
    incarnation: identity.incarnation,
    to: to.node,
    protocolLowest: PROTOCOL.lowest,
    protocolHighest: PROTOCOL.highest,
    rangeVersion: identity.rangeVersion,
    wallMs: to.wallMs,
    channel: to.channel,
    history: to.isInitiator ? identity.history : NO_HISTORY,
    lastSeen: to.lastSeen ?? null,
  }
}

/**
 * Chooses the error for a peer that was not admitted.
 *
 * A peer whose disk seems to have been rolled back normally gets PERMISSION_DENIED, which makes it shut down. But this
 * node could be the outdated one: the peer may have seen an incarnation of this node (`lastSeen`) that is missing from
 * this node's own history. The two then come from different copies of a cluster, and neither can know which is the
 * right one. In that case the peer gets UNAVAILABLE, and keeps running.
 */
export function admissionErrorFor(
  rejection: HoldfastError,
  { lastSeen }: Hello,
  { node, history }: PeerIdentity,
): HoldfastError {
  if (rejection.code !== 'PERMISSION_DENIED' || lastSeen === null || history.incarnations.includes(lastSeen))
    return rejection
  const both = `${rejection.message}. That node has also seen an incarnation of this node that is unknown here`
  return new HoldfastError(
    'UNAVAILABLE',
    `${both}: either node ${node} or that node is running from a copied data directory`,
  )
}

/**
 * Returns why the two nodes must not communicate, or null if the hello is acceptable. Both sides run this check.
 * `expected` is the node that was dialled, or null on the accepting side.
 */
export function checkHello(hello: Hello, own: PeerIdentity, expected: NodeId | null): HoldfastError | null {
  const peer = `node ${hello.info.node} at ${hello.info.peerAddress}`
  if (hello.cluster !== own.cluster) {
    const message = `${peer} belongs to cluster ${hello.cluster}, expected ${own.cluster}`
    return new HoldfastError('WRONG_CLUSTER', message)
  }
  if (hello.to !== own.node) {
    return new HoldfastError('INVALID_ARGUMENT', `${peer} expected node ${hello.to}, but this is node ${own.node}`)
  }
  if (hello.info.node === own.node) {
    return new HoldfastError('INVALID_ARGUMENT', `${peer} has this node's own id: two nodes with one identity`)
  }
  if (expected !== null && hello.info.node !== expected) {
    return new HoldfastError('INVALID_ARGUMENT', `${peer} answered, expected node ${expected}`)
  }
  if (hello.protocolLowest > PROTOCOL.highest || hello.protocolHighest < PROTOCOL.lowest) {
    const supported = `${hello.protocolLowest} to ${hello.protocolHighest}`
    const message = `${peer} speaks protocols ${supported}, expected one of ${PROTOCOL.lowest} to ${PROTOCOL.highest}`
    return new HoldfastError('INVALID_ARGUMENT', message)
  }
  return null
}
