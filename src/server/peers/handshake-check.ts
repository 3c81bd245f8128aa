import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { BootHistory, PeerIdentity } from './peer-types.js'
import type { PeerChannelKind, PeerHello } from './wire/handshake.js'

/** The versions of the peer protocol that this binary supports. */
export const PROTOCOL = { lowest: 1, highest: 1 } as const

const NO_HISTORY: BootHistory = { boots: [], batches: [], rejoins: [] }

interface HelloParts {
  readonly node: NodeId
  readonly channel: PeerChannelKind
  readonly wallMs: number
  /** Whether this node opens the session. Only that side sends its incarnation history. */
  readonly isDialled: boolean
  /** The latest incarnation of the other node that this node has seen, if any. */
  readonly known?: IncarnationId | null
}

/** Builds the first message that this node sends in a peer session. */
export function helloOf(identity: PeerIdentity, to: HelloParts): PeerHello {
  return {
    cluster: identity.cluster,
    info: identity.info,
    boot: identity.boot,
    to: to.node,
    protocolLowest: PROTOCOL.lowest,
    protocolHighest: PROTOCOL.highest,
    rangeVersion: identity.rangeVersion,
    wallMs: to.wallMs,
    channel: to.channel,
    history: to.isDialled ? identity.history : NO_HISTORY,
    known: to.known ?? null,
  }
}

/**
 * Returns the error to send to a peer whose history is older than what this node has seen of it. PERMISSION_DENIED
 * makes the peer shut down, so it is sent only if the incarnation that the peer last saw of this node is in this node's
 * own history. Otherwise the two come from different copies of a cluster, and neither can know which copy is the right
 * one.
 */
export function wordOf(refusal: HoldfastError, { known }: PeerHello, { node, history }: PeerIdentity): HoldfastError {
  if (refusal.code !== 'PERMISSION_DENIED' || known === null || history.boots.includes(known)) return refusal
  const both = `${refusal.message}. That node has also seen an incarnation of this node that is unknown here`
  return new HoldfastError('UNAVAILABLE', `${both}: either node ${node} or that node is running from a copied data directory`)
}

/**
 * Returns why the two nodes must not communicate, or null if the hello is acceptable. Both sides run this check.
 * `expected` is the node that was dialled, or null on the accepting side.
 */
export function refusalOf(hello: PeerHello, own: PeerIdentity, expected: NodeId | null): HoldfastError | null {
  const them = `node ${hello.info.node} at ${hello.info.peerAddress}`
  if (hello.cluster !== own.cluster) {
    const message = `${them} belongs to cluster ${hello.cluster}, expected ${own.cluster}`
    return new HoldfastError('WRONG_CLUSTER', message)
  }
  if (hello.to !== own.node) {
    return new HoldfastError('INVALID_ARGUMENT', `${them} expected node ${hello.to}, but this is node ${own.node}`)
  }
  if (hello.info.node === own.node) {
    return new HoldfastError('INVALID_ARGUMENT', `${them} has this node's own id: two nodes with one identity`)
  }
  if (expected !== null && hello.info.node !== expected) {
    return new HoldfastError('INVALID_ARGUMENT', `${them} answered, expected node ${expected}`)
  }
  if (hello.protocolLowest > PROTOCOL.highest || hello.protocolHighest < PROTOCOL.lowest) {
    const spoken = `${hello.protocolLowest} to ${hello.protocolHighest}`
    const message = `${them} speaks protocols ${spoken}, expected one of ${PROTOCOL.lowest} to ${PROTOCOL.highest}`
    return new HoldfastError('INVALID_ARGUMENT', message)
  }
  return null
}
