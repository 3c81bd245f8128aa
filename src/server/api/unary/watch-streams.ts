import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../../common/base/errors.js'
import { FairPool } from '../../../common/base/fair-pool.js'
import { limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import { principalOf } from '../../../common/grpc/auth-interceptor.js'
import { holdfastErrorOf, statusOf } from '../../../common/grpc/statuses.js'
import { WatchRequest, WatchResponse } from '../../../common/protocol/generated/holdfast.js'
import { decodeMessage, encodeMessage } from '../../../common/protocol/wire/frames.js'
import { shareExceeded } from '../client-load.js'
import type { WatchHandler } from './handlers.js'
import { overloaded } from './load.js'
import { requestChecks } from './request-checks.js'

type Call = grpc.ServerWritableStream<Buffer, Buffer>

const STREAMS_MAX = limits.clientRequestsInFlightMax
/** A caller counts as stalled if a message to it stays unsent for this long. */
const STALLED_MS = 1_000
/** A message up to this size is sent even if the limit on unsent bytes has been reached. */
const SMALL_MESSAGE_BYTES = 4 * 1024

/**
 * Serves the server-streaming call KeyValue.Watch.
 *
 * A watch fetches changes ahead of its caller, which wastes memory if the caller stops reading. So when a caller
 * stalls, its watch is closed, and only the one unsent message stays in memory. Once that message is sent, a new watch
 * continues from the message's cursor, on the same call.
 */
export class WatchStreams {
  readonly #logger: Logger
  readonly #open = new Set<AbortController>()
  readonly #calls = new FairPool(STREAMS_MAX)
  readonly #unsentBytes = new FairPool(limits.clientBytesInFlightMax)

  constructor(logger: Logger) {
    this.#logger = logger
  }

  async serve(call: Call, handler: WatchHandler): Promise<void> {
    const abort = new AbortController()
    for (const event of ['cancelled', 'close']) call.on(event, () => abort.abort())
    this.#open.add(abort)
    const { client } = principalOf(call)
    const rejection = this.#calls.fits(client, 1) ? null : shareExceeded(this.#calls, 'Watch calls')
    this.#calls.add(client, 1)
    try {
      if (rejection !== null) throw overloaded(rejection)
      let request = decodeMessage(WatchRequest, call.request)
      requestChecks.watch(request)
      while (!call.cancelled) {
        const results = handler.watch(request, abort.signal, principalOf(call))
        const { cursor, sent } = await this.#sendUntilStalled(call, results, abort.signal)
        await sent
        request = { ...request, cursor, snapshot: null }
      }
    } catch (error) {
      const failure = abort.signal.aborted
        ? new HoldfastError('UNAVAILABLE', 'the node is stopping')
        : holdfastErrorOf(error)
      if (failure.code === 'INTERNAL')
        this.#logger.log('error', `${call.getPath()} failed: ${failure.message}`, { error })
      if (!call.cancelled) call.emit('error', statusOf(failure))
    } finally {
      this.#open.delete(abort)
      this.#calls.remove(client, 1)
    }
  }

  /** Ends all calls with UNAVAILABLE. */
  stop(): void {
    for (const abort of this.#open) abort.abort()
  }

  /** Sends results until one stalls. Returns that result's cursor, and a promise that resolves once it is sent. */
  async #sendUntilStalled(
    call: Call,
    results: AsyncIterable<WatchResponse>,
    signal: AbortSignal,
  ): Promise<{ cursor: string; sent: Promise<void> }> {
    for await (const result of results) {
      signal.throwIfAborted()
      const sent = this.#send(call, encodeMessage(WatchResponse, result), signal)
      if (!(await settlesWithin(STALLED_MS, sent))) return { cursor: result.cursor, sent }
    }
    throw new HoldfastError('INTERNAL', 'the watch ended unexpectedly')
  }

  async #send(call: Call, message: Buffer, signal: AbortSignal): Promise<void> {
    const { client } = principalOf(call)
    if (message.length > SMALL_MESSAGE_BYTES && !this.#unsentBytes.fits(client, message.length)) {
      throw overloaded(shareExceeded(this.#unsentBytes, 'bytes of unread changes'))
    }
    this.#unsentBytes.add(client, message.length)
    await new Promise<void>((resolve) => {
      const end = (): void => {
        signal.removeEventListener('abort', end)
        resolve()
      }
      // grpc-js calls no write callbacks for messages that were still waiting when the stream ended.
      signal.addEventListener('abort', end)
      call.write(message, end)
    })
    this.#unsentBytes.remove(client, message.length)
  }
}

function settlesWithin(ms: number, action: Promise<void>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms, false)
    action.finally(() => clearTimeout(timer)).then(() => resolve(true), reject)
  })
}
