import type { Http2Stream } from 'node:http2'
import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../../common/base/errors.js'
import { limits } from '../../../common/base/limits.js'

/**
 * A result up to this size is sent even if the byte limit has been reached. An error would save no memory. Also, the
 * result may acknowledge a write, and OVERLOADED would wrongly tell the caller that the write was not applied.
 */
const SMALL_RESULT_BYTES = 1_024
const RETRY_AFTER_MS = 100
/** Stays a little below the largest message that gRPC will send. */
const RESULT_BYTES_MAX = limits.messageBytesMax - 64 * 1024

/** The private properties of grpc-js that lead to a call's HTTP/2 stream. Each may be missing in another version. */
interface GrpcInternals {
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
   * Runs `serve` within the limits. Partial results are counted as `serve` reports them through `hold`. The encoded
   * result is counted until the call's stream closes, because it stays in memory until the caller reads it.
   *
   * @throws HoldfastError OVERLOADED if a limit is reached, either before `serve` is called or by the large result of a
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
    this.#checkCapacity(requestBytes)
    this.#calls++
    this.#bytes += requestBytes
    let partialBytes = 0
    const hold = (bytes: number): void => {
      checkResultSize(partialBytes + bytes)
      this.#checkCapacity(bytes)
      partialBytes += bytes
      this.#bytes += bytes
    }
    let resultBytes = 0
    try {
      const result = await serve(hold)
      this.#bytes -= partialBytes
      partialBytes = 0
      if (result.length > SMALL_RESULT_BYTES) this.#checkCapacity(result.length)
      resultBytes = result.length
      return result
    } finally {
      this.#bytes += resultBytes - partialBytes
      whenStreamCloses(call, () => {
        this.#calls--
        this.#bytes -= requestBytes + resultBytes
      })
    }
  }

  #checkCapacity(bytes: number): void {
    const wanted = this.#bytes + bytes
    if (wanted <= limits.clientBytesInFlightMax) return
    throw overloaded(`${wanted} bytes of unary calls are open, expected at most ${limits.clientBytesInFlightMax}`)
  }
}

/** @throws HoldfastError TOO_LARGE if a result of this size exceeds the message size limit. */
export function checkResultSize(bytes: number): void {
  if (bytes <= RESULT_BYTES_MAX) return
  const message = `the result has ${bytes} bytes or more, and a message holds ${RESULT_BYTES_MAX}: ask for less`
  throw new HoldfastError('TOO_LARGE', message)
}

export function overloaded(message: string): HoldfastError {
  return new HoldfastError('OVERLOADED', message, { retryAfterMs: RETRY_AFTER_MS })
}

/**
 * Calls `then` when the call's HTTP/2 stream has closed. If this version of grpc-js hides the stream, `then` is called
 * immediately.
 */
function whenStreamCloses(call: grpc.ServerUnaryCall<Buffer, Buffer>, then: () => void): void {
  const stream = (call as unknown as GrpcInternals).call?.stream
  if (stream === undefined || stream.closed || stream.destroyed) then()
  else stream.once('close', then)
}
