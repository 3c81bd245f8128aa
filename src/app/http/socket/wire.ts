/**
 * The framing and flow control of one WebSocket. Messages are lines of JSON, which are packed into frames that start
 * with a number. In a client's frame, that number is how many frames it has received, which acknowledges them. In a
 * server's frame it is the time if the server asks for an acknowledgement, and otherwise 0.
 *
 * The socket is *congested* while acknowledgements lag, and streams then wait.
 */
import {
  CLOSE_CODES,
  FrameReader,
  MESSAGE_LENGTH_MAX,
  type ServerMessage,
  toFrames,
} from '../../../browser/protocol.js'
import { TokenBucket } from '../../../common/base/token-bucket.js'
import type { Ticket } from '../admission/ticket.js'
import type { ServiceState } from '../exchange.js'
import type { FlushQueue } from './flush-queue.js'
import type { SocketPort } from './port.js'

/**
 * An acknowledgement costs as much as an update, so a frame asks for one only if this much time or text has passed since
 * the last frame that has asked for one or got one.
 */
const ACKNOWLEDGEMENT_GAP = { ms: 250, length: 16 * 1024 }
/** Streams wait while an acknowledgement has been due for this long, or this much text is unacknowledged. */
const CONGESTION = { ms: 500, length: 1024 * 1024 }
/** This much text counts as one message toward the rate limit. */
const MESSAGE_COST_LENGTH = 4 * 1024

interface SentFrame {
  readonly sentMs: number
  readonly length: number
  readonly asksForAcknowledgement: boolean
}

export interface WireDeps {
  readonly shared: ServiceState
  readonly flushes: FlushQueue
}

interface WireEvents {
  onMessage(line: string): void
  /** The client has broken the protocol, or has stalled. */
  onFault(code: number, reason: string): void
  /** `heldBytes` may have changed. */
  onBuffered(): void
}

/**
 * The server's end of a socket's two streams of messages. It frames them, and limits the rate of one and the backlog of
 * the other. The backlog is measured by acknowledgements, because the port does not see the buffers of proxies and kernels.
 */
export class Wire {
  /**
   * The latest monotonic time at which the client is known to have been there. The time at which its frames are read would
   * not do: after a pause, a server reads old ones from clients that have long gone.
   */
  aliveAtMs = Number.NEGATIVE_INFINITY
  readonly #shared: ServiceState
  readonly #flushes: FlushQueue
  readonly #ticket: Ticket
  readonly #port: SocketPort
  readonly #events: WireEvents
  readonly #reader = new FrameReader()
  readonly #unacknowledged: SentFrame[] = []
  /** Callbacks that wait for the congestion to end, oldest first. */
  readonly #waiters = new Set<() => void>()
  /** The number of frames that the client has acknowledged. */
  #acknowledged = 0
  #unacknowledgedLength = 0
  /** When the last frame that asks for an acknowledgement was sent, and the length of the frames after it. */
  #askedMs = Number.NEGATIVE_INFINITY
  #unaskedLength = 0
  #outgoing = ''
  /** When the client last acknowledged a frame, or sent more of a long message, behind which its acknowledgements queue. */
  #progressMs: number
  /** When the incomplete message in `#reader` started to arrive. */
  #partialSinceMs = 0
  /**
   * The times of the last two heartbeats. The event loop has read the socket between them, so a frame that is read now
   * must have arrived after `previousMs`.
   */
  #heartbeats = { previousMs: Number.NEGATIVE_INFINITY, lastMs: Number.NEGATIVE_INFINITY }
  /** A token is one millisecond's worth of messages, so a burst may use the rate of one second. */
  readonly #messages = new TokenBucket({ capacity: 1_000, tokensPerMs: 1 })
  #cancelPause: (() => void) | null = null
  #isClosed = false

  constructor(
    { shared, flushes, ticket }: WireDeps & { readonly ticket: Ticket },
    port: SocketPort,
    events: WireEvents,
  ) {
    this.#ticket = ticket
    this.#flushes = flushes
    this.#shared = shared
    this.#port = port
    this.#events = events
    this.#progressMs = shared.clock.monotonicMs()
  }

  get heldBytes(): number {
    return this.#reader.partial.length + this.#backlog
  }

  get isCongested(): boolean {
    if (this.#backlog >= CONGESTION.length) return true
    const oldest = this.#unacknowledged.find((frame) => frame.asksForAcknowledgement)
    return oldest !== undefined && this.#shared.clock.monotonicMs() - oldest.sentMs >= CONGESTION.ms
  }

  /** The port's count exposes a client that acknowledges frames without reading them. */
  get #backlog(): number {
    return this.#outgoing.length + Math.max(this.#unacknowledgedLength, this.#port.bufferedBytes)
  }

  /** Calls `waiter` once the congestion has ended. Returns a function that cancels this. */
  whenWritable(waiter: () => void): () => void {
    this.#waiters.add(waiter)
    return () => void this.#waiters.delete(waiter)
  }

  /** Queues a message. The messages from one turn of the event loop share their frames. */
  send(message: ServerMessage): void {
    this.sendJson(JSON.stringify(message))
  }

