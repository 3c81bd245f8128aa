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
    const finish = (): void => {
      if (isFinished) return
      isFinished = true
      this.#callers--
      if (this.#callers === 0) this.#stopWorker()
    }
    call.on('data', (bytes: Buffer) => {
      // Handle one request at a time, so that backpressure reaches the caller.
      call.pause()
      this.#forward({ path, bytes }, (response) => {
        if (isFinished) return
        if (response === null) {
          call.emit('error', statusOf(new HoldfastError('INTERNAL', 'reflection failed')))
          return
        }
        call.write(Buffer.from(response))
        call.resume()
      })
    })
    call.on('end', () => {
      call.end()
      finish()
    })
    call.on('cancelled', finish)
    call.on('close', finish)
  }

  #forward(request: ReflectionRequest, callback: ResponseCallback): void {
    this.#thread ??= this.#startWorker()
    this.#waiting.push(callback)
    this.#thread.postMessage(request)
  }

  #startWorker(): Worker {
    const thread = new Worker(new URL('./reflection-worker.js', import.meta.url), { name: 'reflection', execArgv: [] })
    thread.on('message', (response: Uint8Array) => this.#waiting.shift()?.(response))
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
