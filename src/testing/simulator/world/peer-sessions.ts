import type { NodeInfo } from '../../../common/base/descriptor.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../../common/base/ids.js'
import type { Random } from '../../../common/base/ports.js'
import type { PeerFrame, PeerMessage } from '../../../store/replicas/ports.js'
import type { PeerIncarnations } from '../../../store/storage/peer-incarnations.js'
import { helloOf, refusalOf, wordOf } from '../../../server/peers/handshake-check.js'
import type { PeerIdentity } from '../../../server/peers/peer-types.js'
import type { PeerHello } from '../../../server/peers/wire/handshake.js'
import type { SimProcess } from './process.js'

/** A message between two nodes. Each session has a unique number, assigned by the node that opens it. */
export type Packet =
  | { readonly kind: 'hello'; readonly session: number; readonly hello: PeerHello }
  | { readonly kind: 'welcome'; readonly session: number; readonly hello: PeerHello }
  | { readonly kind: 'refused'; readonly session: number; readonly error: HoldfastError }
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

export interface PeerSessionsParts {
  readonly identity: PeerIdentity
  /** Returns the number of the last synced WAL batch. */
  lastBatch(): number
  readonly bootsSeen: PeerIncarnations
  readonly process: SimProcess
  readonly random: Random
  readonly wire: PeerWire
  frame(frame: PeerFrame): void
  nodeSeen(info: NodeInfo, rangeVersion: number): void
  up(node: NodeId): void
  down(node: NodeId): void
  /** Called if a peer has seen a newer state of this node than its disk contains. The node must then stop. */
  rejected(error: HoldfastError): void
}

/** A hello without an answer is repeated after this time, in milliseconds. */
const RESEND_MS = 250
const RESENDS_MAX = 8
const BACKOFF_MIN_MS = 50
const BACKOFF_MAX_MS = 1_000
/** The interval between keepalives. A session is closed after `FAILED_CHECKS_MAX` consecutive failures. */
const LOOK_EVERY_MS = 500
const FAILED_CHECKS_MAX = 4

/** The state of a session that this node has opened. */
interface Line {
  session: number
  isUp: boolean
  hellos: number
  failedChecks: number
  backoffMs: number
  cancelTimer: () => void
}

/**
 * Manages the peer sessions of one node process, using the real transport's handshake over the simulated network. No
 * messages flow in a session until the receiver has durably recorded the sender's incarnation.
 */
export class PeerSessions {
  readonly #parts: PeerSessionsParts
  readonly #lines = new Map<NodeId, Line>()
  /** The sessions opened by other nodes and accepted here. */
  readonly #accepted = new Map<number, { readonly node: NodeId; readonly boot: IncarnationId }>()
  readonly #greeting = new Map<number, { readonly node: NodeId; readonly boot: IncarnationId }>()

  constructor(parts: PeerSessionsParts) {
    this.#parts = parts
  }

  /** Opens a session, and opens it again whenever it is lost. */
  setPeer({ node }: NodeInfo): void {
    if (node === this.#parts.identity.node || this.#lines.has(node)) return
    const none = { session: 0, isUp: false, hellos: 0, failedChecks: 0, cancelTimer: () => {} }
    this.#lines.set(node, { ...none, backoffMs: BACKOFF_MIN_MS })
    this.#dial(node)
  }

  /** Messages are dropped if there is no session. */
  send(to: NodeId, messages: readonly PeerMessage[]): void {
    const line = this.#lines.get(to)
    if (line?.isUp === true) this.#sendIn(line.session, to, messages)
  }

  #sendIn(session: number, to: NodeId, messages: readonly PeerMessage[]): void {
    const { identity, process, wire, lastBatch } = this.#parts
    const frame = { from: identity.node, incarnation: identity.boot, wallMs: process.clock.wallMs(), messages }
    wire.send(to, { kind: 'frame', session, batch: lastBatch(), frame })
  }

