import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../common/base/errors.js'
import type { NodeId } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import type { ClientConnection, ConnectionEvents, Connector } from '../../common/grpc/connector-port.js'
import { CHARGE_TO_KEY, type Dialer, FORWARD_KEY, plainDialer } from '../../common/grpc/dialer.js'
import { readDirectly } from '../../common/grpc/direct-messages.js'
import {
  FrameProgress,
  observeChunks,
  PROGRESS_PONG,
  WriteProgress,
  writeQueueOf,
} from '../../common/grpc/frame-progress.js'
import { FrameWriter } from '../../common/grpc/frame-writer.js'
import { Keepalive } from '../../common/grpc/keepalive.js'
import { streamMethods } from '../../common/grpc/methods.js'
import { errorFromStatus } from '../../common/grpc/statuses.js'
import { encodeCancelled, encodePing, encodeRequests } from '../../common/protocol/client-frames.js'
import type { Request } from '../../common/protocol/requests.js'
import { decodeServerFrame, type ServerFrame } from '../../common/protocol/server-frames.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import { realClock } from '../real-ports.js'

export { init } from '../../common/grpc/init.js'

/** Interval between pings to the node, on every connection. */
export const PING_EVERY_MS = 250
/** An open connection is considered dead after this many ping intervals without data (1.5 s). */
const SILENT_INTERVALS_MAX = 6
/** The same limit while waiting for the hello, the node's first message on a connection (2.5 s). */
const OPENING_INTERVALS_MAX = 10

type Timers = Pick<Clock, 'setTimer'>

export interface PausableConnection extends ClientConnection {
  /** Stops or resumes reading replies. While they are not read, the node holds back further reads. */
  setPaused(isPaused: boolean): void
}

/** Connects the SDK to nodes over gRPC: each call of `connect` opens an HTTP/2 connection with one stream. */
export class GrpcConnector implements Connector {
  readonly #timers: Timers
  readonly #dialer: Dialer

  /** `clock` provides the timers for pings; default: the timers of the process. */
  constructor(options: { clock?: Timers; dialer?: Dialer } = {}) {
    this.#dialer = options.dialer ?? plainDialer
    this.#timers = options.clock ?? realClock
  }

