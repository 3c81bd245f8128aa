import { onAbort } from '../../common/base/abort.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { HookDeps } from './hooks.js'
import type { ResponseHeaders, Transport } from './transport.js'

/** An upload that has taken less time than this is not dropped to make room for other requests. */
const SLOW_UPLOAD_MS = 1_000
/** A long body is written in parts of this size, so that `stallMs` limits each part and not the whole. */
const WRITE_BYTES_MAX = 64 * 1024

/** A request body that is still arriving, or the buffers of a socket. */
export interface Upload {
  readonly startedMs: number
  bytes: number
  /** Fails the request, and frees its bytes. */
  drop(error: unknown): void
}

/** State shared by all requests of one service, including their total memory use. */
export interface ServiceState extends HookDeps {
  readonly streamMsMax: number
  heldBytes: number
  readonly uploads: Set<Upload>
  newRunId(): string
  logError(error: unknown): void
  nowMs(): number
}

/**
 * One HTTP request and its response. Bodies are read and written only here, because every buffered byte
 * counts toward the service's memory limit until the socket has taken it, and stalled clients must be disconnected.
 */
export class Exchange {
  readonly shared: ServiceState
  readonly transport: Transport
  /** The headers of the response. */
  readonly headers: Record<string, string> = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' }
  /** Null until the response has been started. */
  status: number | null = null
  /** Set if errors are sent as server-sent events. */
  stream: 'view' | 'output' | undefined
  readonly #interrupted = new AbortController()
  /** Resolves each write in progress. */
  readonly #writes = new Set<() => void>()
  #heldBytes = 0
  #isClosed = false
  #upload: Upload | null = null

  constructor(shared: ServiceState, transport: Transport) {
    this.shared = shared
    this.transport = transport
    this.trackMemory(shared.limits.requestBytes)
    void transport.closed.then(() => {
      this.#isClosed = true
      this.interrupt()
      for (const done of this.#writes) done()
    })
  }

  get request(): Request {
    return this.transport.request
  }

  /** Aborted when the client disconnects or the service closes. */
  get signal(): AbortSignal {
    return this.#interrupted.signal
  }

  interrupt(): void {
    this.#interrupted.abort(null)
  }

  /** Prepares for shutdown. Streams and waits end at once, but a body that is still arriving is read and served. */
  drain(): void {
    if (this.#upload === null) this.interrupt()
    else this.headers.Connection = 'close'
  }

  /** Counts `bytes` toward the service's memory limit until `release`. A negative number gives memory back earlier. */
  trackMemory(bytes: number): void {
    this.#heldBytes += bytes
    this.shared.heldBytes += bytes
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
    if (this.signal.aborted) throw stoppingError()
    if (!makeRoom(this.shared, this.#upload)) throw overloadedError()
  }

  /** Waits for `work`, but throws `UNAVAILABLE` as soon as the exchange is interrupted. */
  unlessInterrupted<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.signal.aborted) reject(stoppingError())
      void work.then(resolve, reject).finally(onAbort(this.signal, () => reject(stoppingError())))
    })
  }