  take(from: NodeId, packet: Packet): void {
    switch (packet.kind) {
      case 'hello':
        return this.#greet(from, packet)
      case 'frame':
        return this.#frame(from, packet)
      case 'welcome':
        return this.#welcomed(from, packet)
      case 'refused':
        return this.#refused(from, packet)
      case 'reset':
        if (this.#lines.get(from)?.session === packet.session) this.#fail(from)
    }
  }

  /** Whether messages in this session are accepted here. */
  accepts(session: number): boolean {
    return this.#accepted.has(session)
  }

  /** Whether there are other nodes, and all of them accept this one's messages. */
  get isLetInByAll(): boolean {
    const lines = [...this.#lines.values()]
    return lines.length > 0 && lines.every(({ isUp }) => isUp)
  }

  /** Fails the outbound session after a connection reset from the peer's operating system. */
  reset(node: NodeId): void {
    if (this.#lines.get(node)?.isUp === true) this.#fail(node)
  }

  /** Forgets the sessions that `node` has opened, at this end only: `node` must notice that itself. */
  forget(node: NodeId): void {
    for (const [session, from] of this.#accepted) if (from.node === node) this.#accepted.delete(session)
  }

  // ---- the side that opens a session ----

  #dial(node: NodeId): void {
    const line = this.#lines.get(node)!
    line.session = this.#parts.wire.newSession()
    line.hellos = 0
    this.#hello(node, line)
  }

  #hello(node: NodeId, line: Line): void {
    if (line.hellos === RESENDS_MAX) return this.#fail(node)
    line.hellos++
    const { identity, wire } = this.#parts
    wire.send(node, { kind: 'hello', session: line.session, hello: this.#helloTo(identity, node, true) })
    this.#later(line, RESEND_MS, () => this.#hello(node, line))
  }

  #helloTo(identity: PeerIdentity, node: NodeId, isDialled: boolean): PeerHello {
    const { process, bootsSeen } = this.#parts
    const known = isDialled ? bootsSeen.bootOf(node) : null
    return helloOf(identity, { node, channel: 'control', wallMs: process.clock.wallMs(), isDialled, known })
  }

  #welcomed(from: NodeId, { session, hello }: Packet & { kind: 'welcome' }): void {
    const line = this.#lines.get(from)
    if (line === undefined || line.session !== session || line.isUp) return
    if (refusalOf(hello, this.#parts.identity, from) !== null) return this.#fail(from)
    line.isUp = true
    line.failedChecks = 0
    line.backoffMs = BACKOFF_MIN_MS
    this.#later(line, LOOK_EVERY_MS, () => this.#look(from, line))
    this.#parts.up(from)
  }

  #refused(from: NodeId, { session, error }: Packet & { kind: 'refused' }): void {
    if (this.#lines.get(from)?.session !== session) return
    this.#fail(from)
    if (error.code === 'PERMISSION_DENIED') this.#parts.rejected(error)
  }

  /** Simulates a keepalive. Instead of waiting for a reply, it asks the simulator whether one would arrive. */
  #look(node: NodeId, line: Line): void {
    line.failedChecks = this.#parts.wire.isAlive(node, line.session) ? 0 : line.failedChecks + 1
    if (line.failedChecks === FAILED_CHECKS_MAX) return this.#fail(node)
    this.#sendIn(line.session, node, [])
    this.#later(line, LOOK_EVERY_MS, () => this.#look(node, line))
  }

  #fail(node: NodeId): void {
    const line = this.#lines.get(node)!
    const wasUp = line.isUp
    line.isUp = false
    line.session = 0
    const waitMs = (line.backoffMs / 2) * (1 + this.#parts.random.next())
    line.backoffMs = Math.min(line.backoffMs * 2, BACKOFF_MAX_MS)
    this.#later(line, waitMs, () => this.#dial(node))
    if (wasUp) this.#parts.down(node)
  }

  /**
   * Called when a peer has connected to this node. If there is no outbound session to it, dials it without waiting for
   * the backoff.
   */
  #wake(node: NodeId): void {
    const line = this.#lines.get(node)
    if (line === undefined) return
    line.backoffMs = BACKOFF_MIN_MS
    if (line.session !== 0) return
    this.#dial(node)
  }

  #later(line: Line, delayMs: number, action: () => void): void {
    line.cancelTimer()
    line.cancelTimer = this.#parts.process.clock.setTimer(delayMs, action)
  }

  // ---- the side that accepts a session ----

  #greet(from: NodeId, { session, hello }: Packet & { kind: 'hello' }): void {
    const { identity, bootsSeen, process } = this.#parts
    if (this.#accepted.has(session)) return this.#welcome(from, session)
    if (this.#greeting.has(session)) return
    const refusal = refusalOf(hello, identity, null)
    if (refusal !== null) return this.#refuse(from, session, refusal)
    this.#greeting.set(session, { node: hello.info.node, boot: hello.boot })
    const done = (action: () => void) =>
      process.enter(() => {
        this.#greeting.delete(session)
        action()
      })
    const { info, boot, history } = hello
    const callers = [...this.#accepted.values(), ...this.#greeting.values()]
    const rival = callers.find((other) => other.node === info.node && other.boot !== boot)
    bootsSeen.admit({ node: info.node, boot, history, rival: rival?.boot ?? null }).then(
      () => done(() => this.#begin(session, hello)),
      (error: unknown) =>
        done(() =>
          this.#refuse(from, session, error instanceof HoldfastError ? wordOf(error, hello, identity) : error),
        ),
    )
  }

  #begin(session: number, { info, boot: incarnation, wallMs, rangeVersion }: PeerHello): void {
    for (const [other, from] of this.#accepted) {
      if (from.node === info.node && from.boot !== incarnation) this.#accepted.delete(other)
    }
    this.#accepted.set(session, { node: info.node, boot: incarnation })
    this.#welcome(info.node, session)
    this.#parts.nodeSeen(info, rangeVersion)
    this.#wake(info.node)
    this.#parts.frame({ from: info.node, incarnation, wallMs, messages: [] })
  }

  #welcome(to: NodeId, session: number): void {
    const { identity, wire } = this.#parts
    wire.send(to, { kind: 'welcome', session, hello: this.#helloTo(identity, to, false) })
  }

  #refuse(to: NodeId, session: number, error: unknown): void {
    if (!(error instanceof HoldfastError)) throw error
    this.#parts.wire.send(to, { kind: 'refused', session, error })
  }

  #frame(from: NodeId, { session, batch, frame }: Packet & { kind: 'frame' }): void {
    if (this.#parts.bootsSeen.isFenced(from)) this.forget(from)
    if (this.#accepted.has(session)) {
      this.#parts.bootsSeen.onFrame({ node: frame.from, boot: frame.incarnation, batch })
      return this.#parts.frame(frame)
    }
    this.#parts.wire.send(from, { kind: 'reset', session })
  }
}
