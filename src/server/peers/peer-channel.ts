import type grpc from '@grpc/grpc-js'
import { backoffMs } from '../../common/base/backoff.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { WriteProgress, writeQueueOf } from '../../common/grpc/frame-progress.js'
import { FrameWriter } from '../../common/grpc/frame-writer.js'
import { Keepalive } from '../../common/grpc/keepalive.js'
import { peerMethods } from '../../common/grpc/methods.js'
import { errorFromStatus } from '../../common/grpc/statuses.js'
import type { Channel } from '../../common/protocol/generated/peer.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import type { PeerMessage } from '../../store/replicas/base/ports.js'
import { checkHello, createHello } from './handshake-check.js'
import { InFlightMessages } from './in-flight-messages.js'
import {
  decodePeerHello,
  encodePeerHello,
  encodePeerMessages,
  encodePeerPing,
  type FrameHeader,
  isPeerPong,
} from './peer-frames.js'
import type { PeerIdentity } from './peer-types.js'

/** The interval between keepalive pings while a session is not idle. */
export const PING_INTERVAL_MS = 250
/** A session or connection attempt is considered dead after this many silent intervals (2 s). */
const SILENT_INTERVALS_MAX = 8
/**
 * The limit while the append or snapshot channel has data in flight (5 s). The peer reports that data is arriving, but
 * on a congested link, TCP retransmissions cause pauses. The control channel still detects a dead peer in 2 s, and
 * `Peer` then closes the others.
 */
const TRANSFER_SILENT_INTERVALS_MAX = 20
/**
 * The longer ping intervals of an idle session, since pings are much of an idle node's work. A session is idle if all
 * its pings were answered and, on the channels for large data, nothing is in flight. Elections are not delayed by this,
 * because they rely on node heartbeats (decision 0033).
 */
const IDLE_PING_INTERVAL_MS = { control: 1_000, large: 2_000 }
/**
 * One in this many pings on the control channel fills a packet, beginning with the first. A path with a wrong MTU still
 * carries heartbeats, so a node that no client can use would otherwise remain the leader of its idle ranges.
 */
const PINGS_PER_PADDED_PING = 5
const RECONNECT_BACKOFF = { initialMs: 50, maxMs: 1_000 }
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

interface Connection {
  readonly client: grpc.Client
  readonly call: grpc.ClientDuplexStream<Buffer, Buffer>
  readonly writer: FrameWriter
  readonly inFlight: InFlightMessages
  readonly writeProgress: WriteProgress
}

/**
 * An outgoing connection to a peer for one class of traffic. It performs the handshake, sends keepalive pings, and
 * reconnects with backoff. Stuck attempts and dead sessions are detected by missing responses, and get a new gRPC
 * client, because grpc-js can stay in state CONNECTING after a peer restarts.
 */
export class PeerChannel {
  readonly #kind: Channel
  readonly #identity: PeerIdentity
  readonly #peer: NodeInfo
  readonly #lastSeen: () => IncarnationId | null
  readonly #header: () => FrameHeader
  readonly #dialer: Dialer
  readonly #clock: Clock
  readonly #random: Random
  readonly #events: ChannelEvents
  readonly #mayDial: () => boolean
  readonly #unsentBytesMax: number
  #connection: Connection | null = null
  #isUp = false
  #cancelTimer: () => void = () => {}
  #unsentBytes = 0
  #retries = 0
  #keepalive = new Keepalive()
  /** The numbers of pings sent, of pongs received, and of pings sent before the last frame. */
  #pings = 0
  #pongs = 0
  #pingsAtLastFrame = NO_FRAME
  /** Whether the pending ping timer uses the longer, idle interval. */
  #isIdle = false

