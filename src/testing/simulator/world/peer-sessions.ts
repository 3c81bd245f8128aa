import { backoffMs } from '../../../common/base/backoff.js'
import type { NodeInfo } from '../../../common/base/descriptor.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../../common/base/ids.js'
import type { Random } from '../../../common/base/ports.js'
import type { Hello } from '../../../common/protocol/generated/peer.js'
import { admissionErrorFor, checkHello, createHello } from '../../../server/peers/handshake-check.js'
import type { PeerIdentity } from '../../../server/peers/peer-types.js'
import type { PeerFrame, PeerMessage } from '../../../store/replicas/base/ports.js'
import type { PeerIncarnations } from '../../../store/storage/peer-incarnations.js'
import type { SimProcess } from './process.js'

/** A message between two nodes. Each session has a unique number, assigned by the node that opens it. */
export type Packet =
  | { readonly kind: 'hello'; readonly session: number; readonly hello: Hello }
  | { readonly kind: 'welcome'; readonly session: number; readonly hello: Hello }
  | { readonly kind: 'rejected'; readonly session: number; readonly error: HoldfastError }
  | { readonly kind: 'frame'; readonly session: number; readonly batch: number; readonly frame: PeerFrame }
  /** The sender of the packet does not know this session. */
  | { readonly kind: 'reset'; readonly session: number }

/** A node's connection to the simulated peer network. */
export interface PeerWire {
  send(to: NodeId, packet: Packet): void
  newSession(): number
  /** Whether a heartbeat would arrive and be answered. */
  isAlive(to: NodeId, session: number): boolean
}

export interface PeerSessionsDeps {
  readonly identity: PeerIdentity
  /** Returns the number of the last synced WAL batch. */
  lastBatch(): number
  readonly peerIncarnations: PeerIncarnations
  readonly process: SimProcess
  readonly random: Random
  readonly wire: PeerWire
  frame(frame: PeerFrame): void
  nodeSeen(info: NodeInfo, rangeVersion: number): void
  onPeerUp(node: NodeId): void
  onPeerDown(node: NodeId): void
  /** Called if a peer has seen a newer state of this node than its disk contains. The node must then stop. */
  onRejected(error: HoldfastError): void
}

/** A hello without an answer is repeated after this time, in milliseconds. */
const RESEND_MS = 250
const RESENDS_MAX = 8
const RECONNECT_BACKOFF = { initialMs: 50, maxMs: 1_000 }
/** The interval between keepalives. A session is closed after `FAILED_CHECKS_MAX` consecutive failures. */
const KEEPALIVE_MS = 500
const FAILED_CHECKS_MAX = 4

/** The state of a session that this node has opened. */
interface OutboundSession {
  /** The session's number, or 0 while waiting to redial. */
  session: number
  isUp: boolean
  hellos: number
  failedChecks: number
  retries: number
  cancelTimer: () => void
}

/**
 * Manages the peer sessions of one node process, using the real transport's handshake over the simulated network. No
 * messages flow in a session until the receiver has durably recorded the sender's incarnation (the id of its current
 * process), which lets it detect a later rollback of the sender's disk.
 */
export class PeerSessions {
  readonly #deps: PeerSessionsDeps
  readonly #outbound = new Map<NodeId, OutboundSession>()
  /** The sessions opened by other nodes and accepted here. */
  readonly #accepted = new Map<number, { readonly node: NodeId; readonly incarnation: IncarnationId }>()
  readonly #handshaking = new Map<number, { readonly node: NodeId; readonly incarnation: IncarnationId }>()

  constructor(deps: PeerSessionsDeps) {
    this.#deps = deps
  }

