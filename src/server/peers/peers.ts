import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Clock, Logger, Random } from '../../common/base/ports.js'
import { type Dialer, plainDialer } from '../../common/grpc/dialer.js'
import type { PeerMessage, PeerTransport } from '../../store/replicas/base/ports.js'
import { Peer } from './peer.js'
import type { PeerIdentity } from './peer-types.js'
import { ProblemLog } from './problem-log.js'

/**
 * The gRPC transport that sends messages to other nodes. It keeps one `Peer` per node, whose connections are monitored
 * by keepalive pings and reopened when they fail. `startPeerServer` is the receiving side.
 */
export class GrpcPeers implements PeerTransport {
  readonly identity: PeerIdentity
  /** Called when a session with a node is open. */
  onUp: (node: NodeId) => void = () => {}
  /** Called when the session with a node has ended: the last messages may be lost. */
  onDown: (node: NodeId) => void
  /**
   * Called when a peer rejects this node because it has seen an incarnation (a run of this node's process) that the
   * data directory has no record of. The directory is then outdated, and may lack votes or acknowledgements.
   */
  readonly #onRejected: (error: HoldfastError) => void
  /** Returns the last synced batch of this node's WAL. */
  readonly #lastBatch: () => number
  /** Returns the latest incarnation that this node has seen of another node. */
  readonly #lastIncarnationOf: (node: NodeId) => IncarnationId | null
  readonly #dialer: Dialer
  readonly #clock: Clock
  readonly #random: Random
  readonly #problems: ProblemLog
  readonly #peers = new Map<NodeId, Peer>()
  #isClosed = false

  constructor(options: {
    identity: PeerIdentity
    lastBatch: () => number
    lastIncarnationOf?: (node: NodeId) => IncarnationId | null
    dialer?: Dialer
    clock: Clock
    logger: Logger
    random: Random
    onDown?: (node: NodeId) => void
    onRejected?: (error: HoldfastError) => void
  }) {
    this.identity = options.identity
    this.onDown = options.onDown ?? (() => {})
    this.#onRejected = options.onRejected ?? (() => {})
    this.#lastBatch = options.lastBatch
    this.#lastIncarnationOf = options.lastIncarnationOf ?? (() => null)
    this.#dialer = options.dialer ?? plainDialer
    this.#clock = options.clock
    this.#random = options.random
    this.#problems = new ProblemLog(options.logger)
  }

  /**
   * Adds a node, or replaces its address, and dials it immediately. Does nothing for this node itself, or after
   * `close`.
   */
  setPeer(info: NodeInfo): void {
    if (this.#isClosed || info.node === this.identity.node) return
    if (this.#peers.get(info.node)?.info.peerAddress === info.peerAddress) return
    this.removePeer(info.node)
    const peer = new Peer({
      info,
      identity: this.identity,
      lastSeen: () => this.#lastIncarnationOf(info.node),
      lastBatch: this.#lastBatch,
      dialer: this.#dialer,
      clock: this.#clock,
      random: this.#random,
      problems: this.#problems,
      onUp: () => this.onUp(info.node),
      onDown: () => this.onDown(info.node),
      onRejected: this.#onRejected,
    })
    this.#peers.set(info.node, peer)
  }

  /**
   * Dials a node immediately if there is no session. Call this when the node has connected to this one, which shows
   * that it is up.
   */
  wake(node: NodeId): void {
    this.#peers.get(node)?.wake()
  }

  removePeer(node: NodeId): void {
    this.#peers.get(node)?.close()
    this.#peers.delete(node)
  }

  /**
   * Sends messages on a best-effort basis. They are dropped if the node is unknown, there is no session, or too many
   * bytes are unsent. Raft resends what it needs.
   */
  send(to: NodeId, messages: readonly PeerMessage[]): void {
    if (messages.length > 0) this.#peers.get(to)?.send(messages)
  }

  isConnected(node: NodeId): boolean {
    return this.#peers.get(node)?.isConnected ?? false
  }

  /** Returns the number of open connections to other nodes, and their total unsent bytes. */
  stats(): { readonly connections: number; readonly unsentBytes: number } {
    let connections = 0
    let unsentBytes = 0
    for (const peer of this.#peers.values()) {
      connections += peer.connections
      unsentBytes += peer.unsentBytes
    }
    return { connections, unsentBytes }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const node of [...this.#peers.keys()]) this.removePeer(node)
  }
}
