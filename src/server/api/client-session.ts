import type grpc from '@grpc/grpc-js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { limits } from '../../common/base/limits.js'
import type { Logger, Metrics } from '../../common/base/ports.js'
import { type ClientFrame, decodeClientFrame, validateRequest } from '../../common/protocol/client-frames.js'
import { operationOf } from '../../common/protocol/operations.js'
import type { Reply, ReplyError, ReplySink, Request, ServerHello } from '../../common/protocol/requests.js'
import { encodeHello, encodePong, encodeReplies } from '../../common/protocol/server-frames.js'
import { WireError } from '../../common/protocol/wire/reader.js'
import type { ClientLoad } from '../../common/grpc/client-load.js'
import { FrameWriter } from '../../common/grpc/frame-writer.js'
import { principalOf } from '../../common/grpc/gate.js'
import { maybeWiden } from '../../common/grpc/receive-window.js'
import { statusOf } from '../../common/grpc/statuses.js'
import { StreamGuard } from './stream-guard.js'

/**
 * When a slow client has this many unsent reply bytes, the results of its reads are replaced by OVERLOADED. Reads are
 * safe to retry.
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
}

/**
 * The server side of one SDK stream. It decodes, validates and authorizes requests, submits them to the store, and
 * sends the replies. It bounds the memory of both in-flight requests and unsent replies.
 */
export class ClientSession implements ReplySink {
  readonly peer: string
  readonly #call: grpc.ServerDuplexStream<Buffer, Buffer>
  readonly #writer: FrameWriter
  readonly #guard: StreamGuard
  readonly #handler: SessionHandler
  readonly #logger: Logger
  readonly #cut: (peer: string) => void
  readonly #onGone: (session: ClientSession) => void
  readonly #load: ClientLoad
  readonly #onOverfull: () => void
  readonly #metrics: Metrics
  /** Requests without a reply yet, by id. */
  readonly #open = new Map<number, { readonly bytes: number; readonly kind: Request['kind'] }>()
  /** The number of in-flight requests for changes. These are long polls, so they have a separate limit. */
  #openPolls = 0
  #openBytes = 0
  #waitingBytes = 0
  /**
   * The highest id of a cancelled read. The store may still reply to that read, so its id must not be reused by another
   * request.
   */
  #cancelledId = -1
  #silentTicks = 0
  #isClosed = false
  /** The error with which the stream will end once it has drained, or null if it is not stopping. */
  #ending: HoldfastError | null = null