  constructor(options: {
    kind: Channel
    identity: PeerIdentity
    peer: NodeInfo
    /** Returns the latest incarnation (run of the peer's process) that this node has seen. */
    lastSeen: () => IncarnationId | null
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
    this.#lastSeen = options.lastSeen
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
    return this.#pongs > this.#pingsAtLastFrame
  }

  /**
   * Sends the messages, except retries of large ones that are still in flight. If there is no session or too many bytes
   * are unsent, drops them and returns false.
   */
  maybeSend(messages: readonly PeerMessage[]): boolean {
    const connection = this.#connection
    if (connection === null || !this.#isUp || this.#unsentBytes >= this.#unsentBytesMax) return false
    const needed =
      this.#kind === 'control' ? messages : messages.filter((each) => connection.inFlight.maybeAdd(each, this.#pings))
    if (needed.length === 0) return true
    for (const frame of encodePeerMessages(needed, this.#header())) connection.writer.write(this.#trackUnsent(frame))
    this.#pingsAtLastFrame = this.#pings
    // Return to frequent pings, because only a pong can confirm that these frames have arrived (see `isDrained`).
    if (this.#isIdle && this.#kind !== 'control') {
      this.#cancelTimer()
      this.#schedulePing(connection)
    }
    return true
  }

  /**
   * Signals that the peer is probably reachable. Dials immediately, or soon after the attempt in progress has failed.
   */
  wake(): void {
    this.#retries = 0
    if (this.#connection !== null) return
    this.#cancelTimer()
    this.#maybeDial()
  }

  /** Disconnects without reporting an event. The channel stays closed until `wake`. */
  close(): void {
    this.#disconnect()
  }

  #maybeDial(): void {
    if (this.#mayDial()) this.#dial()
  }

  #dial(): void {
    const client = this.#dialer.client(this.#peer.peerAddress)
    const { path, requestSerialize, responseDeserialize } = peerMethods.session
    const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    const writer = new FrameWriter(call, (bytes) => {
      if (this.#connection?.call !== call) return
      this.#keepalive.onSent()
      this.#unsentBytes -= bytes
    })
    const connection = { client, call, writer, inFlight: new InFlightMessages(), writeProgress: new WriteProgress() }
    this.#connection = connection
    call.on('data', (answer: Buffer) => this.#onData(connection, answer))
    call.on('error', (error: grpc.ServiceError) => this.#onError(connection, error))
    call.on('end', () => this.#fail(connection, `${this.#peer.peerAddress}: the peer ended the session`))
    this.#keepalive = new Keepalive()
    this.#unsentBytes = 0
    this.#pings = 0
    this.#pongs = 0
    this.#pingsAtLastFrame = NO_FRAME
    const wallMs = this.#clock.wallMs()
    const to = { node: this.#peer.node, channel: this.#kind, wallMs, isInitiator: true, lastSeen: this.#lastSeen() }
    writer.writeAlone(this.#trackUnsent(encodePeerHello(createHello(this.#identity, to))))
    this.#schedulePing(connection)
  }

  #trackUnsent(frame: Buffer): Buffer {
    this.#unsentBytes += frame.length
    return frame
  }

  #onData(connection: Connection, bytes: Buffer): void {
    if (this.#connection !== connection) return
    this.#keepalive.onReceived()
    // After its hello, the peer sends only pongs and progress reports. Its own messages use a connection that it dials.
    if (this.#isUp) {
      if (!isPeerPong(bytes)) return
      this.#pongs++
      connection.inFlight.confirm(this.#pongs)
      return
    }
    const rejection = this.#checkHandshake(bytes)
    if (rejection !== null) return this.#fail(connection, rejection)
    this.#isUp = true
    this.#retries = 0
    this.#events.onUp()
  }

  #onError(connection: Connection, status: grpc.ServiceError): void {
    if (this.#connection !== connection) return
    const error = errorFromStatus(this.#peer.peerAddress, status)
    this.#fail(connection, error.message)
    if (error.code === 'PERMISSION_DENIED') this.#events.onRejected(error)
  }

  #checkHandshake(bytes: Buffer): string | null {
    try {
      const hello = decodePeerHello(bytes)
      if (hello === null) return `${this.#peer.peerAddress}: the first answer has no hello`
      return checkHello(hello, this.#identity, this.#peer.node)?.message ?? null
    } catch (error) {
      if (error instanceof WireError) return `${this.#peer.peerAddress}: the hello is malformed: ${error.message}`
      throw error
    }
  }

  #schedulePing(connection: Connection, isIdle = false): void {
    this.#isIdle = isIdle
    const idleMs = IDLE_PING_INTERVAL_MS[this.#kind === 'control' ? 'control' : 'large']
    const delayMs = isIdle ? idleMs - PING_INTERVAL_MS : PING_INTERVAL_MS
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => this.#onPingTimer(connection))
  }

  #onPingTimer(connection: Connection): void {
    const isIdle = this.#isUp && this.#pongs === this.#pings && (this.#kind === 'control' || this.isDrained)
    // After one normal interval, an idle session waits for the rest of the idle interval before it pings.
    if (isIdle && !this.#isIdle && this.#pings > 0) return this.#schedulePing(connection, true)
    if (connection.writeProgress.poll(writeQueueOf(connection.call))) this.#keepalive.onReceived()
    const silentIntervals = this.#keepalive.endInterval()
    const isTransferring = this.#kind !== 'control' && !this.isDrained
    if (silentIntervals >= (isTransferring ? TRANSFER_SILENT_INTERVALS_MAX : SILENT_INTERVALS_MAX)) {
      const problem = this.#describeSilence(silentIntervals * PING_INTERVAL_MS)
      return this.#fail(connection, `${this.#peer.peerAddress}: ${problem}`)
    }
    if (this.#isUp && this.#keepalive.shouldPing) this.#ping(connection)
    this.#schedulePing(connection)
  }

  #describeSilence(waitedMs: number): string {
    if (!this.#isUp) return `no answer to the connection attempt within ${waitedMs} ms`
    const problem = `no ping was answered within ${waitedMs} ms`
    const hasLostFirstPaddedPing = this.#kind === 'control' && this.#pongs === 0
    if (!hasLostFirstPaddedPing) return problem
    return `${problem}, although the handshake was; if this repeats, check that the path carries large packets (MTU)`
  }

  #ping({ writer }: Connection): void {
    const isPadded = this.#kind === 'control' && this.#pings % PINGS_PER_PADDED_PING === 0
    const ping = encodePeerPing(this.#header(), { isPadded })
    this.#pings++
    writer.writeAlone(this.#trackUnsent(ping), this.#keepalive.onPingQueued())
  }

  #fail(connection: Connection, problem: string): void {
    if (this.#connection !== connection) return
    const wasUp = this.#isUp
    this.#disconnect()
    const wait = backoffMs(this.#random, this.#retries, RECONNECT_BACKOFF)
    this.#retries++
    this.#cancelTimer = this.#clock.setTimer(wait, () => this.#maybeDial())
    this.#events.onProblem(problem)
    if (wasUp) this.#events.onDown()
  }

  #disconnect(): void {
    this.#cancelTimer()
    const connection = this.#connection
    this.#connection = null
    this.#isUp = false
    connection?.call.cancel()
    connection?.client.close()
  }
}
