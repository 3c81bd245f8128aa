import type grpc from '@grpc/grpc-js'
import { HoldfastError } from '../base/errors.js'
import { WireError } from '../protocol/wire/reader.js'
import { type Dialer, plainDialer } from './dialer.js'
import type { Method } from './methods.js'
import { errorFromStatus } from './statuses.js'

interface Call<Result> {
  readonly method: Method
  readonly request: Buffer
  readonly decode: (bytes: Buffer) => Result
  readonly deadlineMs: number
}

/** Makes one unary call on a connection of its own. Rejects with a HoldfastError that names the address. */
export async function callOnce<Result>(
  address: string,
  call: Call<Result> & { readonly dialer?: Dialer | undefined },
): Promise<Result> {
  const client = (call.dialer ?? plainDialer).client(address)
  return callOn(client, address, call).finally(() => client.close())
}

export function callOn<Result>(client: grpc.Client, address: string, call: Call<Result>): Promise<Result> {
  const { path, requestSerialize, responseDeserialize } = call.method
  const deadline = Date.now() + call.deadlineMs
  return new Promise<Result>((resolve, reject) => {
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, call.request, { deadline }, (error, bytes) => {
      if (error !== null) return reject(errorFromStatus(address, error))
      try {
        resolve(call.decode(bytes ?? Buffer.alloc(0)))
      } catch (thrown) {
        if (!(thrown instanceof WireError)) return reject(thrown)
        const message = `${address}: the answer is malformed: ${thrown.message}`
        reject(new HoldfastError('UNAVAILABLE', message, { cause: thrown }))
      }
    })
  })
}
