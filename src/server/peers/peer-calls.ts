import { callOnce } from '../../common/grpc/calls.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { type IdentifyResponse, Peer } from '../../common/protocol/generated/peer.js'
import type { MethodCodecs } from '../../common/protocol/wire/runtime.js'

/**
 * Clients for the unary calls between nodes, which need no session. peer.proto documents them. Each call opens its own
 * connection, and rejects with a HoldfastError that names the address.
 */

interface CallOptions {
  /** The default is 5 seconds. */
  readonly timeoutMs?: number
  /** The default dialer does not use TLS. */
  readonly dialer?: Dialer
}

const TIMEOUT_MS = 5_000

/** Returns a function that calls `method` on the node at a peer address. */
function clientFor<Request, Response>(method: MethodCodecs<Request, Response>) {
  return (address: string, request: Request, options?: CallOptions): Promise<Response> =>
    callOnce(address, { method, request, timeoutMs: TIMEOUT_MS, ...options })
}

export const callJoin = clientFor(Peer.join)
export const callPrepare = clientFor(Peer.prepare)
export const callAccept = clientFor(Peer.accept)
export const callBootstrap = clientFor(Peer.bootstrap)

export function callIdentify(address: string, options?: CallOptions): Promise<IdentifyResponse> {
  return clientFor(Peer.identify)(address, {}, options)
}