  /** Like `send`, for the JSON text of a message. */
  sendJson(json: string): void {
    if (this.#isClosed) return
    const line = `${json}\n`
    if (this.#outgoing === '') this.#flushes.add(this.#flushQueued)
    this.#outgoing += line
    this.#events.onBuffered()
  }

  /** Sends a frame that asks for an acknowledgement, even an empty one, and checks that the client keeps up. */
  heartbeat(): void {
    const { clock, limits } = this.#shared
    const nowMs = clock.monotonicMs()
    this.#heartbeats = { previousMs: this.#heartbeats.lastMs, lastMs: nowMs }
    const { length } = this.#reader.partial
    const uploadMs = limits.stallMs + (1_000 * length) / limits.uploadBytesPerSecondMin
    if (nowMs - this.#progressMs >= limits.stallMs) return this.#events.onFault(CLOSE_CODES.reconnect, 'silent')
    if (length > 0 && nowMs - this.#partialSinceMs >= uploadMs)
      return this.#events.onFault(CLOSE_CODES.reconnect, 'a message is incomplete')
    // Such a frame also carries the time, which a client that acknowledges everything unasked would otherwise never get.
    this.#flush({ mustAsk: true })
    this.#wakeWaiters()
    this.#events.onBuffered()
  }

  onFrame(text: string | null): void {
    if (this.#isClosed) return
    const hadPartial = this.#reader.partial !== ''
    const frame = text === null ? null : this.#reader.read(text)
    if (frame === null) return this.#onViolation('a frame is binary or malformed')
    const { header, lines } = frame
    if ([...lines, this.#reader.partial].some(({ length }) => length > MESSAGE_LENGTH_MAX))
      return this.#onViolation(`a message exceeds ${MESSAGE_LENGTH_MAX} characters`)
    const count = header - this.#acknowledged
    if (count < 0 || count > this.#unacknowledged.length) return this.#onViolation('an acknowledgement is out of range')

    const nowMs = this.#shared.clock.monotonicMs()
    if (!hadPartial || lines.length > 0) this.#partialSinceMs = nowMs
    if (count > 0 || (hadPartial && lines.length === 0)) this.#onProgress(nowMs)
    this.#acknowledge(count)
    this.#limitRate(Math.max(1, lines.length) + Math.floor(text!.length / MESSAGE_COST_LENGTH))
    for (const line of lines) if (!this.#isClosed) this.#events.onMessage(line)
    this.#wakeWaiters()
    this.#events.onBuffered()
  }

  /** Sends what is queued, and stops. */
  close(): void {
    this.#flushQueued()
    this.#isClosed = true
    this.#reader.partial = ''
    this.#waiters.clear()
    this.#cancelPause?.()
    // The closing handshake has to be read.
    this.#port.resume()
  }

  #onViolation(reason: string): void {
    this.#events.onFault(CLOSE_CODES.protocolError, reason)
  }

  readonly #flushQueued = (): void => {
    if (this.#outgoing !== '') this.#flush()
  }

  #flush({ mustAsk = false } = {}): void {
    const sentMs = this.#shared.clock.monotonicMs()
    this.#unaskedLength += this.#outgoing.length
    const asksForAcknowledgement =
      mustAsk ||
      this.#unaskedLength >= ACKNOWLEDGEMENT_GAP.length ||
      sentMs - Math.max(this.#askedMs, this.aliveAtMs) >= ACKNOWLEDGEMENT_GAP.ms
    if (asksForAcknowledgement) {
      this.#askedMs = sentMs
      this.#unaskedLength = 0
    }
    const frames = toFrames(asksForAcknowledgement ? Math.floor(this.#shared.nowMs()) : 0, this.#outgoing)
    this.#outgoing = ''
    for (const frame of frames) {
      this.#unacknowledged.push({ sentMs, length: frame.length, asksForAcknowledgement })
      this.#unacknowledgedLength += frame.length
      this.#port.send(frame)
    }
  }

  /**
   * Notes that the client has just sent something, which proves that it was there at the previous heartbeat. The send
   * time of an acknowledged frame is such a proof too, but on a slow link it is so old that the client would seem gone.
   */
  #onProgress(nowMs: number): void {
    this.#progressMs = nowMs
    this.aliveAtMs = Math.max(this.aliveAtMs, this.#heartbeats.previousMs)
  }

  #acknowledge(count: number): void {
    this.#acknowledged += count
    for (const { sentMs, length } of this.#unacknowledged.splice(0, count)) {
      this.#unacknowledgedLength -= length
      this.aliveAtMs = Math.max(this.aliveAtMs, sentMs)
    }
  }

  #wakeWaiters(): void {
    for (const waiter of this.#waiters) {
      if (this.isCongested) return
      this.#waiters.delete(waiter)
      waiter()
    }
  }

  /** Stops reading from a client that sends too many messages, until its rate is within the limit again. */
  #limitRate(messages: number): void {
    const { clock, limits } = this.#shared
    const costMs = (1_000 * messages) / Math.min(limits.socketMessagesPerSecondMax, this.#ticket.messagesPerSecondMax)
    this.#messages.refill(clock.monotonicMs())
    this.#messages.take(costMs)
    const debtMs = -this.#messages.tokens
    if (debtMs <= 0) return
    this.#port.pause()
    this.#cancelPause?.()
    this.#cancelPause = clock.setTimer(debtMs, () => this.#port.resume())
  }
}
