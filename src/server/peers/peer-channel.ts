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

/** Interval between heartbeats, on every session. */
export const HEARTBEAT_EVERY_MS = 250
/** After this many heartbeats without an answer, 2 s, a session counts as dead. The same holds for an attempt to connect. */
const SILENT_BEATS_MAX = 8
/**
 * While all were answered, as heartbeats are much of what an idle node does. A session for large data must also have
 * nothing under way. Elections don't wait for this: they go by the beats of the nodes (decision 0033).
 */
const IDLE_HEARTBEAT_EVERY_MS = { control: 1_000, large: 2_000 }
/** Delay before dialling again: doubles from the first value to the second, and half of it is random. */
const BACKOFF_MIN_MS = 50
const BACKOFF_MAX_MS = 1_000
/** Lower than any number of answers: no frame was sent yet. */
const NO_FRAME = -1

export interface ChannelEvents {
  onUp(): void
  /** An open session was lost. */
  onDown(): void
  /** Why there is no session; called at every failed attempt. */
  onProblem(problem: string): void
  /**
   * The peer knows of a newer state of this node than its own data directory has (PERMISSION_DENIED): this node must not
   * continue.
   */
  onRejected(error: HoldfastError): void
}

interface Line {
  readonly client: grpc.Client
  readonly call: grpc.ClientDuplexStream<Buffer, Buffer>
  readonly writer: FrameWriter
}

/**
 * One connection to a peer for one class of traffic. It is dialled again whenever it fails. Stuck attempts and dead
 * sessions are detected only by missing answers, and replaced by a new client, as grpc-js can stay in state CONNECTING
 * after a peer's restart.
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
  /** Heartbeats sent, heartbeats answered, and how many had been sent when the last frame was. */
  #beats = 0
  #answers = 0
  #beatsAtLastFrame = NO_FRAME
  #isIdle = false

  constructor(options: {
    kind: PeerChannelKind
    identity: PeerIdentity
    peer: NodeInfo
    /** The peer's last known boot. */
    known: () => IncarnationId | null
    header: () => FrameHeader
    dialer: Dialer
    clock: Clock
    random: Random
    unsentBytesMax: number
    events: ChannelEvents
    /** False: the channel does not dial before `wake`. */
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

  /** Whether the peer has received all frames: a heartbeat sent after the last frame was answered. */
  get isDrained(): boolean {
    return this.#answers > this.#beatsAtLastFrame
  }

  /** False: there is no session, or too many bytes are unsent. Then the frames are dropped. */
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

  /** The peer can probably be reached: dials at once, or soon after the attempt in progress has failed. */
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
      const what = this.#isUp ? `no heartbeat was answered ${waited}` : `no answer to the connection attempt ${waited}`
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
