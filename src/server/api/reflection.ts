import { Worker } from 'node:worker_threads'
import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../../common/base/errors.js'
import { reflectionMethods } from '../../common/grpc/methods.js'
import { statusOf } from '../../common/grpc/statuses.js'

/** A reflection request for the worker thread, which posts the encoded responses back in order. */
export interface Question {
  /** Path of the method that was called. */
  readonly path: string
  readonly bytes: Uint8Array
}

/** Receives the encoded response, or null if the worker thread has failed. */
type Answered = (answer: Uint8Array | null) => void

/**
 * The gRPC reflection service, which tools like grpcurl use to discover the API. Loading its packages takes 0.1 s of
 * CPU time, too long for startup or for an event loop that sends heartbeats. They are therefore loaded in a worker
 * thread that runs only while there are calls.
 */
export class Reflection {
  #thread: Worker | null = null
  #waiting: Answered[] = []
  #callers = 0

  addTo(server: grpc.Server): void {
    const of = ({ path }: { readonly path: string }): grpc.handleBidiStreamingCall<Buffer, Buffer> => {
      return (call) => this.#serve(call, path)
    }
    server.addService(reflectionMethods, { v1: of(reflectionMethods.v1), v1alpha: of(reflectionMethods.v1alpha) })
  }

  #serve(call: grpc.ServerDuplexStream<Buffer, Buffer>, path: string): void {
    this.#callers++
    let isOver = false
    const over = (): void => {
      if (isOver) return
      isOver = true
      this.#callers--
      if (this.#callers === 0) this.#end()
    }
    call.on('data', (bytes: Buffer) => {
      // Handle one request at a time, so that backpressure reaches the caller.
      call.pause()
      this.#ask({ path, bytes }, (answer) => {
        if (isOver) return
        if (answer === null) {
          call.emit('error', statusOf(new HoldfastError('INTERNAL', 'reflection failed')))
          return
        }
        call.write(Buffer.from(answer))
        call.resume()
      })
    })
    call.on('end', () => {
      call.end()
      over()
    })
    call.on('cancelled', over)
    call.on('close', over)
  }

  #ask(question: Question, answered: Answered): void {
    this.#thread ??= this.#begin()
    this.#waiting.push(answered)
    this.#thread.postMessage(question)
  }

  #begin(): Worker {
    const thread = new Worker(new URL('./reflection-worker.js', import.meta.url), { name: 'reflection', execArgv: [] })
    thread.on('message', (answer: Uint8Array) => this.#waiting.shift()?.(answer))
    thread.on('error', () => {
      if (this.#thread === thread) this.#end()
    })
    return thread
  }

  #end(): void {
    const thread = this.#thread
    this.#thread = null
    for (const answered of this.#waiting.splice(0)) answered(null)
    void thread?.terminate()
  }
}
