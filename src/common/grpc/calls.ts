import type grpc from '@grpc/grpc-js'
import { onAbort } from '../base/abort.js'
import { HoldfastError } from '../base/errors.js'
import { decodeMessage, encodeMessage } from '../protocol/wire/frames.js'
import { WireError } from '../protocol/wire/reader.js'
import type { MethodCodecs } from '../protocol/wire/runtime.js'
import { type Dialer, plainDialer } from './dialer.js'
import { asIs } from './methods.js'
import { errorFromStatus } from './statuses.js'

interface UnaryCall<Request, Response> {
  /** A method of a generated service. */
  readonly method: MethodCodecs<Request, Response>
  readonly request: NoInfer<Request>
  readonly timeoutMs: number
  /** Cancels the call. */
  readonly signal?: AbortSignal
}

/** Makes one unary call on a connection of its own. Rejects with a HoldfastError that names the address. */
export async function callOnce<Request, Response>(
  address: string,
  call: UnaryCall<Request, Response> & { readonly dialer?: Dialer | undefined },
): Promise<Response> {
  const client = (call.dialer ?? plainDialer).client(address)
  return callOn(client, address, call).finally(() => client.close())
}

/** Like `callOnce`, on an existing client. */
export function callOn<Request, Response>(
  client: grpc.Client,
  address: string,
  call: UnaryCall<Request, Response>,
): Promise<Response> {
  const request = encodeMessage(call.method.request, call.request)
  const deadline = Date.now() + call.timeoutMs
  return new Promise<Response>((resolve, reject) => {
    const sent = client.makeUnaryRequest(call.method.path, asIs, asIs, request, { deadline }, (error, bytes) => {
      if (error !== null) return reject(errorFromStatus(address, error))
      try {
        resolve(decodeMessage(call.method.response, bytes ?? Buffer.alloc(0)))
      } catch (thrown) {
        if (!(thrown instanceof WireError)) return reject(thrown)
        const message = `${address}: the response is malformed: ${thrown.message}`
        reject(new HoldfastError('UNAVAILABLE', message, { cause: thrown }))
      }
    })
    const unsubscribe = onAbort(call.signal, () => sent.cancel())
    sent.once('status', unsubscribe)
  })
}
