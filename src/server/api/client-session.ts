import type grpc from '@grpc/grpc-js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { ClientId } from '../../common/base/fair-pool.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { limits } from '../../common/base/limits.js'
import type { Logger, Metrics } from '../../common/base/ports.js'
import { principalOf } from '../../common/grpc/auth-interceptor.js'
import { CHARGE_TO_KEY } from '../../common/grpc/dialer.js'
import { readDirectly } from '../../common/grpc/direct-messages.js'
import { FrameProgress, observeChunks, PROGRESS_PONG } from '../../common/grpc/frame-progress.js'
import { FrameWriter } from '../../common/grpc/frame-writer.js'
import { trySetReceiveWindow } from '../../common/grpc/receive-window.js'
import { statusOf } from '../../common/grpc/statuses.js'
import { type ClientFrame, decodeClientFrame, validateRequest } from '../../common/protocol/client-frames.js'
import { operationOf } from '../../common/protocol/operations.js'
import type { Reply, ReplyError, ReplySink, Request, ServerHello } from '../../common/protocol/requests.js'
import { encodeHello, encodePong, encodeReplies } from '../../common/protocol/server-frames.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import type { ClientLoad, OpenRequest } from './client-load.js'
import { StreamGuard } from './stream-guard.js'

/**
 * When a slow client has this many unsent reply bytes, the results of its reads are replaced by OVERLOADED. Reads are
 * safe to retry. Admission normally holds reads back earlier, so this takes results far larger than expected.
 */
export const REPLY_BYTES_SOFT = 16 * 1024 * 1024
/** When a client has this many unsent reply bytes, it is assumed to have stopped reading and is disconnected. */
export const REPLY_BYTES_MAX = 24 * 1024 * 1024
/** A result up to this size is always sent, as an error in its place would be no smaller. */
const SMALL_RESULT_BYTES = 1_024
const RETRY_AFTER_MS = 100
/** How much a client may send ahead of what this node has read: one frame. */
const RECEIVE_WINDOW_BYTES = limits.frameBytesMax

export interface SessionHandler {
  submit(requests: readonly Request[], sink: ReplySink): void
  closed(sink: ReplySink): void
  /** The client has cancelled these reads, and the session has answered them. */
  cancelled?(ids: readonly number[]): void
  /** The client has read replies, so `replyCapacity` has grown. */
  drained?(): void
}

/**
 * The server side of one SDK stream. It decodes, validates and authorizes requests, submits them to the store, and
 * sends the replies. It bounds the memory of both in-flight requests and unsent replies.
 */
export class ClientSession implements ReplySink {
  readonly peer: string
  readonly client: ClientId
  readonly #call: grpc.ServerDuplexStream<Buffer, Buffer>
  readonly #writer: FrameWriter
  readonly #guard: StreamGuard
  readonly #handler: SessionHandler
  readonly #logger: Logger
  readonly #disconnect: (peer: string) => void
  readonly #onReleased: (session: ClientSession) => void
  readonly #load: ClientLoad
  readonly #onReplyLimit: () => void
  readonly #metrics: Metrics
  /** Requests without a reply yet, by id. */
  readonly #inFlight = new Map<number, OpenRequest & { readonly receivedMs: number }>()
  /** The number of in-flight `changes` requests. These are the long polls of watches, so they have a separate limit. */
  #inFlightPolls = 0
  #inFlightBytes = 0
  #unsentBytes = 0
  /**
   * The highest id of a cancelled read. The store may still reply to that read, so its id must not be reused by another
   * request.
   */
  #cancelledId = -1
  #silentTicks = 0
  /** On a slow link, the client's pings wait behind its large frames, so it needs another sign of life. */
  readonly #progress = new FrameProgress(() => this.#isClosed || this.#write(encodePong(PROGRESS_PONG)))
  #isClosed = false
  /** The error with which the stream will end once it has drained, or null if it is not stopping. */
  #stopError: HoldfastError | null = null

