import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { assert } from '../../common/base/assert.js'

/**
 * Indexes into `SyncChannel.counters`. The sync thread waits for the request count to change, and the main thread waits
 * for the response count.
 */
export const REQUESTS = 0
export const RESPONSES = 1

/**
 * Memory shared between the main thread and the sync thread, describing one write at a time. Passing messages instead
 * would wake an event loop on both sides, which costs more than everything else in a small write.
 */
export interface SyncChannel {
  readonly counters: Int32Array
  /** The arguments of the write: [file descriptor, offset in the buffer, length, position in the file]. */
  readonly write: Float64Array
  /**
   * Carries the buffer to the sync thread, unless it is the same shared buffer as last time. In the other direction it
   * carries the error of a failed write, posted before the response count is incremented.
   */
  readonly port: MessagePort
}

export interface SyncFailure {
  readonly code: string
  readonly message: string
}

interface Write {
  readonly fd: number
  readonly bytes: Uint8Array
  readonly at: number
}

interface Thread extends SyncChannel {
  readonly worker: Worker
  /** The shared buffer that the sync thread currently holds. Null if it holds a private copy or nothing. */
  buffer: SharedArrayBuffer | null
}

/**
 * Runs WAL writes and syncs one at a time on a dedicated thread, so that commits never queue behind LevelDB, DNS or
 * zlib in libuv's pool (docs/internals/decisions/0002-wal-sync-thread.md). The thread starts with the first write.
 */
export class SyncThread {
  #thread: Thread | null = null
  readonly #queue: { readonly write: Write; readonly done: (error: Error | null) => void }[] = []

  /**
   * Queues a write and its sync. Bytes in a SharedArrayBuffer are not copied and must not change until `done`; other
   * bytes are copied. Reuse one shared buffer: the thread's garbage collector does not know its size, so an abandoned
   * buffer may stay allocated for hours.
   */
  write(write: Write, done: (error: Error | null) => void): void {
    this.#queue.push({ write, done })
    if (this.#queue.length === 1) this.#submit(write)
  }

  async close(): Promise<void> {
    assert(this.#queue.length === 0, 'the sync thread was closed during a write')
    await this.#thread?.worker.terminate()
    this.#thread = null
  }

  #submit({ fd, bytes, at }: Write): void {
    this.#thread ??= this.#start()
    const { counters, write, port } = this.#thread
    write[0] = fd
    write[1] = this.#shareBytes(this.#thread, bytes)
    write[2] = bytes.length
    write[3] = at
    const response = Atomics.waitAsync(counters, RESPONSES, counters[RESPONSES]!)
    Atomics.add(counters, REQUESTS, 1)
    Atomics.notify(counters, REQUESTS)
    assert(response.async, 'the sync thread responded without a request')
    void response.value.then(() => this.#finish(failureOf(port)))
  }

  /** Makes the bytes accessible to the sync thread, and returns their offset in its buffer. */
  #shareBytes(thread: Thread, bytes: Uint8Array): number {
    const { buffer, byteOffset } = bytes
    if (buffer instanceof SharedArrayBuffer) {
      if (buffer !== thread.buffer) thread.port.postMessage(buffer)
      thread.buffer = buffer
      return byteOffset
    }
    const copy = new Uint8Array(bytes).buffer
    thread.port.postMessage(copy, [copy])
    thread.buffer = null
    return 0
  }

  #start(): Thread {
    const { port1: port, port2: workerPort } = new MessageChannel()
    const counters = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
    const write = new Float64Array(new SharedArrayBuffer(4 * Float64Array.BYTES_PER_ELEMENT))
    const workerData: SyncChannel = { counters, write, port: workerPort }
    const worker = new Worker(new URL('./sync-worker.js', import.meta.url), {
      name: 'WAL sync',
      // Do not inherit Node's flags: some are valid only for the main thread and would stop the worker from starting.
      execArgv: [],
      workerData,
      transferList: [workerPort],
    })
    worker.on('error', (error: Error) => {
      this.#thread = null
      while (this.#queue.length > 0) this.#queue.shift()!.done(error)
    })
    return { worker, counters, write, port, buffer: null }
  }

  #finish(error: Error | null): void {
    const { done } = this.#queue.shift()!
    const [next] = this.#queue
    if (next !== undefined) this.#submit(next.write)
    done(error)
  }
}

function failureOf(port: MessagePort): Error | null {
  const received = receiveMessageOnPort(port) as { message: SyncFailure } | undefined
  if (received === undefined) return null
  const { code, message } = received.message
  return Object.assign(new Error(message), { code })
}
