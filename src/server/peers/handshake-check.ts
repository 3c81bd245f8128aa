import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { BootHistory, PeerIdentity } from './peer-types.js'
import type { PeerChannelKind, PeerHello } from './wire/handshake.js'

/** The versions of the peer protocol that this program supports. */
export const PROTOCOL = { lowest: 1, highest: 1 } as const

const NO_HISTORY: BootHistory = { boots: [], batches: [], rejoins: [] }

interface HelloParts {
  readonly node: NodeId
  readonly channel: PeerChannelKind
  readonly wallMs: number
  /** Only the node that opens the session sends its boot history. */
  readonly isDialled: boolean
  /** The other node's last known boot. Default: none. */
  readonly known?: IncarnationId | null
}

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
 * The error sent to a node that is refused because its history is older than what is known of it here. PERMISSION_DENIED
 * makes that node give up, so it is used only if that node's last known boot of this one is in this node's own history.
 * If not, the two nodes come from different copies of a cluster, and neither can know which copy is the right one.
 */
export function wordOf(refusal: HoldfastError, { known }: PeerHello, { node, history }: PeerIdentity): HoldfastError {
  if (refusal.code !== 'PERMISSION_DENIED' || known === null || history.boots.includes(known)) return refusal
  const both = `${refusal.message}. Nor does this node know of its own start that was seen there`
  return new HoldfastError('UNAVAILABLE', `${both}: of node ${node}, or of that one, a copy runs`)
}

/** Why the two nodes must not communicate, or null. Both ends check this themselves. `expected`: the node that was dialled. */
export function refusalOf(hello: PeerHello, own: PeerIdentity, expected: NodeId | null): HoldfastError | null {
  const them = `node ${hello.info.node} at ${hello.info.peerAddress}`
  if (hello.cluster !== own.cluster) {
    const message = `${them} belongs to cluster ${hello.cluster}, expected ${own.cluster}`
    return new HoldfastError('WRONG_CLUSTER', message)
  }
  if (hello.to !== own.node) {
    return new HoldfastError('INVALID_ARGUMENT', `${them} means node ${hello.to}, this is node ${own.node}`)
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
