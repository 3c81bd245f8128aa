import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import { readDirectly } from '../../common/grpc/direct-messages.js'
import { FrameProgress, observeChunks } from '../../common/grpc/frame-progress.js'
import { trySetReceiveWindow } from '../../common/grpc/receive-window.js'
import { holdfastErrorOf, statusOf } from '../../common/grpc/statuses.js'
import type { Hello } from '../../common/protocol/generated/peer.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import { admissionErrorFor, checkHello, createHello } from './handshake-check.js'
import { decodePeerFrame, decodePeerHello, encodePeerHello, encodePeerProgress } from './peer-frames.js'
import type { PeerHandler, PeerIdentity } from './peer-types.js'

/** A peer that sends pings but does not read is disconnected when this many pongs are unsent. */
const UNSENT_PONGS_MAX = 1_000
/** How much a node may send ahead of what this one has read: several frames, or one large entry. */
const RECEIVE_WINDOW_BYTES = 4 * 1024 * 1024

/** The node that opened a session, and its incarnation: the random id of the current run of its process. */
export interface PeerIncarnation {
  readonly node: NodeId
  readonly incarnation: IncarnationId
}

/**
 * The accepting side of a `PeerChannel`. It checks the handshake, then passes the peer's frames to the node and answers
 * its pings.
 */
export class PeerSession {
  readonly #call: grpc.ServerDuplexStream<Buffer, Buffer>
  readonly #handler: PeerHandler
  readonly #report: (from: string, problem: string | null) => void
  readonly #findDuplicate: (who: PeerIncarnation) => IncarnationId | null
  readonly #onEstablished: (who: PeerIncarnation) => void
  readonly #onClosed: (session: PeerSession) => void
  /** The peer's hello, once it has been accepted. Frames are processed only after that. */
  #hello: Hello | null = null
  /** Who sent the hello. Unlike `#hello`, this is already set while admission is pending. */
  #caller: PeerIncarnation | null = null
  #isAdmitting = false
  #unsentResponses = 0
  #silentTicks = 0
  /** Reports on all the data between two pings, however many frames it has. */
  readonly #progress = new FrameProgress(() => this.#respond(encodePeerProgress()))
  #isClosed = false