  constructor(options: {
    call: grpc.ServerDuplexStream<Buffer, Buffer>
    hello: ServerHello
    handler: SessionHandler
    logger: Logger
    disconnect: (peer: string) => void
    /** Called when the stream is closed and holds no unsent replies. */
    onReleased: (session: ClientSession) => void
    load: ClientLoad
    /** Called when the unsent replies of all clients together exceed the node's limit. */
    onReplyLimit: () => void
    metrics: Metrics
  }) {
    this.#call = options.call
    this.#writer = new FrameWriter(this.#call, (bytes) => this.#releaseBytes(bytes))
    this.peer = options.call.getPeer()
    this.#guard = new StreamGuard(principalOf(options.call))
    this.client = chargedClient(options.call)
    this.#handler = options.handler
    this.#logger = options.logger
    this.#disconnect = options.disconnect
    this.#onReleased = options.onReleased
    this.#load = options.load
    this.#onReplyLimit = options.onReplyLimit
    this.#metrics = options.metrics
    readDirectly(this.#call)
    this.#call.on('data', (frame: Buffer) => this.#onFrame(frame))
    this.#call.on('end', () => this.#close(() => this.#call.end()))
    // grpc-js calls no write callbacks for messages that were still waiting when the stream ended.
    for (const event of ['cancelled', 'close']) {
      this.#call.on(event, () => {
        this.#close()
        this.#releaseBytes(this.#unsentBytes)
      })
    }
    observeChunks(this.#call, () => this.#progress.onChunk(performance.now()))
    trySetReceiveWindow(this.#call, RECEIVE_WINDOW_BYTES)
    this.#write(encodeHello(options.hello))
  }

  /** Size of the replies that this client has not read yet. */
  get unsentBytes(): number {
    return this.#unsentBytes
  }

  get replyCapacity(): number {
    return this.#load.replyWindowBytes - this.#unsentBytes
  }

  replies(replies: readonly Reply[]): void {
    if (this.#isClosed) return
    const nowMs = performance.now()
    const due = replies.map((reply) => this.#reauthorize(reply)).filter((reply) => this.#complete(reply, nowMs))
    this.#send(due)
    if (this.#stopError !== null && this.#inFlight.size === 0) this.#endStream()
  }

  #reauthorize(reply: Reply): Reply {
    const rejection = this.#guard.recheck(reply)
    return rejection === null ? this.#guard.redact(reply) : errorReply(reply.id, rejection.code, rejection.message)
  }

  isAwaited(id: number): boolean {
    return this.#inFlight.has(id)
  }

  /**
   * Must be called periodically. Ends the session after `ticksMax` ticks without a frame; a live client pings far more
   * often.
   */
  tick(ticksMax: number): void {
    this.#silentTicks++
    if (this.#silentTicks <= ticksMax) return
    this.#fail('DEADLINE_EXCEEDED', 'the client sent nothing for a minute, expected pings')
    this.#disconnect(this.peer)
  }

  /** Rejects new requests, and ends the stream once all in-flight requests are answered. */
  stop(reason = 'the node is stopping'): void {
    this.#stopError ??= new HoldfastError('UNAVAILABLE', reason)
    if (this.#inFlight.size === 0) this.#endStream()
  }

  /** Ends the stream now. The client treats its unanswered requests like those of a lost connection. */
  abort(error: HoldfastError): void {
    this.#stopError = error
    this.#endStream()
  }

  #endStream(): void {
    this.#close(() => this.#call.emit('error', statusOf(this.#stopError!)))
  }

  #onFrame(bytes: Buffer): void {
    // The client will reconnect, and then gets the specific authentication error.
    if (!this.#guard.principal.isValid()) this.stop('the credentials of this connection are no longer valid')
    if (this.#isClosed) return
    this.#silentTicks = 0
    this.#progress.onFrame()
    let frame: ClientFrame
    try {
      frame = decodeClientFrame(bytes)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      return this.#fail('INVALID_ARGUMENT', `a frame is malformed: ${error.message}`)
    }
    if (frame.ping !== null) this.#write(encodePong(frame.ping))
    const rejections: Reply[] = []
    for (const { id, reason } of frame.malformed) {
      rejections.push(errorReply(id, 'INVALID_ARGUMENT', `the request is malformed: ${reason}`))
      this.#metrics.count('requests_total', 1, 'malformed INVALID_ARGUMENT')
    }
    const admitted: Request[] = []
    const receivedMs = performance.now()
    for (const [i, request] of frame.requests.entries()) {
      if (this.#inFlight.has(request.id)) {
        return this.#fail('INVALID_ARGUMENT', `request id ${request.id} is in use, expected one that is not open`)
      }
      const outcome = this.#admit(request, frame.sizes[i] ?? 0, receivedMs)
      if ('kind' in outcome) admitted.push(outcome)
      else {
        rejections.push(errorReply(request.id, outcome.code, outcome.message))
        this.#count(request, outcome.code, null)
      }
    }
    this.#send(rejections)
    if (admitted.length > 0 && !this.#isClosed) this.#handler.submit(admitted, this)
    if (frame.cancelled.length > 0) this.#cancel(frame.cancelled)
  }

  /**
   * Cancels the reads among `ids`. Writes are ignored, because the session cannot know whether they have already been
   * proposed.
   */
  #cancel(ids: readonly number[]): void {
    const reads = ids.filter((id) => {
      const open = this.#inFlight.get(id)
      return open !== undefined && operationOf(open).type === 'read'
    })
    for (const id of reads) this.#cancelledId = Math.max(this.#cancelledId, id)
    this.replies(reads.map((id) => errorReply(id, 'CANCELLED', 'the client cancelled the read')))
    if (reads.length > 0) this.#handler.cancelled?.(reads)
  }

  /** Returns the request to submit, now counted as in flight, or the error to reject it with. */
  #admit(
    request: Request,
    bytes: number,
    receivedMs: number,
  ): { readonly code: ErrorCode; readonly message: string } | Request {
    if (request.id <= this.#cancelledId) this.stop(`request id ${request.id} is not above that of a cancelled read`)
    if (this.#stopError !== null) return this.#stopError
    const validationError = validateRequest(request)
    if (validationError !== null) return validationError
    const open = { kind: request.kind, bytes, receivedMs, usesReserve: false }
    const overload = this.#overload(open)
    if (overload !== null) {
      if (!this.#load.fitsReserve(this.client, request, bytes)) return { code: 'OVERLOADED', message: overload }
      open.usesReserve = true
    }
    const admitted = this.#guard.admit(request)
    if (admitted instanceof HoldfastError) return admitted
    this.#inFlight.set(request.id, open)
    if (request.kind === 'changes') this.#inFlightPolls++
    this.#inFlightBytes += bytes
    this.#load.add(this.client, open)
    return admitted
  }

  /** Returns which in-flight limit the request would exceed, as a message, or null if it fits. */
  #overload(request: OpenRequest): string | null {
    const { kind, bytes } = request
    const open = kind === 'changes' ? this.#inFlightPolls : this.#inFlight.size - this.#inFlightPolls
    if (open >= limits.clientRequestsInFlightMax) {
      return `${open} requests are open, expected at most ${limits.clientRequestsInFlightMax}`
    }
    if (this.#inFlightBytes + bytes > limits.clientBytesInFlightMax) {
      return `${this.#inFlightBytes + bytes} bytes are open, expected at most ${limits.clientBytesInFlightMax}`
    }
    return this.#load.rejectionReason(this.client, request)
  }

  /** Marks a request as answered. Returns false if it already was, as when the store replies to a cancelled read. */
  #complete(reply: Reply, nowMs: number): boolean {
    const open = this.#inFlight.get(reply.id)
    if (open === undefined) return false
    this.#inFlight.delete(reply.id)
    if (open.kind === 'changes') this.#inFlightPolls--
    this.#inFlightBytes -= open.bytes
    this.#load.remove(this.client, open)
    const outcome = reply.kind === 'error' ? reply.error.code : 'OK'
    this.#guard.onReply(reply.id, outcome)
    this.#count(open, outcome, nowMs - open.receivedMs)
    return true
  }

  #count(request: Pick<Request, 'kind'>, outcome: ErrorCode | 'OK', latencyMs: number | null): void {
    this.#metrics.count('requests_total', 1, `${request.kind} ${outcome}`)
    const { type } = operationOf(request)
    if (type !== 'inquiry' && request.kind !== 'changes') this.#metrics.requests?.record(type, outcome, latencyMs)
  }

  #send(replies: readonly Reply[]): void {
    if (replies.length === 0) return
    let waiting = this.#unsentBytes
    const rejectRead = (bytes: number): ReplyError | null => {
      waiting += bytes
      if (waiting <= REPLY_BYTES_SOFT || bytes <= SMALL_RESULT_BYTES) return null
      waiting -= bytes
      return replyError(
        'OVERLOADED',
        `${waiting} bytes of replies wait to be read, expected at most ${REPLY_BYTES_SOFT}`,
      )
    }
    for (const frame of encodeReplies(replies, rejectRead)) this.#write(frame, 'write')
  }

  #write(frame: Buffer, how: 'write' | 'writeAlone' = 'writeAlone'): void {
    if (this.#isClosed) return
    if (this.#unsentBytes + frame.length > REPLY_BYTES_MAX) return this.evict()
    this.#unsentBytes += frame.length
    this.#load.replyBytes += frame.length
    this.#writer[how](frame)
    if (this.#load.replyBytes > limits.nodeReplyBytesMax) this.#onReplyLimit()
  }

  #releaseBytes(bytes: number): void {
    // All bytes are released when the stream closes, so a late write callback must not release them again.
    const counted = Math.min(bytes, this.#unsentBytes)
    this.#unsentBytes -= counted
    this.#load.replyBytes -= counted
    this.#handler.drained?.()
    if (this.#isClosed && this.#unsentBytes === 0) this.#onReleased(this)
  }

  /** Disconnects a client that does not read, and discards its unsent replies. */
  evict(): void {
    const message = `${this.#unsentBytes} bytes of replies wait, expected at most ${REPLY_BYTES_MAX}, and of all clients ${limits.nodeReplyBytesMax}`
    this.#fail('OVERLOADED', `the client does not read: ${message}`)
    this.#disconnect(this.peer)
  }

  #fail(code: ErrorCode, message: string): void {
    this.#logger.log('warn', `client ${this.peer} is disconnected: ${message}`, { peer: this.peer, code })
    this.#close(() => this.#call.emit('error', statusOf(new HoldfastError(code, message))))
  }

  #close(endCall?: () => void): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#writer.flush()
    this.#guard.closed()
    for (const open of this.#inFlight.values()) this.#load.remove(this.client, open)
    this.#inFlight.clear()
    this.#inFlightPolls = 0
    this.#inFlightBytes = 0
    endCall?.()
    if (this.#unsentBytes === 0) this.#onReleased(this)
    this.#handler.closed(this)
  }
}

/** A forwarded stream is charged to its user, who would otherwise gain a full share of this node with each stream. */
function chargedClient(call: { readonly metadata: grpc.Metadata }): ClientId {
  const { client, identity } = principalOf(call)
  const user = identity.kind === 'node' ? call.metadata.get(CHARGE_TO_KEY)[0]?.toString() : undefined
  return user === undefined ? client : { ...client, user }
}

function replyError(code: ErrorCode, message: string): ReplyError {
  return { code, message, retryAfterMs: code === 'OVERLOADED' ? RETRY_AFTER_MS : null, routes: [], failed: [] }
}

function errorReply(id: number, code: ErrorCode, message: string): Reply {
  return { id, version: NO_VERSION, kind: 'error', error: replyError(code, message) }
}
