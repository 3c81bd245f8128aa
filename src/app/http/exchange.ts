import type { IncomingMessage, ServerResponse } from 'node:http'
import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import type { GatewayLimits } from './limits.js'

/** State shared by all requests of one gateway, including their total memory use. */
export interface GatewayState {
  readonly clock: Clock
  readonly limits: GatewayLimits
  heldBytes: number
  nowMs(): number
}

/**
 * One HTTP request and its response. Bodies are read and written here and not by Hono, because every buffered byte
 * counts toward the gateway's memory limit until the socket has taken it, and stalled clients must be disconnected.
 */
export class Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Resolves when the response has been written or the connection has closed. */
  readonly closed: Promise<void>
  readonly #shared: GatewayState
  readonly #interrupted = new AbortController()
  #heldBytes = 0
  /** Resolves the write in progress. */
  #onWritten: (() => void) | null = null

  constructor(shared: GatewayState, request: IncomingMessage, response: ServerResponse) {
    this.#shared = shared
    this.request = request
    this.response = response
    this.trackMemory(shared.limits.requestBytes)
    this.#setTimeHeader()
    const { socket } = request
    this.closed = new Promise((resolve) => {
      const onClose = () => {
        socket.off('close', onClose)
        this.interrupt()
        this.#onWritten?.()
        resolve()
      }
      // The response to a pipelined request emits no 'close' when its connection closes, so watch the socket too.
      socket.setMaxListeners(0).on('close', onClose)
      response.on('close', onClose)
    })
  }

  /** Aborted when the client disconnects or the gateway closes. */
  get signal(): AbortSignal {
    return this.#interrupted.signal
  }

  interrupt(): void {
    this.#interrupted.abort(null)
  }

  /** Counts `bytes` toward the gateway's memory limit until `release`. A negative number gives memory back earlier. */
  trackMemory(bytes: number): void {
    this.#heldBytes += bytes
    this.#shared.heldBytes += bytes
  }

  release(): void {
    this.trackMemory(-this.#heldBytes)
  }

  /**
   * Checks that the request may start more work.
   *
   * @throws HoldfastError `OVERLOADED` above the memory limit, or `UNAVAILABLE` if the exchange was interrupted.
   */
  admit(): void {
    const { heldBytes, limits } = this.#shared
    if (this.signal.aborted) throw new HoldfastError('UNAVAILABLE', 'the server is stopping; try again')
    if (heldBytes > limits.heldBytesMax) throw new HoldfastError('OVERLOADED', 'too many requests are open; try again')
  }

  /**
   * Reads the body within the size and memory limits. On failure the rest is read and discarded, because closing the
   * connection could lose the error response.
   */
  readBody(): Promise<Buffer> {
    const { bodyBytesMax } = this.#shared.limits
    const chunks: Buffer[] = []
    let bytes = 0
    this.admit()
    return new Promise((resolve, reject) => {
      const check = () => {
        try {
          if (bytes > bodyBytesMax)
            throw new HoldfastError('TOO_LARGE', `the request body exceeds the limit of ${bodyBytesMax} bytes`)
          this.admit()
        } catch (error) {
          this.request.off('data', onData)
          chunks.length = 0
          reject(error)
        }
      }
      const onData = (chunk: Buffer) => {
        chunks.push(chunk)
        bytes += chunk.length
        this.trackMemory(chunk.length)
        check()
      }
      this.signal.addEventListener('abort', check)
      this.request.on('data', onData).on('end', () => resolve(Buffer.concat(chunks)))
    })
  }

  writeHead(status: number, type: string): void {
    this.#setTimeHeader()
    if (this.signal.aborted) this.response.setHeader('Connection', 'close')
    if (status === 503) this.response.setHeader('Retry-After', 1)
    const headers = { 'Content-Type': type, 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' }
    this.response.writeHead(status, headers)
  }

  sendJson(status: number, json: unknown): Promise<void> {
    const text = `${JSON.stringify(json)}\n`
    this.response.setHeader('Content-Length', Buffer.byteLength(text))
    this.writeHead(status, 'application/json')
    return this.send('end', text)
  }

  /**
   * Writes `text`, and resolves when the kernel has accepted it or the connection has closed. Calls must not overlap.
   */
  async send(method: 'write' | 'end', text: string): Promise<void> {
    const { clock, limits } = this.#shared
    const { socket } = this.request
    if (socket.destroyed) return this.interrupt()
    const cancel = clock.setTimer(limits.stallMs, () => socket.destroy())
    this.trackMemory(text.length)
    await new Promise<void>((resolve) => {
      this.#onWritten = resolve
      this.response[method](text, () => resolve())
    })
    this.trackMemory(-text.length)
    cancel()
  }

  #setTimeHeader(): void {
    this.response.setHeader('Holdfast-Time', this.#shared.nowMs())
  }
}