  /** Reads the body within the size and memory limits. */
  readBody(): Promise<Buffer> {
    const { clock, uploads, limits } = this.shared
    const { bodyBytesMax } = limits
    const chunks: Uint8Array[] = []
    const body = new Promise<Buffer>((resolve, reject) => {
      const upload: Upload = {
        startedMs: clock.monotonicMs(),
        bytes: 0,
        drop: (error) => {
          this.#endUpload()
          this.trackMemory(-upload.bytes)
          chunks.length = 0
          reject(error)
        },
      }
      this.#upload = upload
      uploads.add(upload)
      const onChunk = (chunk: Uint8Array) => {
        if (this.#upload === null) return false
        try {
          if (upload.bytes + chunk.length > bodyBytesMax)
            throw new HoldfastError('TOO_LARGE', `the request body exceeds the limit of ${bodyBytesMax} bytes`)
          this.admit()
          this.trackMemory(chunk.length)
          upload.bytes += chunk.length
          chunks.push(chunk)
          return true
        } catch (error) {
          upload.drop(error)
          return false
        }
      }
      this.transport.readBody(onChunk).then(() => resolve(Buffer.concat(chunks)), reject)
    })
    return this.unlessInterrupted(body).finally(() => this.#endUpload())
  }

  #endUpload(): void {
    if (this.#upload !== null) this.shared.uploads.delete(this.#upload)
    this.#upload = null
  }

  writeHead(status: number, headers: ResponseHeaders = {}): void {
    this.status = status
    if (this.signal.aborted) this.headers.Connection = 'close'
    if (status === 503) this.headers['Retry-After'] = '1'
    // The user's own responses have their names in lower case.
    const defaults = Object.entries(this.headers).filter(([name]) => !(name.toLowerCase() in headers))
    const time = String(this.shared.nowMs())
    this.transport.writeHead(status, { ...Object.fromEntries(defaults), ...headers, 'Holdfast-Time': time })
  }

  sendJson(status: number, json: unknown): Promise<void> {
    const text = `${JSON.stringify(json)}\n`
    this.writeHead(status, { 'Content-Type': 'application/json', 'Content-Length': String(Buffer.byteLength(text)) })
    return this.send('end', text)
  }

  sendNoContent(): Promise<void> {
    this.writeHead(204)
    return this.send('end', '')
  }

  /** Sends a whole response. The next chunk is pulled only once the previous one is written. */
  async sendBody(
    status: number,
    headers: ResponseHeaders,
    chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  ): Promise<void> {
    this.writeHead(status, headers)
    try {
      for await (const chunk of this.request.method === 'HEAD' ? [] : chunks) {
        for (let at = 0; at < chunk.length; at += WRITE_BYTES_MAX)
          await this.send('write', chunk.subarray(at, at + WRITE_BYTES_MAX))
        if (this.#isClosed) return
      }
    } catch (error) {
      // The status has been sent, so only a broken connection can tell the client that the body is incomplete.
      this.shared.logError(error)
      return this.transport.destroy()
    }
    await this.send('end', '')
  }

  /** Writes `text`, and resolves when the transport has taken it or the client has gone. */
  async send(method: 'write' | 'end', text: string | Uint8Array): Promise<void> {
    if (this.#isClosed) return
    const cancel = this.shared.clock.setTimer(this.shared.limits.stallMs, () => this.transport.destroy())
    this.trackMemory(text.length)
    await new Promise<void>((resolve) => {
      const done = () => {
        if (!this.#writes.delete(done)) return
        this.trackMemory(-text.length)
        cancel()
        resolve()
      }
      this.#writes.add(done)
      this.transport.send(method, text, done)
    })
  }
}

/**
 * Drops the largest slow uploads until the service is within its memory limit, and returns whether it is. Otherwise a few
 * clients could hold all memory by trickling the ends of large bodies. A quota per address would not help, because behind
 * a proxy all clients have the same one.
 */
export function makeRoom(shared: ServiceState, own: Upload | null): boolean {
  const isFull = () => shared.heldBytes > shared.limits.heldBytesMax
  if (!isFull()) return true
  const slowBeforeMs = shared.clock.monotonicMs() - SLOW_UPLOAD_MS
  const slow = [...shared.uploads].filter(({ startedMs, bytes }) => startedMs <= slowBeforeMs && bytes > 0)
  for (const upload of slow.sort((a, b) => b.bytes - a.bytes)) {
    if (upload === own || !isFull()) break
    upload.drop(overloadedError())
  }
  return !isFull()
}

export function overloadedError(): HoldfastError {
  return new HoldfastError('OVERLOADED', 'too many requests are open; try again')
}

function stoppingError(): HoldfastError {
  return new HoldfastError('UNAVAILABLE', 'the server is stopping; try again')
}
