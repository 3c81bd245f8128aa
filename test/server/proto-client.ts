import grpc from '@grpc/grpc-js'
import { onTestFinished } from 'vitest'
import { loadDefinitions } from '../../src/common/grpc/proto-files.js'
import type { ServerFixture } from './support.js'

export interface CallResult {
  readonly error: grpc.ServiceError | null
  readonly reply: Record<string, unknown>
}

type Method = (
  request: object,
  options: grpc.CallOptions,
  done: (error: grpc.ServiceError | null, reply?: Record<string, unknown>) => void,
) => void

const OWN_CONNECTION = { 'grpc.use_local_subchannel_pool': 1 }

/** A client that uses only the .proto files, like clients in other languages. */
export function protoClient(address: string, fixture: ServerFixture, timeoutMs = 30_000) {
  const v1 = services()
  const clients = new Map<string, grpc.Client>()
  fixture.onCleanup(async () => {
    for (const client of clients.values()) client.close()
  })
  return (service: 'KeyValue' | 'Admin', method: string, request: object): Promise<CallResult> => {
    const client = clients.get(service) ?? new v1[service]!(address, grpc.credentials.createInsecure(), OWN_CONNECTION)
    clients.set(service, client)
    const call = (client as unknown as Record<string, Method>)[method]!
    return new Promise((resolve) => {
      const options = { deadline: Date.now() + timeoutMs }
      call.call(client, request, options, (error, reply) => resolve({ error, reply: reply ?? {} }))
    })
  }
}

/** Calls KeyValue.Watch with a client built from the .proto files. The call is cancelled when the test ends. */
export function protoWatch(address: string, request: object): grpc.ClientReadableStream<CallResult['reply']> {
  const client = new (services().KeyValue!)(address, grpc.credentials.createInsecure())
  const stream = client.Watch!(request) as grpc.ClientReadableStream<CallResult['reply']>
  onTestFinished(() => {
    stream.on('error', () => {}).cancel()
    client.close()
  })
  return stream
}

function services(): Record<string, grpc.ServiceClientConstructor> {
  const loaded = grpc.loadPackageDefinition(loadDefinitions('holdfast/v1/holdfast.proto'))
  return (loaded.holdfast as unknown as { v1: Record<string, grpc.ServiceClientConstructor> }).v1
}

/** The Holdfast error code of a failed call. */
export function codeOf({ error }: CallResult): unknown {
  return error?.metadata.get('holdfast-code')[0]
}