  constructor(options: {
    call: grpc.ServerDuplexStream<Buffer, Buffer>
    handler: PeerHandler
    /** Called with the reason for each rejection, and with null when a session is established. */
    report: (from: string, problem: string | null) => void
    /** Returns another incarnation of the same node that has an open session, or null. */
    findDuplicate: (who: PeerIncarnation) => IncarnationId | null
    /** The hello was accepted. */
    onEstablished: (who: PeerIncarnation) => void
    onClosed: (session: PeerSession) => void
  }) {
    this.#call = options.call
    this.#handler = options.handler
    this.#report = options.report
    this.#findDuplicate = options.findDuplicate
    this.#onEstablished = options.onEstablished
    this.#onClosed = options.onClosed
    readDirectly(this.#call)
    this.#call.on('data', (frame: Buffer) => this.#onData(frame))
    this.#call.on('end', () => this.#close(() => this.#call.end()))
    this.#call.on('cancelled', () => this.#close())
    this.#call.on('close', () => this.#close())
  }

  tick(ticksMax: number): void {
    this.#silentTicks++
    if (this.#silentTicks > ticksMax)
      this.#reject(new HoldfastError('DEADLINE_EXCEEDED', 'the peer has stopped sending pings'))
  }

  /** Returns this session's incarnation if it is a different incarnation of the given node, and otherwise null. */
  findDuplicate({ node, incarnation }: PeerIncarnation): IncarnationId | null {
    return this.#caller === null || this.#caller.node !== node || this.#caller.incarnation === incarnation
      ? null
      : this.#caller.incarnation
  }

  /** Ends this session if `who`, which has just established a session, is another incarnation of the same node. */
  closeIfSuperseded(who: PeerIncarnation): void {
    if (this.#hello !== null && this.findDuplicate(who) !== null)
      this.#reject(new HoldfastError('UNAVAILABLE', 'the node was restarted'))
  }

  stop(): void {
    this.#close(() => this.#call.emit('error', statusOf(new HoldfastError('UNAVAILABLE', 'the node is stopping'))))
  }

  #onData(bytes: Buffer): void {
    if (this.#isClosed) return
    this.#silentTicks = 0
    try {
      if (this.#isAdmitting) throw new WireError('a frame arrived before the handshake was complete')
      if (this.#hello === null) this.#onHello(bytes)
      else this.#onFrame(bytes, this.#hello)
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'PERMISSION_DENIED') return this.#reject(error)
      if (!(error instanceof WireError)) throw error
      this.#reject(new HoldfastError('INVALID_ARGUMENT', `a frame is malformed: ${error.message}`))
    }
  }

  #onHello(bytes: Buffer): void {
    const own = this.#handler.identity()
    if (own === null) return this.#reject(new HoldfastError('UNAVAILABLE', 'this node belongs to no cluster yet'))
    if (own === 'starting') return this.#reject(new HoldfastError('UNAVAILABLE', 'the node is starting'))
    const hello = decodePeerHello(bytes)
    if (hello === null) throw new WireError('the first frame has no hello')
    if (hello.history.incarnations.at(-1) !== hello.incarnation)
      throw new WireError("a node's history does not end with its current incarnation")
    const rejection = checkHello(hello, own, null)
    if (rejection !== null) return this.#reject(rejection, hello)
    this.#isAdmitting = true
    const caller = { node: hello.info.node, incarnation: hello.incarnation }
    this.#caller = caller
    this.#handler.admit({ ...hello, duplicate: () => this.#findDuplicate(caller) }).then(
      () => this.#establish(own, hello),
      (error: unknown) => this.#reject(admissionErrorFor(holdfastErrorOf(error), hello, own), hello),
    )
  }

  /**
   * Completes the handshake, once the peer's incarnation is recorded on this node's disk. The order matters. If this
   * node counted a vote from an incarnation and then forgot that incarnation in a crash, it could not detect that the
   * peer's disk was later rolled back to before the vote (decision 0009).
   */
  #establish(own: PeerIdentity, hello: Hello): void {
    if (this.#isClosed) return
    this.#isAdmitting = false
    this.#hello = hello
    this.#report(describePeer(hello), null)
    this.#onEstablished({ node: hello.info.node, incarnation: hello.incarnation })
    trySetReceiveWindow(this.#call, RECEIVE_WINDOW_BYTES)
    // On a slow link, one frame can take longer than the timeout.
    observeChunks(this.#call, () => {
      this.#silentTicks = 0
      if (hello.channel !== 'control') this.#progress.onChunk(performance.now())
    })
    const to = { node: hello.info.node, channel: hello.channel, wallMs: Date.now(), isInitiator: false }
    this.#respond(encodePeerHello(createHello(own, to)))
    this.#handler.nodeSeen(hello.info, hello.rangeVersion)
    // Deliver an empty frame, so that the store learns the peer's clock without waiting for the first ping.
    this.#handler.frame({ from: hello.info.node, incarnation: hello.incarnation, wallMs: hello.wallMs, messages: [] })
  }

  #onFrame(bytes: Buffer, { info, incarnation }: Hello): void {
    const { wallMs, batch, messages } = decodePeerFrame(bytes, incarnation)
    this.#handler.walSynced({ node: info.node, incarnation, batch })
    // A frame without messages is a ping.
    if (messages.length === 0) {
      this.#progress.onFrame()
      this.#respond(encodePeerHello(null))
    }
    this.#handler.frame({ from: info.node, incarnation, wallMs, messages })
  }

  #respond(frame: Buffer): void {
    if (this.#isClosed) return
    if (this.#unsentResponses >= UNSENT_PONGS_MAX) {
      return this.#reject(new HoldfastError('OVERLOADED', `the peer has not read ${this.#unsentResponses} pongs`))
    }
    this.#unsentResponses++
    this.#call.write(frame, () => {
      this.#unsentResponses--
    })
  }

  #reject(error: HoldfastError, hello = this.#hello): void {
    if (this.#isClosed) return
    this.#report(hello === null ? this.#call.getPeer() : describePeer(hello), error.message)
    this.#close(() => this.#call.emit('error', statusOf(error)))
  }

  #close(endCall?: () => void): void {
    if (this.#isClosed) return
    this.#isClosed = true
    endCall?.()
    this.#onClosed(this)
  }
}

function describePeer(hello: Hello): string {
  return `${hello.info.peerAddress} (${hello.channel})`
}
