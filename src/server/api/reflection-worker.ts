import { EventEmitter } from 'node:events'
import { parentPort } from 'node:worker_threads'
import type grpc from '@grpc/grpc-js'
import { ReflectionService } from '@grpc/reflection'
import { assert } from '../../common/base/assert.js'
import { loadDefinitions } from '../../common/grpc/proto-files.js'
import type { ReflectionRequest } from './reflection.js'

// This file is the worker thread of `LazyReflectionService` (reflection.ts). It receives encoded gRPC reflection
// requests from the main thread, and posts one encoded response for each.
assert(parentPort !== null, 'this file runs as a worker thread')
const port = parentPort

/** The request handlers, by method path. */
const requestHandlers = new Map<string, (request: Buffer) => void>()

/**
 * A fake gRPC server that captures the handlers of the reflection package. Each request is passed to them as a separate
 * call.
 */
const server: Pick<grpc.Server, 'addService'> = {
  addService(service, handlers) {
    for (const [name, method] of Object.entries(service)) {
      const handle = handlers[name] as grpc.handleBidiStreamingCall<unknown, unknown>
      requestHandlers.set(method.path, (request) => {
        const write = (response: unknown) => port.postMessage(method.responseSerialize(response))
        const call = Object.assign(new EventEmitter(), { write })
        handle(call as unknown as grpc.ServerDuplexStream<unknown, unknown>)
        call.emit('data', method.requestDeserialize(request))
      })
    }
  },
}
new ReflectionService(loadDefinitions('holdfast/v1/holdfast.proto')).addToServer(server)

port.on('message', ({ path, bytes }: ReflectionRequest) => requestHandlers.get(path)!(Buffer.from(bytes)))
