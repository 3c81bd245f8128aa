import type { AcceptorState, Ballot, BootstrapConfig } from '../../common/base/acceptor.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { IncarnationId, ClusterId, NodeId } from '../../common/base/ids.js'
import type { PeerFrame } from '../../store/replicas/ports.js'

/**
 * All starts of a node, as recorded in its data directory. Peers use it to detect a node that runs on an outdated copy
 * of its disk. It is never truncated.
 */
export interface BootHistory {
  /** All incarnations, oldest first. The last is the current one. */
  readonly boots: readonly IncarnationId[]
  /**
   * For each incarnation, the number of the WAL batch that recorded it. Everything that the node promised in earlier
   * incarnations is in earlier batches.
   */
  readonly batches: readonly number[]
  /** A random marker for each time the node rejoined without its former replicas, oldest first. */
  readonly rejoins: readonly IncarnationId[]
}

/** How this process identifies itself to other nodes. */
export interface PeerIdentity {
  readonly cluster: ClusterId
  readonly node: NodeId
  readonly boot: IncarnationId
  readonly info: NodeInfo
  readonly history: BootHistory
  /** The newest range version that this binary supports. */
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

/** What a node says about itself when it opens a session. */
export interface BootClaim {
  readonly info: NodeInfo
  readonly boot: IncarnationId
  readonly history: BootHistory
  /** Returns another incarnation of the same node that has an open session here, or null. */
  rival(): IncarnationId | null
}

/** The node's side of the peer API. Messages are validated before they reach it. */
export interface PeerHandler {
  /** Returns null while the node belongs to no cluster. Sessions are rejected until then. */
  identity(): PeerIdentity | null
  /**
   * Called when a node opens a session, before any of its frames is accepted. Resolves once its incarnation is durably
   * recorded here. Rejects with a HoldfastError, which is PERMISSION_DENIED if the node's history lacks an incarnation
   * that was seen before.
   */
  admit(claim: BootClaim): Promise<void>
  /** Delivers a frame. A frame without messages is a keepalive ping, which still carries the sender's clock. */
  frame(frame: PeerFrame): void
  /**
   * Called before each frame with the last WAL batch that the sender had synced. Throwing PERMISSION_DENIED ends the
   * session.
   */
  logReaches(reached: { readonly node: NodeId; readonly boot: IncarnationId; readonly batch: number }): void
  /** Called after a handshake with the peer's id, its addresses and the newest range version that it supports. */
  nodeSeen(info: NodeInfo, rangeVersion: number): void
  join(request: JoinRequest): Promise<JoinAnswer>
  /**
   * The two Paxos phases of bootstrap. Both resolve with this node's acceptor state, and reject with WRONG_CLUSTER once
   * it belongs to a cluster.
   */
  promise(request: PromiseRequest): Promise<AcceptorState>
  accept(request: AcceptRequest): Promise<AcceptorState>
  birth(document: BootstrapConfig): Promise<void>
  identify(): NodeIdentification
}
