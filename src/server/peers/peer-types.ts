import type { AcceptorState, BootstrapConfig } from '../../common/base/acceptor.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { ClusterId, IncarnationId, NodeId } from '../../common/base/ids.js'
import type {
  AcceptRequest,
  IdentifyResponse,
  JoinRequest,
  JoinResponse,
  PrepareRequest,
} from '../../common/protocol/generated/peer.js'
import type { PeerFrame } from '../../store/replicas/base/ports.js'

export type { AcceptRequest, IdentifyResponse, JoinRequest, JoinResponse, PrepareRequest }

/**
 * All incarnations of a node, as recorded in its data directory. An incarnation is one run of the node's process, with
 * a random id. If a peer has seen an incarnation that is missing here, the node is running on an outdated copy of its
 * disk. The history is never truncated.
 */
export interface IncarnationHistory {
  /** All incarnations, oldest first. The last is the current one. */
  readonly incarnations: readonly IncarnationId[]
  /**
   * For each incarnation, the number of the WAL batch that recorded its start. All votes and acknowledgements of
   * earlier incarnations should be in earlier batches. If a peer saw the previous incarnation sync further than that,
   * the node has lost the end of its WAL.
   */
  readonly batches: readonly number[]
  /** A random marker for each time the node rejoined without its former replicas, oldest first. */
  readonly rejoins: readonly IncarnationId[]
}

/** How this process identifies itself to other nodes. */
export interface PeerIdentity {
  readonly cluster: ClusterId
  readonly node: NodeId
  readonly incarnation: IncarnationId
  readonly info: NodeInfo
  readonly history: IncarnationHistory
  /** The newest range version (a feature gate for rolling upgrades) that this binary supports. */
  readonly rangeVersion: number
}

/** What a node says about itself when it opens a session. */
export interface IncarnationClaim {
  readonly info: NodeInfo
  readonly incarnation: IncarnationId
  readonly history: IncarnationHistory
  /** Returns another incarnation of the same node that has an open session here, or null. */
  duplicate(): IncarnationId | null
}

/** The node's side of the peer API. Messages are validated before they reach it. */
export interface PeerHandler {
  /**
   * Returns null while the node belongs to no cluster, and 'starting' while a member opens its store. Sessions are
   * rejected in both cases.
   */
  identity(): PeerIdentity | 'starting' | null
  /**
   * Called when a node opens a session, before any of its frames is accepted. Resolves once its incarnation is durably
   * recorded here. Rejects with a HoldfastError, which is PERMISSION_DENIED if the node's history lacks an incarnation
   * that was seen before.
   */
  admit(claim: IncarnationClaim): Promise<void>
  /** Delivers a frame. A frame without messages is a keepalive ping, which still carries the sender's clock. */
  frame(frame: PeerFrame): void
  /**
   * Called before each frame with the last WAL batch that the sender had synced. Throwing PERMISSION_DENIED ends the
   * session.
   */
  walSynced(reached: { readonly node: NodeId; readonly incarnation: IncarnationId; readonly batch: number }): void
  /** Called after a handshake with the peer's id, its addresses and the newest range version that it supports. */
  nodeSeen(info: NodeInfo, rangeVersion: number): void
  join(request: JoinRequest): Promise<JoinResponse>
  /**
   * The two Paxos phases of bootstrap. Both resolve with this node's acceptor state, and reject with WRONG_CLUSTER once
   * it belongs to a cluster.
   */
  prepare(request: PrepareRequest): Promise<AcceptorState>
  accept(request: AcceptRequest): Promise<AcceptorState>
  bootstrap(document: BootstrapConfig): Promise<void>
  identify(): IdentifyResponse
}