  /**
   * Events are never raised during this call. onClose gets a HoldfastError that names the address: UNAVAILABLE if the
   * connection was refused or lost, was silent for 1.5 s, or brought no hello within 2.5 s; else the node's error.
   * After `close()` there are no events.
   */
  connect(address: string, events: ConnectionEvents): ClientConnection {
    return new GrpcConnection({ address, headers: {} }, events, this.#timers, this.#dialer)
  }

  /** Opens a gateway's connection to the target of a stream that it forwards for `user`. */
  relay(address: string, user: string, events: ConnectionEvents): PausableConnection {
    return new GrpcConnection({ address, headers: { [CHARGE_TO_KEY]: user } }, events, this.#timers, this.#dialer)
  }

  forward(gateway: string, node: NodeId, events: ConnectionEvents): ClientConnection {
    const headers = { [FORWARD_KEY]: String(node) }
    return new GrpcConnection({ address: gateway, headers }, events, this.#timers, this.#dialer)
  }
}

/** One bidirectional stream to a node. It counts as open once the hello arrives, and never reconnects. */
class GrpcConnection implements PausableConnection {
  readonly #address: string
  readonly #events: ConnectionEvents
  readonly #timers: Timers
  #client: grpc.Client | null = null
  #call: grpc.ClientDuplexStream<Buffer, Buffer> | null = null
  #writer: FrameWriter | null = null
  #cancelKeepalive: () => void
  #isOpen = false
  #isClosed = false
  readonly #keepalive = new Keepalive()
  readonly #progress = new FrameProgress(() => this.#events.onProgress?.())
  readonly #writeProgress = new WriteProgress()
  #pings = 0

  constructor(
    { address, headers }: { address: string; headers: Record<string, string> },
    events: ConnectionEvents,
    timers: Timers,
    dialer: Dialer,
  ) {
    this.#address = address
    this.#events = events
    this.#timers = timers
    this.#cancelKeepalive = timers.setTimer(PING_EVERY_MS, () => this.#onKeepaliveTimer())
    try {
      this.#dial(dialer, headers)
    } catch (error) {
      const message = `${address}: ${error instanceof Error ? error.message : String(error)}, expected host:port`
      queueMicrotask(() => this.#fail(new HoldfastError('INVALID_ARGUMENT', message, { cause: error })))
    }
  }

  send(requests: readonly Request[]): void {
    if (this.#isClosed || !this.#isOpen) return
    for (const frame of encodeRequests(requests)) this.#writer?.write(frame)
  }

  cancel(ids: readonly number[]): void {
    if (!this.#isClosed && this.#isOpen) this.#writer?.writeAlone(encodeCancelled(ids))
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#cancelKeepalive()
    this.#call?.cancel()
    this.#client?.close()
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#call?.pause()
    else this.#call?.resume()
  }

  #dial(dialer: Dialer, headers: Record<string, string>): void {
    const metadata = dialer.metadata()
    for (const [key, value] of Object.entries(headers)) metadata.set(key, value)
    this.#client = dialer.client(this.#address)
    const { path, requestSerialize, responseDeserialize } = streamMethods.connect
    const call = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata)
    this.#call = call
    this.#writer = new FrameWriter(call, () => this.#keepalive.onSent())
    call.on('data', (frame: Buffer) => this.#onFrame(frame))
    call.once('data', () => {
      // After its hello, the node sends nothing until it has received something.
      readDirectly(call)
      observeChunks(call, () => this.#onChunk())
    })
    call.on('error', (error: grpc.ServiceError) => this.#fail(errorFromStatus(this.#address, error)))
    call.on('end', () => this.#fail(new HoldfastError('UNAVAILABLE', `${this.#address}: the node ended the stream`)))
  }

  #onChunk(): void {
    if (this.#isClosed || !this.#isOpen) return
    this.#keepalive.onReceived()
    this.#progress.onChunk(realClock.monotonicMs())
  }

  #onFrame(bytes: Buffer): void {
    if (this.#isClosed) return
    this.#keepalive.onReceived()
    this.#progress.onFrame()
    let frame: ServerFrame
    try {
      frame = decodeServerFrame(bytes)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      const message = `${this.#address}: the node sent a malformed frame: ${error.message}`
      return this.#fail(new HoldfastError('UNAVAILABLE', message, { cause: error }))
    }
    if (frame.hello !== null && !this.#isOpen) {
      this.#isOpen = true
      this.#events.onOpen(frame.hello)
    } else if (this.#isOpen) this.#events.onAlive?.()
    if (frame.pong === PROGRESS_PONG) {
      this.#writeProgress.onSlowArrival()
      this.#events.onProgress?.()
    }
    if (frame.replies.length > 0 && !this.#isClosed) this.#events.onReplies(frame.replies)
  }

  #onKeepaliveTimer(): void {
    // The node is not to blame for the silence of a connection that is not being read.
    if (this.#call?.isPaused()) this.#keepalive.onReceived()
    if (this.#writeProgress.poll(this.#call && writeQueueOf(this.#call))) {
      this.#keepalive.onReceived()
      this.#events.onProgress?.()
    }
    const silentIntervals = this.#keepalive.endInterval()
    if (silentIntervals >= (this.#isOpen ? SILENT_INTERVALS_MAX : OPENING_INTERVALS_MAX)) {
      const waited = `within ${silentIntervals * PING_EVERY_MS} ms`
      const message = this.#isOpen ? `nothing came ${waited}` : `no answer to the connection attempt ${waited}`
      return this.#fail(new HoldfastError('UNAVAILABLE', `${this.#address}: ${message}`))
    }
    if (this.#isOpen && this.#keepalive.shouldPing && this.#writer !== null) {
      this.#pings++
      this.#writer.writeAlone(encodePing(this.#pings), this.#keepalive.onPingQueued())
    }
    this.#cancelKeepalive = this.#timers.setTimer(PING_EVERY_MS, () => this.#onKeepaliveTimer())
  }

  #fail(error: HoldfastError): void {
    if (this.#isClosed) return
    this.close()
    this.#events.onClose(error)
  }
}
