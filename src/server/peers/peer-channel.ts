import type grpc from '@grpc/grpc-js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import { type Clock, type Random, randomBelow } from '../../common/base/ports.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { FrameWriter } from '../../common/grpc/frame-writer.js'
import { helloOf, refusalOf } from './handshake-check.js'
import { peerMethods } from '../../common/grpc/methods.js'
import type { PeerIdentity } from './peer-types.js'
import { Pulse } from '../../common/grpc/pulse.js'
import { errorFromStatus } from '../../common/grpc/statuses.js'
import { decodePeerHello, encodePeerHello, type PeerChannelKind } from './wire/handshake.js'
import { encodePeerHeartbeat, type FrameHeader } from './wire/peer-encoder.js'

/** The interval between keepalive pings while a session is not idle. */
export const HEARTBEAT_EVERY_MS = 250
/** A session or connection attempt is considered dead after this many silent intervals (2 s). */
const SILENT_BEATS_MAX = 8
/**
 * The longer ping intervals of an idle session, since pings are much of an idle node's work. A session is idle if all
 * its pings were answered and, on the channels for large data, nothing is in flight. Elections are not delayed by this,
 * because they rely on node heartbeats (decision 0033).
 */
const IDLE_HEARTBEAT_EVERY_MS = { control: 1_000, large: 2_000 }
/** The delay before reconnecting doubles from the first value to the second. Half of it is random jitter. */
const BACKOFF_MIN_MS = 50
const BACKOFF_MAX_MS = 1_000
/** Means that no frame has been sent yet. It is lower than any pong count. */
const NO_FRAME = -1

export interface ChannelEvents {
  onUp(): void
  /** An open session was lost. */
  onDown(): void
  /** Called with the reason whenever a session or connection attempt fails. */
  onProblem(problem: string): void
  /**
   * The peer rejected this node with PERMISSION_DENIED, because it has seen a newer state of it than its data directory
   * holds. This node must stop.
   */
  onRejected(error: HoldfastError): void
}

interface Line {
  readonly client: grpc.Client
  readonly call: grpc.ClientDuplexStream<Buffer, Buffer>
  readonly writer: FrameWriter
}

/**
 * An outgoing connection to a peer for one class of traffic. It performs the handshake, sends keepalive pings, and
 * reconnects with backoff. Stuck attempts and dead sessions are detected by missing responses, and get a new gRPC
 * client, because grpc-js can stay in state CONNECTING after a peer restarts.
 */
export class PeerChannel {
  readonly #kind: PeerChannelKind
  readonly #identity: PeerIdentity
  readonly #peer: NodeInfo
  readonly #known: () => IncarnationId | null
  readonly #header: () => FrameHeader
  readonly #dialer: Dialer
  readonly #clock: Clock
  readonly #random: Random
  readonly #events: ChannelEvents
  readonly #mayDial: () => boolean
  readonly #unsentBytesMax: number
  #line: Line | null = null
  #isUp = false
  #cancelTimer: () => void = () => {}
  #unsentBytes = 0
  #backoffMs = BACKOFF_MIN_MS
  #pulse = new Pulse()
  /** The numbers of pings sent, of pongs received, and of pings sent before the last frame. */
  #beats = 0
  #answers = 0
  #beatsAtLastFrame = NO_FRAME
  #isIdle = false

  constructor(options: {
    kind: PeerChannelKind
    identity: PeerIdentity
    peer: NodeInfo
    /** Returns the latest incarnation of the peer that this node has seen. */
    known: () => IncarnationId | null
    header: () => FrameHeader
    dialer: Dialer
    clock: Clock
    random: Random
    unsentBytesMax: number
    events: ChannelEvents
    /** Checked before each connection attempt. After it returns false, the channel waits for `wake`. */
    mayDial: () => boolean
  }) {
    this.#kind = options.kind
    this.#identity = options.identity
    this.#peer = options.peer
    this.#known = options.known
    this.#header = options.header
    this.#dialer = options.dialer
    this.#clock = options.clock
    this.#random = options.random
    this.#events = options.events
    this.#unsentBytesMax = options.unsentBytesMax
    this.#mayDial = options.mayDial
    this.#maybeDial()
  }

  get isUp(): boolean {
    return this.#isUp
  }

  /** Bytes passed to the connection and not sent yet. */
  get unsentBytes(): number {
    return this.#unsentBytes
  }

  /** Whether the peer has received all frames, which is known once it has answered a ping sent after the last frame. */
  get isDrained(): boolean {
    return this.#answers > this.#beatsAtLastFrame
  }

