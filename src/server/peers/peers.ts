import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Clock, Logger, Random } from '../../common/base/ports.js'
import type { PeerMessage, PeerTransport } from '../../store/replicas/ports.js'
import { type Dialer, plainDialer } from '../../common/grpc/dialer.js'
import { Peer } from './peer.js'
import type { PeerIdentity } from './peer-types.js'
import { ProblemLog } from './problem-log.js'

/**
 * Sends messages to other nodes, over three connections to each: control, appends and snapshots. They are monitored by
 * heartbeats and dialled again whenever they fail.
 */
export class GrpcPeers implements PeerTransport {
  readonly identity: PeerIdentity
  /** Called when a session with a node is open. */
  onUp: (node: NodeId) => void = () => {}
  /** Called when the session with a node has ended: the last messages may be lost. */
  onDown: (node: NodeId) => void
  /**
   * A peer refuses this node because it knows a boot of it that is not in its history: the data directory is outdated
   * and may lack votes or acknowledgements.
   */
  readonly #onRejected: (error: HoldfastError) => void
  /** The last synced batch of our log. */
  readonly #lastBatch: () => number
  /** A node's last known boot. */
  readonly #bootOf: (node: NodeId) => IncarnationId | null
  readonly #dialer: Dialer
  readonly #clock: Clock
  readonly #random: Random
  readonly #problems: ProblemLog
  readonly #peers = new Map<NodeId, Peer>()
  #isClosed = false

  constructor(options: {
    identity: PeerIdentity
    lastBatch: () => number
    bootOf?: (node: NodeId) => IncarnationId | null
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
    this.#bootOf = options.bootOf ?? (() => null)
    this.#dialer = options.dialer ?? plainDialer
    this.#clock = options.clock
    this.#random = options.random
    this.#problems = new ProblemLog(options.logger)
  }

  /**
   * Sets a node's addresses and dials it at once. A new address replaces the old one. Ignored for this node itself, and
   * after `close`.
   */
  setPeer(info: NodeInfo): void {
    if (this.#isClosed || info.node === this.identity.node) return
    if (this.#peers.get(info.node)?.info.peerAddress === info.peerAddress) return
    this.removePeer(info.node)
    const peer = new Peer({
      info,
      identity: this.identity,
      known: () => this.#bootOf(info.node),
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

  /** The node has just connected to this one, so it is up: dials it at once if there is no session. */
  wake(node: NodeId): void {
    this.#peers.get(node)?.wake()
  }

  removePeer(node: NodeId): void {
    this.#peers.get(node)?.close()
    this.#peers.delete(node)
  }

  /**
   * Drops messages that can't be sent at once, because the node is unknown, there is no session, or too many bytes are
   * unsent. Raft repeats what matters.
   */
  send(to: NodeId, messages: readonly PeerMessage[]): void {
    if (messages.length > 0) this.#peers.get(to)?.send(messages)
  }

  isConnected(node: NodeId): boolean {
    return this.#peers.get(node)?.isConnected ?? false
  }

  /** The number of open connections to other nodes, and the unsent bytes of all. */
  figures(): { readonly connections: number; readonly unsentBytes: number } {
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
