import type { SimNode } from '../node.js'
import type { Trace } from '../trace.js'
import type { SimNetwork } from './network.js'
import type { Packet, PeerWire } from './peer-sessions.js'
import type { Scheduler } from './scheduler.js'

interface SimPeerNetworkDeps {
  readonly scheduler: Scheduler
  readonly trace: Trace
  readonly network: SimNetwork
  node(id: number): SimNode
}

/**
 * Carries packets between nodes over the simulated network. A session stands for one connection (see `PeerSessions`).
 * As in TCP, a packet for a machine on which no process is listening is answered with a reset.
 */
export class SimPeerNetwork {
  readonly #deps: SimPeerNetworkDeps
  #sessions = 0
  /**
   * The sessions opened by a clone, which is a second node started from a copy of a node's disk. Both have the same
   * node id, so replies must be routed to the clone by session.
   */
  readonly #cloneSessions = new Map<number, SimNode>()

  constructor(deps: SimPeerNetworkDeps) {
    this.#deps = deps
  }

  forNode(from: SimNode): PeerWire {
    const { node } = this.#deps
    return {
      newSession: () => {
        const session = ++this.#sessions
        if (node(from.id) !== from) this.#cloneSessions.set(session, from)
        return session
      },
      send: (to, packet) => this.#deliver(from, node(to), packet),
      isAlive: (to, session) => this.#isConnected(from, node(to)) && node(to).answersKeepalive(session),
    }
  }

  /** Notifies `other` that its connections to a node that is gone were closed. */
  notifyDown(other: SimNode, gone: SimNode): void {
    const { scheduler, network } = this.#deps
    scheduler.schedule(network.randomDelayMs(gone.endpoint, other.endpoint), () => {
      if (!network.isOpen(gone.endpoint, other.endpoint)) return
      other.forgetConnection(gone.id)
      other.connectionLost(gone.id)
    })
  }

  #isConnected(a: SimNode, b: SimNode): boolean {
    const { network } = this.#deps
    return network.isOpen(a.endpoint, b.endpoint) && network.isOpen(b.endpoint, a.endpoint)
  }

  #deliver(from: SimNode, node: SimNode, packet: Packet): void {
    const isReply = packet.kind !== 'hello' && packet.kind !== 'frame'
    const to = (isReply ? this.#cloneSessions.get(packet.session) : undefined) ?? node
    if (packet.kind === 'frame') this.#deps.network.onSend?.(from.endpoint, to.endpoint, { ...packet, kind: 'peer' })
    // Handling a hello awaits disk operations.
    const flushMicrotasks = packet.kind === 'hello'
    const arrive = () => {
      this.#trace(to, from, packet)
      if (to.receive(from.id, packet) || packet.kind === 'reset') return
      this.#deliver(to, from, { kind: 'reset', session: packet.session })
    }
    this.#deps.network.datagram(from.endpoint, to.endpoint, arrive, flushMicrotasks)
  }

  #trace(to: SimNode, from: SimNode, packet: Packet): void {
    const { trace, scheduler } = this.#deps
    if (packet.kind !== 'frame') return trace.event(scheduler.nowMs, to.endpoint, packet.kind, from.id, packet.session)
    const { messages } = packet.frame
    trace.event(scheduler.nowMs, to.endpoint, 'frame', from.id, messages.length, messages[0]?.type ?? null)
  }
}
