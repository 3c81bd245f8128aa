import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import { helloOf, refusalOf, wordOf } from './handshake-check.js'
import type { PeerHandler, PeerIdentity } from './peer-types.js'
import { maybeWiden } from '../../common/grpc/receive-window.js'
import { holdfastErrorOf, statusOf } from '../../common/grpc/statuses.js'
import { decodePeerHello, encodePeerAnswer, type PeerHello } from './wire/handshake.js'
import { decodePeerFrame } from './wire/peer-decoder.js'

/** A peer that sends pings but does not read is disconnected when this many pongs are unsent. */
const ANSWERS_WAITING_MAX = 1_000
/** How much a node may send ahead of what this one has read: several frames, or one large entry. */
const RECEIVE_WINDOW_BYTES = 4 * 1024 * 1024

/** The node and incarnation that opened a session. */
export interface PeerBoot {
  readonly node: NodeId
  readonly boot: IncarnationId
}

/**
 * The accepting side of a `PeerChannel`. It checks the handshake, then passes the peer's frames to the node and answers
 * its pings.
 */
export class PeerSession {
  readonly #call: grpc.ServerDuplexStream<Buffer, Buffer>
  readonly #handler: PeerHandler
  readonly #report: (from: string, problem: string | null) => void
  readonly #rivalOf: (who: PeerBoot) => IncarnationId | null
  readonly #onBegun: (who: PeerBoot) => void
  readonly #onClosed: (session: PeerSession) => void
  /** The peer's hello, once it has been accepted. Frames are processed only after that. */
  #from: PeerHello | null = null
  /** Who sent the hello. Unlike `#hello`, this is already set while admission is pending. */
  #caller: PeerBoot | null = null
  #isGreeting = false
  #answersWaiting = 0
  #silentTicks = 0
  #isClosed = false

  constructor(options: {
    call: grpc.ServerDuplexStream<Buffer, Buffer>
    handler: PeerHandler
    /** Called with the reason for each rejection, and with null when a session is established. */
    report: (from: string, problem: string | null) => void
    /** Returns another incarnation of the same node that has an open session, or null. */
    rivalOf: (who: PeerBoot) => IncarnationId | null
    /** The hello was accepted. */
    onBegun: (who: PeerBoot) => void
    onClosed: (session: PeerSession) => void
  }) {
    this.#call = options.call
    this.#handler = options.handler
    this.#report = options.report
    this.#rivalOf = options.rivalOf
    this.#onBegun = options.onBegun
    this.#onClosed = options.onClosed
    this.#call.on('data', (frame: Buffer) => this.#take(frame))
    this.#call.on('end', () => this.#close(() => this.#call.end()))
    this.#call.on('cancelled', () => this.#close())
    this.#call.on('close', () => this.#close())
  }

  watch(ticksMax: number): void {
    this.#silentTicks++
    if (this.#silentTicks > ticksMax) this.#refuse(new HoldfastError('DEADLINE_EXCEEDED', 'the peer has stopped sending pings'))
  }

  /** Returns this session's incarnation if it is a different incarnation of the given node, and otherwise null. */
  rivalOf({ node, boot }: PeerBoot): IncarnationId | null {
    return this.#caller === null || this.#caller.node !== node || this.#caller.boot === boot ? null : this.#caller.boot
  }

  /** Ends this session if `who`, which has just established a session, is another incarnation of the same node. */
  maybeYield(who: PeerBoot): void {
    if (this.#from !== null && this.rivalOf(who) !== null)
      this.#refuse(new HoldfastError('UNAVAILABLE', 'the node was restarted'))
  }

  stop(): void {
    this.#close(() => this.#call.emit('error', statusOf(new HoldfastError('UNAVAILABLE', 'the node is stopping'))))
  }

  #take(bytes: Buffer): void {
    if (this.#isClosed) return
    this.#silentTicks = 0
    try {
      if (this.#isGreeting) throw new WireError('a frame arrived before the handshake was complete')
      if (this.#from === null) this.#greet(bytes)
      else this.#frame(bytes, this.#from)
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'PERMISSION_DENIED') return this.#refuse(error)
      if (!(error instanceof WireError)) throw error
      this.#refuse(new HoldfastError('INVALID_ARGUMENT', `a frame is malformed: ${error.message}`))
    }
  }

  #greet(bytes: Buffer): void {
    const own = this.#handler.identity()
    if (own === null) return this.#refuse(new HoldfastError('UNAVAILABLE', 'this node belongs to no cluster yet'))
    const hello = decodePeerHello(bytes)
    if (hello === null) throw new WireError('the first frame has no hello')
    if (hello.history.boots.at(-1) !== hello.boot) throw new WireError("a node's history does not end with its current incarnation")
    const refusal = refusalOf(hello, own, null)
    if (refusal !== null) return this.#refuse(refusal, hello)
    this.#isGreeting = true
    const caller = { node: hello.info.node, boot: hello.boot }
    this.#caller = caller
    this.#handler.admit({ ...hello, rival: () => this.#rivalOf(caller) }).then(
      () => this.#begin(own, hello),
      (error: unknown) => this.#refuse(wordOf(holdfastErrorOf(error), hello, own), hello),
    )
  }

  /**
   * Completes the handshake after the peer's incarnation has been recorded on disk. If frames were accepted earlier,
   * this node might later fail to notice that the peer has lost a vote or acknowledgement that was counted (decision
   * 0009).
   */
  #begin(own: PeerIdentity, hello: PeerHello): void {
    if (this.#isClosed) return
    this.#isGreeting = false
    this.#from = hello
    this.#report(nameOf(hello), null)
    this.#onBegun({ node: hello.info.node, boot: hello.boot })
    maybeWiden(this.#call, RECEIVE_WINDOW_BYTES)
    this.#answer(own, hello)
    this.#handler.nodeSeen(hello.info, hello.rangeVersion)
    this.#handler.frame({ from: hello.info.node, incarnation: hello.boot, wallMs: hello.wallMs, messages: [] })
  }

  #frame(bytes: Buffer, { info, boot: incarnation }: PeerHello): void {
    const { wallMs, batch, messages } = decodePeerFrame(bytes, incarnation)
    this.#handler.logReaches({ node: info.node, boot: incarnation, batch })
    if (messages.length === 0) this.#answer(null, null)
    this.#handler.frame({ from: info.node, incarnation, wallMs, messages })
  }

  #answer(own: PeerIdentity | null, to: PeerHello | null): void {
    const hello =
      own === null || to === null
        ? null
        : helloOf(own, { node: to.info.node, channel: to.channel, wallMs: Date.now(), isDialled: false })
    if (this.#answersWaiting >= ANSWERS_WAITING_MAX) {
      return this.#refuse(new HoldfastError('OVERLOADED', `the peer has not read ${this.#answersWaiting} pongs`))
    }
    this.#answersWaiting++
    this.#call.write(encodePeerAnswer(hello), () => {
      this.#answersWaiting--
    })
  }

  #refuse(error: HoldfastError, hello = this.#from): void {
    if (this.#isClosed) return
    this.#report(hello === null ? this.#call.getPeer() : nameOf(hello), error.message)
    this.#close(() => this.#call.emit('error', statusOf(error)))
  }

  #close(last?: () => void): void {
    if (this.#isClosed) return
    this.#isClosed = true
    last?.()
    this.#onClosed(this)
  }
}

function nameOf(hello: PeerHello): string {
  return `${hello.info.peerAddress} (${hello.channel})`
}