  /** Sends the frames. If there is no session or too many bytes are unsent, drops them and returns false. */
  maybeSend(frames: readonly Buffer[]): boolean {
    const line = this.#line
    if (line === null || !this.#isUp || this.#unsentBytes >= this.#unsentBytesMax) return false
    for (const frame of frames) line.writer.write(this.#counted(frame))
    this.#beatsAtLastFrame = this.#beats
    if (this.#isIdle && this.#kind !== 'control') {
      this.#cancelTimer()
      this.#beatLater(line)
    }
    return true
  }

  /**
   * Signals that the peer is probably reachable. Dials immediately, or soon after the attempt in progress has failed.
   */
  wake(): void {
    this.#backoffMs = BACKOFF_MIN_MS
    if (this.#line !== null) return
    this.#cancelTimer()
    this.#maybeDial()
  }

  close(): void {
    this.#hangUp()
  }

  #maybeDial(): void {
    if (this.#mayDial()) this.#dial()
  }

  #dial(): void {
    const client = this.#dialer.client(this.#peer.peerAddress)
    const { path, requestSerialize, responseDeserialize } = peerMethods.session
    const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    const writer = new FrameWriter(call, (bytes) => {
      if (this.#line?.call !== call) return
      this.#pulse.progress()
      this.#unsentBytes -= bytes
    })
    const line = { client, call, writer }
    this.#line = line
    call.on('data', (answer: Buffer) => this.#take(line, answer))
    call.on('error', (error: grpc.ServiceError) => this.#refused(line, error))
    call.on('end', () => this.#fail(line, `${this.#peer.peerAddress}: the peer ended the session`))
    this.#pulse = new Pulse()
    this.#unsentBytes = 0
    this.#beats = 0
    this.#answers = 0
    this.#beatsAtLastFrame = NO_FRAME
    const wallMs = this.#clock.wallMs()
    const to = { node: this.#peer.node, channel: this.#kind, wallMs, isDialled: true, known: this.#known() }
    writer.writeAlone(this.#counted(encodePeerHello(helloOf(this.#identity, to))))
    this.#beatLater(line)
  }

  #counted(frame: Buffer): Buffer {
    this.#unsentBytes += frame.length
    return frame
  }

  #take(line: Line, bytes: Buffer): void {
    if (this.#line !== line) return
    this.#pulse.hear()
    if (this.#isUp) {
      this.#answers++
      return
    }
    const refusal = this.#refusal(bytes)
    if (refusal !== null) return this.#fail(line, refusal)
    this.#isUp = true
    this.#backoffMs = BACKOFF_MIN_MS
    this.#events.onUp()
  }

  #refused(line: Line, status: grpc.ServiceError): void {
    if (this.#line !== line) return
    const error = errorFromStatus(this.#peer.peerAddress, status)
    this.#fail(line, error.message)
    if (error.code === 'PERMISSION_DENIED') this.#events.onRejected(error)
  }

  #refusal(bytes: Buffer): string | null {
    try {
      const hello = decodePeerHello(bytes)
      if (hello === null) return `${this.#peer.peerAddress}: the first answer has no hello`
      return refusalOf(hello, this.#identity, this.#peer.node)?.message ?? null
    } catch (error) {
      if (error instanceof WireError) return `${this.#peer.peerAddress}: the hello is malformed: ${error.message}`
      throw error
    }
  }

  #beatLater(line: Line, isIdle = false): void {
    this.#isIdle = isIdle
    const idleMs = IDLE_HEARTBEAT_EVERY_MS[this.#kind === 'control' ? 'control' : 'large']
    const delayMs = isIdle ? idleMs - HEARTBEAT_EVERY_MS : HEARTBEAT_EVERY_MS
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => this.#beat(line))
  }

  #beat(line: Line): void {
    const isIdle = this.#isUp && this.#answers === this.#beats && (this.#kind === 'control' || this.isDrained)
    if (isIdle && !this.#isIdle && this.#beats > 0) return this.#beatLater(line, true)
    const silentBeats = this.#pulse.beat()
    if (silentBeats >= SILENT_BEATS_MAX) {
      const waited = `within ${silentBeats * HEARTBEAT_EVERY_MS} ms`
      const what = this.#isUp ? `no ping was answered ${waited}` : `no answer to the connection attempt ${waited}`
      return this.#fail(line, `${this.#peer.peerAddress}: ${what}`)
    }
    if (this.#isUp && this.#pulse.wantsPing) {
      this.#beats++
      line.writer.writeAlone(this.#counted(encodePeerHeartbeat(this.#header())), this.#pulse.pinging())
    }
    this.#beatLater(line)
  }

  #fail(line: Line, problem: string): void {
    if (this.#line !== line) return
    const wasUp = this.#isUp
    this.#hangUp()
    const wait = this.#backoffMs / 2 + randomBelow(this.#random, this.#backoffMs / 2)
    this.#backoffMs = Math.min(this.#backoffMs * 2, BACKOFF_MAX_MS)
    this.#cancelTimer = this.#clock.setTimer(wait, () => this.#maybeDial())
    this.#events.onProblem(problem)
    if (wasUp) this.#events.onDown()
  }

  #hangUp(): void {
    this.#cancelTimer()
    const line = this.#line
    this.#line = null
    this.#isUp = false
    line?.call.cancel()
    line?.client.close()
  }
}