  constructor(options: {
    call: grpc.ServerDuplexStream<Buffer, Buffer>
    hello: ServerHello
    handler: SessionHandler
    logger: Logger
    cut: (peer: string) => void
    /** Called when the stream is closed and holds no unsent replies. */
    onGone: (session: ClientSession) => void
    load: ClientLoad
    /** Called when the unsent replies of all clients together exceed the node's limit. */
    onOverfull: () => void
    metrics: Metrics
  }) {
    this.#call = options.call
    this.#writer = new FrameWriter(this.#call, (bytes) => this.#left(bytes))
    this.peer = options.call.getPeer()
    this.#guard = new StreamGuard(principalOf(options.call))
    this.#handler = options.handler
    this.#logger = options.logger
    this.#cut = options.cut
    this.#onGone = options.onGone
    this.#load = options.load
    this.#onOverfull = options.onOverfull
    this.#metrics = options.metrics
    this.#call.on('data', (frame: Buffer) => this.#take(frame))
    this.#call.on('end', () => this.#close(() => this.#call.end()))
    // grpc-js calls no write callbacks for messages that were still waiting when the stream ended.
    for (const event of ['cancelled', 'close']) {
      this.#call.on(event, () => {
        this.#close()
        this.#left(this.#waitingBytes)
      })
    }
    maybeWiden(this.#call, RECEIVE_WINDOW_BYTES)
    this.#write(encodeHello(options.hello))
  }

  /** Size of the replies that this client has not read yet. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  replies(replies: readonly Reply[]): void {
    if (this.#isClosed) return
    const due = replies.map((reply) => this.#checked(reply)).filter((reply) => this.#settle(reply))
    this.#send(due)
    if (this.#ending !== null && this.#open.size === 0) this.#leave()
  }

  #checked(reply: Reply): Reply {
    const refusal = this.#guard.refusalOf(reply)
    return refusal === null ? reply : errorReply(reply.id, refusal.code, refusal.message)
  }

  isAwaited(id: number): boolean {
    return this.#open.has(id)
  }

  /**
   * Must be called periodically. Ends the session after `ticksMax` ticks without a frame; a live client pings far more
   * often.
   */
  watch(ticksMax: number): void {
    this.#silentTicks++
    if (this.#silentTicks <= ticksMax) return
    this.#fail('DEADLINE_EXCEEDED', 'the client sent nothing for a minute, expected pings')
    this.#cut(this.peer)
  }

  /** Rejects new requests, and ends the stream once all in-flight requests are answered. */
  stop(why = 'the node is stopping'): void {
    this.#ending ??= new HoldfastError('UNAVAILABLE', why)
    if (this.#open.size === 0) this.#leave()
  }

  #leave(): void {
    this.#close(() => this.#call.emit('error', statusOf(this.#ending!)))
  }

  #take(bytes: Buffer): void {
    // The client will reconnect, and then gets the specific authentication error.
    if (!this.#guard.principal.isValid()) this.stop('the credentials of this connection are no longer valid')
    if (this.#isClosed) return
    this.#silentTicks = 0
    let frame: ClientFrame
    try {
      frame = decodeClientFrame(bytes)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      return this.#fail('INVALID_ARGUMENT', `a frame is malformed: ${error.message}`)
    }
    if (frame.ping !== null) this.#write(encodePong(frame.ping))
    const refused: Reply[] = []
    for (const { id, reason } of frame.malformed) {
      refused.push(errorReply(id, 'INVALID_ARGUMENT', `the request is malformed: ${reason}`))
      this.#metrics.count('requests_total', 1, 'unreadable INVALID_ARGUMENT')
    }
    const admitted: Request[] = []
    for (const [i, request] of frame.requests.entries()) {
      if (this.#open.has(request.id)) {
        return this.#fail('INVALID_ARGUMENT', `request id ${request.id} is in use, expected one that is not open`)
      }
      const taken = this.#admit(request, frame.sizes[i] ?? 0)
      if ('kind' in taken) admitted.push(taken)
      else {
        refused.push(errorReply(request.id, taken.code, taken.message))
        this.#metrics.count('requests_total', 1, `${request.kind} ${taken.code}`)
      }
    }
    this.#send(refused)
    if (admitted.length > 0 && !this.#isClosed) this.#handler.submit(admitted, this)
    if (frame.cancelled.length > 0) this.#cancel(frame.cancelled)
  }

  /**
   * Cancels the reads among `ids`. Writes are ignored, because the session cannot know whether they have already been
   * proposed.
   */
  #cancel(ids: readonly number[]): void {
    const reads = ids.filter((id) => {
      const open = this.#open.get(id)
      return open !== undefined && operationOf(open).type === 'read'
    })
    for (const id of reads) this.#cancelledId = Math.max(this.#cancelledId, id)
    this.replies(reads.map((id) => errorReply(id, 'CANCELLED', 'the client cancelled the read')))
  }

  #admit(request: Request, bytes: number): { readonly code: ErrorCode; readonly message: string } | Request {
    if (request.id <= this.#cancelledId) this.stop(`request id ${request.id} is not above that of a cancelled read`)
    if (this.#ending !== null) return this.#ending
    const bad = validateRequest(request)
    if (bad !== null) return bad
    const overload = this.#overload(request, bytes)
    if (overload !== null) return { code: 'OVERLOADED', message: overload }
    const admitted = this.#guard.admit(request)
    if (admitted instanceof HoldfastError) return admitted
    this.#open.set(request.id, { bytes, kind: request.kind })
    if (request.kind === 'changes') this.#openPolls++
    this.#openBytes += bytes
    this.#load.opened(bytes)
    return admitted
  }

  #overload({ kind }: Request, bytes: number): string | null {
    const open = kind === 'changes' ? this.#openPolls : this.#open.size - this.#openPolls
    if (open >= limits.clientRequestsInFlightMax) {
      return `${open} requests are open, expected at most ${limits.clientRequestsInFlightMax}`
    }
    if (this.#openBytes + bytes > limits.clientBytesInFlightMax) {
      return `${this.#openBytes + bytes} bytes are open, expected at most ${limits.clientBytesInFlightMax}`
    }
    return this.#load.refusalOf(bytes)
  }

  #settle(reply: Reply): boolean {
    const open = this.#open.get(reply.id)
    if (open === undefined) return false
    this.#open.delete(reply.id)
    if (open.kind === 'changes') this.#openPolls--
    this.#openBytes -= open.bytes
    this.#load.closed(1, open.bytes)
    const outcome = reply.kind === 'error' ? reply.error.code : 'OK'
    this.#guard.answered(reply.id, outcome)
    this.#metrics.count('requests_total', 1, `${open.kind} ${outcome}`)
    return true
  }

  #send(replies: readonly Reply[]): void {
    if (replies.length === 0) return
    let waiting = this.#waitingBytes
    const refuseRead = (bytes: number): ReplyError | null => {
      waiting += bytes
      if (waiting <= REPLY_BYTES_SOFT || bytes <= SMALL_RESULT_BYTES) return null
      waiting -= bytes
      return replyError(
        'OVERLOADED',
        `${waiting} bytes of replies wait to be read, expected at most ${REPLY_BYTES_SOFT}`,
      )
    }
    for (const frame of encodeReplies(replies, refuseRead)) this.#write(frame, 'write')
  }

  #write(frame: Buffer, how: 'write' | 'writeAlone' = 'writeAlone'): void {
    if (this.#isClosed) return
    if (this.#waitingBytes + frame.length > REPLY_BYTES_MAX) return this.cutOff()
    this.#waitingBytes += frame.length
    this.#load.replyBytes += frame.length
    this.#writer[how](frame)
    if (this.#load.replyBytes > limits.nodeReplyBytesMax) this.#onOverfull()
  }

  #left(bytes: number): void {
    const counted = Math.min(bytes, this.#waitingBytes)
    this.#waitingBytes -= counted
    this.#load.replyBytes -= counted
    if (this.#isClosed && this.#waitingBytes === 0) this.#onGone(this)
  }

  /** Disconnects a client that does not read, and discards its unsent replies. */
  cutOff(): void {
    const message = `${this.#waitingBytes} bytes of replies wait, expected at most ${REPLY_BYTES_MAX}, and of all clients ${limits.nodeReplyBytesMax}`
    this.#fail('OVERLOADED', `the client does not read: ${message}`)
    this.#cut(this.peer)
  }

  #fail(code: ErrorCode, message: string): void {
    this.#logger.log('warn', `client ${this.peer} is disconnected: ${message}`, { peer: this.peer, code })
    this.#close(() => this.#call.emit('error', statusOf(new HoldfastError(code, message))))
  }

  #close(last?: () => void): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#writer.flush()
    this.#guard.closed()
    this.#load.closed(this.#open.size, this.#openBytes)
    this.#open.clear()
    this.#openPolls = 0
    this.#openBytes = 0
    last?.()
    if (this.#waitingBytes === 0) this.#onGone(this)
    this.#handler.closed(this)
  }
}

function replyError(code: ErrorCode, message: string): ReplyError {
  return { code, message, retryAfterMs: code === 'OVERLOADED' ? RETRY_AFTER_MS : null, routes: [], failed: [] }
}

function errorReply(id: number, code: ErrorCode, message: string): Reply {
  return { id, version: NO_VERSION, kind: 'error', error: replyError(code, message) }
}
