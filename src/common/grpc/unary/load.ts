import type { Http2Stream } from 'node:http2'
import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'

/**
 * A result up to this size is sent even if there is no room left. An error in its place would be no smaller, and the
 * result may be the outcome of a write.
 */
const SMALL_RESULT_BYTES = 1_024
const RETRY_AFTER_MS = 100
const RESULT_BYTES_MAX = limits.messageBytesMax - 64 * 1024

/** The stream behind every server call. It is not in the types of grpc-js, so each step is optional. */
interface Inside {
  readonly call?: { readonly stream?: Http2Stream }
}

/** Limits the open unary calls of a node, and the memory of their requests and results until the callers have read them. */
export class UnaryLoad {
  #calls = 0
  #bytes = 0

  get calls(): number {
    return this.#calls
  }

  get bytes(): number {
    return this.#bytes
  }

  /**
   * Runs `serve` within the limits. The parts of a result count when `serve` reports them. The result itself counts
   * until the stream of the call has ended, as it stays in memory while a caller does not read it.
   *
   * @throws HoldfastError OVERLOADED if there is no room, either before `serve` is called or for a large result of a
   * read.
   */
  async run(
    call: grpc.ServerUnaryCall<Buffer, Buffer>,
    serve: (hold: (bytes: number) => void) => Promise<Buffer>,
  ): Promise<Buffer> {
    if (this.#calls >= limits.clientRequestsInFlightMax) {
      throw overloaded(`${this.#calls} unary calls are open, expected at most ${limits.clientRequestsInFlightMax}`)
    }
    const requestBytes = call.request.length
    this.#refuseAbove(requestBytes)
    this.#calls++
    this.#bytes += requestBytes
    let gatheredBytes = 0
    const hold = (bytes: number): void => {
      refuseLarge(gatheredBytes + bytes)
      this.#refuseAbove(bytes)
      gatheredBytes += bytes
      this.#bytes += bytes
    }
    let resultBytes = 0
    try {
      const result = await serve(hold)
      this.#bytes -= gatheredBytes
      gatheredBytes = 0
      if (result.length > SMALL_RESULT_BYTES) this.#refuseAbove(result.length)
      resultBytes = result.length
      return result
    } finally {
      this.#bytes += resultBytes - gatheredBytes
      whenGone(call, () => {
        this.#calls--
        this.#bytes -= requestBytes + resultBytes
      })
    }
  }

  #refuseAbove(bytes: number): void {
    const wanted = this.#bytes + bytes
    if (wanted <= limits.clientBytesInFlightMax) return
    throw overloaded(`${wanted} bytes of unary calls are open, expected at most ${limits.clientBytesInFlightMax}`)
  }
}

/** @throws HoldfastError TOO_LARGE for a result that fits into no message. */
export function refuseLarge(bytes: number): void {
  if (bytes <= RESULT_BYTES_MAX) return
  const message = `the result has ${bytes} bytes or more, and a message holds ${RESULT_BYTES_MAX}: ask for less`
  throw new HoldfastError('TOO_LARGE', message)
}

export function overloaded(message: string): HoldfastError {
  return new HoldfastError('OVERLOADED', message, { retryAfterMs: RETRY_AFTER_MS })
}

/**
 * If this version of grpc-js hides the stream, `then` is called at once, and the result counts only until it is passed
 * to grpc-js.
 */
function whenGone(call: grpc.ServerUnaryCall<Buffer, Buffer>, then: () => void): void {
  const stream = (call as unknown as Inside).call?.stream
  if (stream === undefined || stream.closed || stream.destroyed) then()
  else stream.once('close', then)
}
