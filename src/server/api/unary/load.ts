import type { Http2Stream } from 'node:http2'
import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type ClientId, FairPool } from '../../../common/base/fair-pool.js'
import { limits } from '../../../common/base/limits.js'
import { principalOf } from '../../../common/grpc/auth-interceptor.js'
import { keyValueMethods } from '../../../common/grpc/methods.js'
import { realClock } from '../../node/real-ports.js'
import { shareExceeded } from '../client-load.js'
import { ResultSizes, UnaryAdmission } from './admission.js'

type Call = grpc.ServerUnaryCall<Buffer, Buffer>

const READS = new Set((['get', 'getMany', 'scan'] as const).map((name) => keyValueMethods[name].path))
const WRITES = new Set(
  (['put', 'delete', 'increment', 'expire', 'batch'] as const).map((name) => keyValueMethods[name].path),
)
/** The expected size of the results of all reads in progress, above which reads wait. */
const READ_BYTES_TARGET = 16 * 1024 * 1024
/** A read counts at least this much, which limits the waste when small results are followed by large ones. */
const READ_BYTES_MIN = 128 * 1024
const WRITE_OVERHEAD_BYTES = 4 * 1024
/**
 * Stands in for a missing deadline while a call waits for its turn, so it is shed after half of this. The default timeout
 * starts only afterwards. It would shed most of a burst whose caller is willing to wait, and has no SDK that retries.
 */
const QUEUE_TIMEOUT_MS = 60_000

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
  readonly #calls = new FairPool(limits.clientRequestsInFlightMax)
  readonly #bytes = new FairPool(limits.clientBytesInFlightMax)
  readonly #reads = new UnaryAdmission(realClock, READ_BYTES_TARGET)
  readonly #writes = new UnaryAdmission(realClock, limits.nodeWriteBytesTarget)
  readonly #resultSizes = new ResultSizes()

  get calls(): number {
    return this.#calls.used
  }

  get bytes(): number {
    return this.#bytes.used
  }

  /**
   * Runs `serve` within the limits. Partial results are counted as `serve` reports them through `hold`. The encoded
   * result is counted until the call's stream closes, because it stays in memory until the caller reads it.
   *
   * @throws HoldfastError OVERLOADED if a limit is reached, either before `serve` is called or by the large result of a
   * read.
   */
  async run(call: Call, serve: (hold: (bytes: number) => void) => Promise<Buffer>): Promise<Buffer> {
    const { client } = principalOf(call)
    if (!this.#calls.fits(client, 1)) throw overloaded(shareExceeded(this.#calls, 'unary calls'))
    const requestBytes = call.request.length
    this.#checkCapacity(client, requestBytes)
    this.#calls.add(client, 1)
    this.#bytes.add(client, requestBytes)
    let partialBytes = 0
    const hold = (bytes: number): void => {
      checkResultSize(partialBytes + bytes)
      this.#checkCapacity(client, bytes)
      partialBytes += bytes
      this.#bytes.add(client, bytes)
    }
    let resultBytes = 0
    const release = await this.#admit(call, client)
    try {
      if (release === null) throw overloaded('the call waited too long behind other calls of this client')
      const result = await serve(hold)
      if (READS.has(call.getPath())) this.#resultSizes.observe(client, result.length)
      this.#bytes.remove(client, partialBytes)
      partialBytes = 0
      if (result.length > SMALL_RESULT_BYTES) this.#checkCapacity(client, result.length)
      resultBytes = result.length
      return result
    } finally {
      this.#bytes.add(client, resultBytes - partialBytes)
      whenStreamCloses(call, () => {
        this.#calls.remove(client, 1)
        this.#bytes.remove(client, requestBytes + resultBytes)
        release?.()
      })
    }
  }

  /** Waits for the turn of a read or write. Administrative calls never wait. */
  async #admit(call: Call, client: ClientId): ReturnType<UnaryAdmission['admit']> {
    const isRead = READS.has(call.getPath())
    if (!isRead && !WRITES.has(call.getPath())) return () => {}
    const bytes = () =>
      call.request.length +
      (isRead ? Math.max(READ_BYTES_MIN, this.#resultSizes.expected(client)) : WRITE_OVERHEAD_BYTES)
    const admission = isRead ? this.#reads : this.#writes
    const timeoutMs = remainingMs(call, QUEUE_TIMEOUT_MS)
    return admission.admit({ client, bytes, timeoutMs, isCancelled: () => call.cancelled })
  }

  #checkCapacity(client: ClientId, bytes: number): void {
    if (!this.#bytes.fits(client, bytes)) throw overloaded(shareExceeded(this.#bytes, 'bytes of unary calls'))
  }
}

/** Returns the time until the caller's deadline, or `defaultMs` if it has set none. */
export function remainingMs(call: Pick<Call, 'getDeadline'>, defaultMs = limits.defaultTimeoutMs): number {
  const ms = Number(call.getDeadline()) - Date.now()
  return Number.isFinite(ms) ? Math.min(Math.max(ms, 0), limits.timeoutMsMax) : defaultMs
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
