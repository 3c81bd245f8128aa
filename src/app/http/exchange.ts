import type { IncomingMessage, ServerResponse } from 'node:http'
import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import type { FrontLimits } from './limits.js'

/** What the exchanges of one front share. */
export interface Shared {
  readonly clock: Clock
  readonly limits: FrontLimits
  heldBytes: number
  nowMs(): number
}

/** One request and its answer, within the bounds on memory and time. */
export class Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Resolves when the answer is out, or the connection is gone. */
  readonly closed: Promise<void>
  readonly #shared: Shared
  readonly #interrupted = new AbortController()
  #heldBytes = 0
  /** Ends the wait of the open write. */
  #onWritten: (() => void) | null = null

  constructor(shared: Shared, request: IncomingMessage, response: ServerResponse) {
    this.#shared = shared
    this.request = request
    this.response = response
    this.hold(shared.limits.requestBytes)
    this.#stamp()
    const { socket } = request
    this.closed = new Promise((resolve) => {
      const onClose = () => {
        socket.off('close', onClose)
        this.interrupt()
        this.#onWritten?.()
        resolve()
      }
      // The response to a pipelined request does not learn of the end of its connection.
      socket.setMaxListeners(0).on('close', onClose)
      response.on('close', onClose)
    })
  }

  /** Aborted when the client has gone, or the front closes. */
  get signal(): AbortSignal {
    return this.#interrupted.signal
  }

  interrupt(): void {
    this.#interrupted.abort(null)
  }

  /** Counts memory until `release`, or until it is taken back by a negative number. */
  hold(bytes: number): void {
    this.#heldBytes += bytes
    this.#shared.heldBytes += bytes
  }

  release(): void {
    this.hold(-this.#heldBytes)
  }

  /** @throws HoldfastError OVERLOADED, UNAVAILABLE: nothing new may begin. */
  admit(): void {
    const { heldBytes, limits } = this.#shared
    if (this.signal.aborted) throw new HoldfastError('UNAVAILABLE', 'the server is stopping; try again')
    if (heldBytes > limits.heldBytesMax) throw new HoldfastError('OVERLOADED', 'too many requests are open; try again')
  }

  /** After a failure the rest is read and dropped: closing the connection could destroy the answer on its way. */
  readBody(): Promise<Buffer> {
    const { bodyBytesMax } = this.#shared.limits
    const chunks: Buffer[] = []
    let bytes = 0
    this.admit()
    return new Promise((resolve, reject) => {
      const check = () => {
        try {
          if (bytes > bodyBytesMax) throw new HoldfastError('TOO_LARGE', `a body has at most ${bodyBytesMax} bytes`)
          this.admit()
        } catch (error) {
          this.request.off('data', take)
          chunks.length = 0
          reject(error)
        }
      }
      const take = (chunk: Buffer) => {
        chunks.push(chunk)
        bytes += chunk.length
        this.hold(chunk.length)
        check()
      }
      this.signal.addEventListener('abort', check)
      this.request.on('data', take).on('end', () => resolve(Buffer.concat(chunks)))
    })
  }

  begin(status: number, type: string): void {
    this.#stamp()
    if (this.signal.aborted) this.response.setHeader('Connection', 'close')
    if (status === 503) this.response.setHeader('Retry-After', 1)
    const headers = { 'Content-Type': type, 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' }
    this.response.writeHead(status, headers)
  }

  answer(status: number, json: unknown): Promise<void> {
    const text = `${JSON.stringify(json)}\n`
    this.response.setHeader('Content-Length', Buffer.byteLength(text))
    this.begin(status, 'application/json')
    return this.send('end', text)
  }

  /** Resolves when the system has taken the text, or the connection is gone. One at a time. */
  async send(how: 'write' | 'end', text: string): Promise<void> {
    const { clock, limits } = this.#shared
    const { socket } = this.request
    if (socket.destroyed) return this.interrupt()
    const cancel = clock.setTimer(limits.stallMs, () => socket.destroy())
    this.hold(text.length)
    await new Promise<void>((resolve) => {
      this.#onWritten = resolve
      this.response[how](text, () => resolve())
    })
    this.hold(-text.length)
    cancel()
  }

  #stamp(): void {
    this.response.setHeader('Holdfast-Time', this.#shared.nowMs())
  }
}
