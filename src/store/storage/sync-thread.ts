import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { assert } from '../../common/base/assert.js'

/**
 * Indexes in `SyncShared.counters`, which count requests and answers. The thread waits for the first one to change, its
 * owner for the second.
 */
export const ASKED = 0
export const ANSWERED = 1

/**
 * Memory that the thread shares with its owner, for one write at a time. Messages would wake an event loop on both sides,
 * which costs more than everything else in a small write.
 */
export interface SyncShared {
  readonly counters: Int32Array
  /** File descriptor, offset and length in the buffer, position in the file. */
  readonly write: Float64Array
  /**
   * To the thread: the buffer, unless it is the same shared one as before. From it: the error of a failed write, sent
   * before the answer is counted.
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

interface Thread extends SyncShared {
  readonly worker: Worker
  /** The shared memory that the thread has; null: it has other memory. */
  buffer: SharedArrayBuffer | null
}

/**
 * Writes and syncs on a thread of its own, one after another: so commits never wait for LevelDB, DNS or zlib, which use
 * libuv's pool (docs/internals/decisions/0002-log-sync-thread.md). The thread starts with the first write.
 */
export class SyncThread {
  #thread: Thread | null = null
  readonly #waiting: { readonly write: Write; readonly done: (error: Error | null) => void }[] = []

  /**
   * Bytes in shared memory are not copied, and must not change until `done`; others are copied. Always use the same
   * shared memory: the thread's garbage collector does not know its size, so memory that is no longer used may stay
   * allocated for hours.
   */
  write(write: Write, done: (error: Error | null) => void): void {
    if (this.#waiting.push({ write, done }) === 1) this.#ask(write)
  }

  async close(): Promise<void> {
    assert(this.#waiting.length === 0, 'the sync thread is closed while it writes')
    await this.#thread?.worker.terminate()
    this.#thread = null
  }

  #ask({ fd, bytes, at }: Write): void {
    this.#thread ??= this.#start()
    const { counters, write, port } = this.#thread
    write[0] = fd
    write[1] = this.#pass(this.#thread, bytes)
    write[2] = bytes.length
    write[3] = at
    const answered = Atomics.waitAsync(counters, ANSWERED, counters[ANSWERED]!)
    Atomics.add(counters, ASKED, 1)
    Atomics.notify(counters, ASKED)
    assert(answered.async, 'the sync thread answered what nobody asked')
    void answered.value.then(() => this.#finish(failureOf(port)))
  }

  /** Gives the thread the memory with these bytes. Returns their offset in it. */
  #pass(thread: Thread, bytes: Uint8Array): number {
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
    const { port1: port, port2: theirs } = new MessageChannel()
    const counters = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
    const write = new Float64Array(new SharedArrayBuffer(4 * Float64Array.BYTES_PER_ELEMENT))
    const workerData: SyncShared = { counters, write, port: theirs }
    const worker = new Worker(new URL('./sync-worker.js', import.meta.url), {
      name: 'log sync',
      // Without the options of the process: some are valid only for its main thread, and a worker would not start.
      execArgv: [],
      workerData,
      transferList: [theirs],
    })
    worker.on('error', (error) => {
      this.#thread = null
      while (this.#waiting.length > 0) this.#waiting.shift()!.done(error)
    })
    return { worker, counters, write, port, buffer: null }
  }

  #finish(error: Error | null): void {
    const { done } = this.#waiting.shift()!
    const [next] = this.#waiting
    if (next !== undefined) this.#ask(next.write)
    done(error)
  }
}

function failureOf(port: MessagePort): Error | null {
  const received = receiveMessageOnPort(port) as { message: SyncFailure } | undefined
  if (received === undefined) return null
  const { code, message } = received.message
  return Object.assign(new Error(message), { code })
}
