import { EventEmitter } from 'node:events'
import { parentPort } from 'node:worker_threads'
import type grpc from '@grpc/grpc-js'
import { ReflectionService } from '@grpc/reflection'
import { assert } from '../../common/base/assert.js'
import { loadDefinitions } from '../../common/grpc/proto-files.js'
import type { Question } from './reflection.js'

assert(parentPort !== null, 'this file runs as a worker thread')
const port = parentPort

/** The request handlers, by method path. */
const answerers = new Map<string, (question: Buffer) => void>()

/**
 * A fake gRPC server that captures the handlers of the reflection package. Each request is passed to them as a separate
 * call.
 */
const server: Pick<grpc.Server, 'addService'> = {
  addService(service, handlers) {
    for (const [name, method] of Object.entries(service)) {
      const handle = handlers[name] as grpc.handleBidiStreamingCall<unknown, unknown>
      answerers.set(method.path, (question) => {
        const write = (answer: unknown) => port.postMessage(method.responseSerialize(answer))
        const call = Object.assign(new EventEmitter(), { write })
        handle(call as unknown as grpc.ServerDuplexStream<unknown, unknown>)
        call.emit('data', method.requestDeserialize(question))
      })
    }
  },
}
new ReflectionService(loadDefinitions('holdfast/v1/holdfast.proto')).addToServer(server)

port.on('message', ({ path, bytes }: Question) => answerers.get(path)!(Buffer.from(bytes)))
