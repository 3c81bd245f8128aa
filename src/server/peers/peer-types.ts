import type { AcceptorState, Ballot, BootstrapConfig } from '../../common/base/acceptor.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { IncarnationId, ClusterId, NodeId } from '../../common/base/ids.js'
import type { PeerFrame } from '../../store/replicas/ports.js'

/** The starts of a node, as recorded in its data directory. Never shortened. */
export interface BootHistory {
  /** All boots, oldest first; the last one is the current boot. */
  readonly boots: readonly IncarnationId[]
  /**
   * For each boot, the number of the log batch that recorded it. Everything that the node sent in earlier boots is in
   * earlier batches.
   */
  readonly batches: readonly number[]
  /** A random mark for each time the node came back without its former replicas, oldest first. */
  readonly rejoins: readonly IncarnationId[]
}

/** How this process identifies itself to other nodes. */
export interface PeerIdentity {
  readonly cluster: ClusterId
  readonly node: NodeId
  readonly boot: IncarnationId
  readonly info: NodeInfo
  readonly history: BootHistory
  /** The newest range version that this program supports. */
  readonly rangeVersion: number
}

/** A node without a cluster asks to join one. The same token always gets the same node id. */
export interface JoinRequest {
  readonly token: string
  readonly clientAddress: string
  readonly peerAddress: string
  readonly pid: number
}

export type JoinAnswer =
  | { readonly kind: 'joined'; readonly cluster: ClusterId; readonly node: NodeId; readonly nodes: readonly NodeInfo[] }
  | { readonly kind: 'redirect'; readonly peerAddress: string }
  | { readonly kind: 'notInitialised' }

/** A request to take part in the creation of a cluster. */
export interface PromiseRequest {
  readonly ballot: Ballot
  /** Peer address of the node that creates the cluster. */
  readonly from: string
}

export interface AcceptRequest {
  readonly ballot: Ballot
  readonly document: BootstrapConfig
}

/** `cluster` and `node` are null before the node belongs to a cluster. */
export interface NodeIdentification {
  readonly token: string
  readonly cluster: ClusterId | null
  readonly node: NodeId | null
  readonly clientAddress: string
  readonly peerAddress: string
  readonly pid: number
  /** The boot of the answering process. */
  readonly boot: IncarnationId
  /** All nodes of the cluster that this node knows, including itself; empty before it belongs to a cluster. */
  readonly nodes: readonly NodeInfo[]
  /** Before the node belongs to a cluster: the peer addresses of the other intended members. */
  readonly others: readonly string[]
  /** Once it does: the tokens of the nodes that created the cluster, if it is one of them. */
  readonly founders: readonly string[]
}

/** What a node reports of itself when it opens a session. */
export interface BootClaim {
  readonly info: NodeInfo
  readonly boot: IncarnationId
  readonly history: BootHistory
  /** Another boot of the same node that has an open session here; null if there is none. */
  rival(): IncarnationId | null
}

/** What the peer port needs from the node. The size and shape of everything passed to it was checked. */
export interface PeerHandler {
  /** null: the node belongs to no cluster yet, and sessions are refused. */
  identity(): PeerIdentity | null
  /**
   * A node opens a session: resolves once its boot is durably recorded here, before any of its frames is accepted.
   * Rejects with a HoldfastError, PERMISSION_DENIED if the node's history lacks a boot that was seen before.
   */
  admit(claim: BootClaim): Promise<void>
  /** A frame without messages is a heartbeat: it still carries the sender's clock. */
  frame(frame: PeerFrame): void
  /** Called before each frame: the last log batch that the sender had synced when it sent the frame. PERMISSION_DENIED ends the session. */
  logReaches(reached: { readonly node: NodeId; readonly boot: IncarnationId; readonly batch: number }): void
  /** In the handshake a node announced its id, its addresses and the newest range version that its program supports. */
  nodeSeen(info: NodeInfo, rangeVersion: number): void
  join(request: JoinRequest): Promise<JoinAnswer>
  /** Both resolve with the acceptor state of this node, and reject with WRONG_CLUSTER once it belongs to a cluster. */
  promise(request: PromiseRequest): Promise<AcceptorState>
  accept(request: AcceptRequest): Promise<AcceptorState>
  birth(document: BootstrapConfig): Promise<void>
  identify(): NodeIdentification
}
