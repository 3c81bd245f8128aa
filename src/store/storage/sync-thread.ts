import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { assert } from '../../common/base/assert.js'

/**
 * Indexes into `SyncChannel.counters`. The sync thread waits for the request count to change, and the main thread waits
 * for the response count.
 */
export const REQUESTS = 0
export const RESPONSES = 1
/** After a write, 1 if its file or one of the required paths has been deleted, and otherwise 0. */
export const IS_LOST = 2

/**
 * Memory shared between the main thread and the sync thread, describing one write at a time. Passing messages instead
 * would wake an event loop on both sides, which costs more than everything else in a small write.
 */
export interface SyncChannel {
  readonly counters: Int32Array
  /** The arguments of the write: [file descriptor, offset in the buffer, length, position in the file, `linksMin`]. */
  readonly write: Float64Array
  /**
   * Carries the buffer to the sync thread, unless it is the same shared buffer as last time. In the other direction it
   * carries the error of a failed write, posted before the response count is incremented.
   */
  readonly port: MessagePort
  /** Paths without which a synced write would not survive a restart. */
  readonly requiredPaths: readonly string[]
}

export interface SyncFailure {
  readonly code: string
  readonly message: string
}

interface Write {
  readonly fd: number
  readonly bytes: Uint8Array
  readonly at: number
  /** With fewer hard links, the file was deleted. It is 0 on file systems that do not count them, and otherwise 1. */
  readonly linksMin: number
}

/** `isLost` tells that the write has succeeded, but its file or one of the required paths no longer exists. */
type OnWritten = (error: Error | null, isLost: boolean) => void

interface Thread extends SyncChannel {
  readonly worker: Worker
  /** The shared buffer that the sync thread currently holds. Null if it holds a private copy or nothing. */
  buffer: SharedArrayBuffer | null
}

/**
 * Runs WAL writes and syncs one at a time on a dedicated thread, so that commits never queue behind LevelDB, DNS or
 * zlib in libuv's pool (docs/internals/decisions/0001-disk-layout.md). The thread starts with the first write.
 *
 * The threads signal each other through `Atomics`, which is cheaper than posting messages.
 */
export class SyncThread {
  #thread: Thread | null = null
  readonly #queue: { readonly write: Write; readonly done: OnWritten }[] = []
  readonly #requiredPaths: readonly string[]

  constructor(requiredPaths: readonly string[]) {
    this.#requiredPaths = requiredPaths
  }

  /**
   * Queues a write and its sync. Bytes in a SharedArrayBuffer are not copied and must not change until `done`; other
   * bytes are copied. Reuse one shared buffer: the thread's garbage collector does not know its size, so an abandoned
   * buffer may stay allocated for hours.
   */
  write(write: Write, done: OnWritten): void {
    this.#queue.push({ write, done })
    if (this.#queue.length === 1) this.#submit(write)
  }

  async close(): Promise<void> {
    assert(this.#queue.length === 0, 'the sync thread was closed during a write')
    await this.#thread?.worker.terminate()
    this.#thread = null
  }

  #submit({ fd, bytes, at, linksMin }: Write): void {
    this.#thread ??= this.#start()
    const { counters, write, port } = this.#thread
    write[0] = fd
    write[1] = this.#shareBytes(this.#thread, bytes)
    write[2] = bytes.length
    write[3] = at
    write[4] = linksMin
    const response = Atomics.waitAsync(counters, RESPONSES, counters[RESPONSES]!)
    Atomics.add(counters, REQUESTS, 1)
    Atomics.notify(counters, REQUESTS)
    assert(response.async, 'the sync thread responded without a request')
    void response.value.then(() => this.#finish(failureOf(port), counters[IS_LOST] === 1))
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
    const counters = new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT))
    const write = new Float64Array(new SharedArrayBuffer(5 * Float64Array.BYTES_PER_ELEMENT))
    const requiredPaths = this.#requiredPaths
    const workerData: SyncChannel = { counters, write, port: workerPort, requiredPaths }
    const worker = new Worker(new URL('./sync-worker.js', import.meta.url), {
      name: 'WAL sync',
      // Do not inherit Node's flags: some are valid only for the main thread and would stop the worker from starting.
      execArgv: [],
      workerData,
      transferList: [workerPort],
    })
    worker.on('error', (error: Error) => {
      this.#thread = null
      while (this.#queue.length > 0) this.#queue.shift()!.done(error, false)
    })
    return { worker, counters, write, port, requiredPaths, buffer: null }
  }

  #finish(error: Error | null, isLost: boolean): void {
    const { done } = this.#queue.shift()!
    const [next] = this.#queue
    if (next !== undefined) this.#submit(next.write)
    done(error, isLost)
  }
}

function failureOf(port: MessagePort): Error | null {
  const received = receiveMessageOnPort(port) as { message: SyncFailure } | undefined
  if (received === undefined) return null
  const { code, message } = received.message
  return Object.assign(new Error(message), { code })
}