  /** Opens a session, and opens it again whenever it is lost. */
  setPeer({ node }: NodeInfo): void {
    if (node === this.#deps.identity.node || this.#outbound.has(node)) return
    const none = { session: 0, isUp: false, hellos: 0, failedChecks: 0, cancelTimer: () => {} }
    this.#outbound.set(node, { ...none, retries: 0 })
    this.#dial(node)
  }

  /** Messages are dropped if there is no session. */
  send(to: NodeId, messages: readonly PeerMessage[]): void {
    const outbound = this.#outbound.get(to)
    if (outbound?.isUp === true) this.#sendIn(outbound.session, to, messages)
  }

  #sendIn(session: number, to: NodeId, messages: readonly PeerMessage[]): void {
    const { identity, process, wire, lastBatch } = this.#deps
    const frame = { from: identity.node, incarnation: identity.incarnation, wallMs: process.clock.wallMs(), messages }
    wire.send(to, { kind: 'frame', session, batch: lastBatch(), frame })
  }

  receive(from: NodeId, packet: Packet): void {
    switch (packet.kind) {
      case 'hello':
        return this.#onHello(from, packet)
      case 'frame':
        return this.#onFrame(from, packet)
      case 'welcome':
        return this.#onWelcome(from, packet)
      case 'rejected':
        return this.#onRejected(from, packet)
      case 'reset':
        if (this.#outbound.get(from)?.session === packet.session) this.#fail(from)
    }
  }

  /** Whether messages in this session are accepted here. */
  accepts(session: number): boolean {
    return this.#accepted.has(session)
  }

  /** Whether there are other nodes, and all of them accept this one's messages. */
  get isAcceptedByAllPeers(): boolean {
    const sessions = [...this.#outbound.values()]
    return sessions.length > 0 && sessions.every(({ isUp }) => isUp)
  }

  /** Fails the outbound session after a connection reset from the peer's operating system. */
  reset(node: NodeId): void {
    if (this.#outbound.get(node)?.isUp === true) this.#fail(node)
  }

  /** Forgets the sessions that `node` has opened, at this end only: `node` must notice that itself. */
  forget(node: NodeId): void {
    for (const [session, from] of this.#accepted) if (from.node === node) this.#accepted.delete(session)
  }

  // ---- the side that opens a session ----

  #dial(node: NodeId): void {
    const outbound = this.#outbound.get(node)!
    outbound.session = this.#deps.wire.newSession()
    outbound.hellos = 0
    this.#hello(node, outbound)
  }

  #hello(node: NodeId, outbound: OutboundSession): void {
    if (outbound.hellos === RESENDS_MAX) return this.#fail(node)
    outbound.hellos++
    const { identity, wire } = this.#deps
    wire.send(node, { kind: 'hello', session: outbound.session, hello: this.#helloTo(identity, node, true) })
    this.#setTimer(outbound, RESEND_MS, () => this.#hello(node, outbound))
  }

  #helloTo(identity: PeerIdentity, node: NodeId, isInitiator: boolean): Hello {
    const { process, peerIncarnations } = this.#deps
    const lastSeen = isInitiator ? peerIncarnations.lastIncarnationOf(node) : null
    return createHello(identity, { node, channel: 'control', wallMs: process.clock.wallMs(), isInitiator, lastSeen })
  }

  #onWelcome(from: NodeId, { session, hello }: Packet & { kind: 'welcome' }): void {
    const outbound = this.#outbound.get(from)
    if (outbound === undefined || outbound.session !== session || outbound.isUp) return
    if (checkHello(hello, this.#deps.identity, from) !== null) return this.#fail(from)
    outbound.isUp = true
    outbound.failedChecks = 0
    outbound.retries = 0
    this.#setTimer(outbound, KEEPALIVE_MS, () => this.#keepalive(from, outbound))
    this.#deps.onPeerUp(from)
  }

  #onRejected(from: NodeId, { session, error }: Packet & { kind: 'rejected' }): void {
    if (this.#outbound.get(from)?.session !== session) return
    this.#fail(from)
    if (error.code === 'PERMISSION_DENIED') this.#deps.onRejected(error)
  }

  /** Simulates a keepalive. Instead of waiting for a reply, it asks the simulator whether one would arrive. */
  #keepalive(node: NodeId, outbound: OutboundSession): void {
    outbound.failedChecks = this.#deps.wire.isAlive(node, outbound.session) ? 0 : outbound.failedChecks + 1
    if (outbound.failedChecks === FAILED_CHECKS_MAX) return this.#fail(node)
    this.#sendIn(outbound.session, node, [])
    this.#setTimer(outbound, KEEPALIVE_MS, () => this.#keepalive(node, outbound))
  }

  #fail(node: NodeId): void {
    const outbound = this.#outbound.get(node)!
    const wasUp = outbound.isUp
    outbound.isUp = false
    outbound.session = 0
    const waitMs = backoffMs(this.#deps.random, outbound.retries, RECONNECT_BACKOFF)
    outbound.retries++
    this.#setTimer(outbound, waitMs, () => this.#dial(node))
    if (wasUp) this.#deps.onPeerDown(node)
  }

  /**
   * Called when a peer has connected to this node. If there is no outbound session to it, dials it without waiting for
   * the backoff.
   */
  #redial(node: NodeId): void {
    const outbound = this.#outbound.get(node)
    if (outbound === undefined) return
    outbound.retries = 0
    if (outbound.session !== 0) return
    this.#dial(node)
  }

  #setTimer(outbound: OutboundSession, delayMs: number, action: () => void): void {
    outbound.cancelTimer()
    outbound.cancelTimer = this.#deps.process.clock.setTimer(delayMs, action)
  }

  // ---- the side that accepts a session ----

  #onHello(from: NodeId, { session, hello }: Packet & { kind: 'hello' }): void {
    const { identity, peerIncarnations, process } = this.#deps
    if (this.#accepted.has(session)) return this.#welcome(from, session)
    if (this.#handshaking.has(session)) return
    const rejection = checkHello(hello, identity, null)
    if (rejection !== null) return this.#reject(from, session, rejection)
    this.#handshaking.set(session, { node: hello.info.node, incarnation: hello.incarnation })
    const done = (action: () => void) =>
      process.enter(() => {
        this.#handshaking.delete(session)
        action()
      })
    const { info, incarnation, history } = hello
    const callers = [...this.#accepted.values(), ...this.#handshaking.values()]
    const duplicate = callers.find((other) => other.node === info.node && other.incarnation !== incarnation)
    peerIncarnations.admit({ node: info.node, incarnation, history, duplicate: duplicate?.incarnation ?? null }).then(
      () => done(() => this.#accept(session, hello)),
      (error: unknown) =>
        done(() =>
          this.#reject(
            from,
            session,
            error instanceof HoldfastError ? admissionErrorFor(error, hello, identity) : error,
          ),
        ),
    )
  }

  #accept(session: number, { info, incarnation, wallMs, rangeVersion }: Hello): void {
    for (const [other, from] of this.#accepted) {
      if (from.node === info.node && from.incarnation !== incarnation) this.#accepted.delete(other)
    }
    this.#accepted.set(session, { node: info.node, incarnation })
    this.#welcome(info.node, session)
    this.#deps.nodeSeen(info, rangeVersion)
    this.#redial(info.node)
    this.#deps.frame({ from: info.node, incarnation, wallMs, messages: [] })
  }

  #welcome(to: NodeId, session: number): void {
    const { identity, wire } = this.#deps
    wire.send(to, { kind: 'welcome', session, hello: this.#helloTo(identity, to, false) })
  }

  #reject(to: NodeId, session: number, error: unknown): void {
    if (!(error instanceof HoldfastError)) throw error
    this.#deps.wire.send(to, { kind: 'rejected', session, error })
  }

  #onFrame(from: NodeId, { session, batch, frame }: Packet & { kind: 'frame' }): void {
    if (this.#deps.peerIncarnations.isFenced(from)) this.forget(from)
    if (this.#accepted.has(session)) {
      this.#deps.peerIncarnations.onFrame({ node: frame.from, incarnation: frame.incarnation, batch })
      return this.#deps.frame(frame)
    }
    this.#deps.wire.send(from, { kind: 'reset', session })
  }
}
