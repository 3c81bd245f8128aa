import { Worker } from 'node:worker_threads'
import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../common/base/errors.js'
import { reflectionMethods } from '../../common/grpc/methods.js'
import { statusOf } from '../../common/grpc/statuses.js'

/** A reflection request for the worker thread, which posts the encoded responses back in order. */
export interface ReflectionRequest {
  /** Path of the method that was called. */
  readonly path: string
  readonly bytes: Uint8Array
}

/** Receives the encoded response, or null if the worker thread has failed. */
type ResponseCallback = (response: Uint8Array | null) => void

/**
 * The gRPC reflection service, which tools like grpcurl use to discover the API. Loading its packages takes 0.1 s of
 * CPU time, too long for startup or for an event loop that sends heartbeats. They are therefore loaded in a worker
 * thread that runs only while there are calls.
 */
export class LazyReflectionService {
  #thread: Worker | null = null
  /** One callback per unanswered request, in the order in which the worker will respond. */
  #waiting: ResponseCallback[] = []
  #callers = 0
  readonly #createWorker: () => Worker

  constructor(createWorker = createReflectionWorker) {
    this.#createWorker = createWorker
  }

  addTo(server: grpc.Server): void {
    const handlerFor = ({ path }: { readonly path: string }): grpc.handleBidiStreamingCall<Buffer, Buffer> => {
      return (call) => this.#serve(call, path)
    }
    server.addService(reflectionMethods, {
      v1: handlerFor(reflectionMethods.v1),
      v1alpha: handlerFor(reflectionMethods.v1alpha),
    })
  }

  #serve(call: grpc.ServerDuplexStream<Buffer, Buffer>, path: string): void {
    this.#callers++
    let isFinished = false
    let answered = Promise.resolve()
    const finish = (): void => {
      if (isFinished) return
      isFinished = true
      this.#callers--
      if (this.#callers === 0) this.#stopWorker()
    }
    call.on('data', (bytes: Buffer) => {
      if (isFinished) return
      // Handle one request at a time, so that backpressure reaches the caller.
      call.pause()
      answered = this.#forward({ path, bytes }).then((response) => {
        if (isFinished) return
        if (response === null) call.emit('error', statusOf(new HoldfastError('INTERNAL', 'reflection failed')))
        else call.write(Buffer.from(response), () => call.resume())
      })
    })
    // Even a paused stream ends as soon as its last request has been read, which is before that request is answered.
    call.on('end', () => void answered.then(() => call.end()).then(finish))
    call.on('cancelled', finish)
    call.on('close', finish)
  }

  #forward(request: ReflectionRequest): Promise<Uint8Array | null> {
    this.#thread ??= this.#startWorker()
    this.#thread.postMessage(request)
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  #startWorker(): Worker {
    const thread = this.#createWorker()
    thread.on('message', (response: Uint8Array) => {
      // A stopped worker still delivers what it had posted, but `#waiting` belongs to its successor by then.
      if (this.#thread === thread) this.#waiting.shift()?.(response)
    })
    thread.on('error', () => {
      if (this.#thread === thread) this.#stopWorker()
    })
    return thread
  }

  #stopWorker(): void {
    const thread = this.#thread
    this.#thread = null
    for (const callback of this.#waiting.splice(0)) callback(null)
    void thread?.terminate()
  }
}

function createReflectionWorker(): Worker {
  return new Worker(new URL('./reflection-worker.js', import.meta.url), { name: 'reflection', execArgv: [] })
}
