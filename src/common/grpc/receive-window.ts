import type { Http2Session } from 'node:http2'
import type grpc from '@grpc/grpc-js'

/** The private properties of grpc-js that lead to a call's HTTP/2 session. Each may be missing in another version. */
interface GrpcInternals {
  readonly call?: { readonly stream?: { readonly session?: Http2Session } }
}

/**
 * Sets the HTTP/2 receive window of the call's connection. With the default of 64 KiB, a larger frame needs several
 * round trips between two busy event loops. grpc-js offers an option for this only on clients.
 *
 * Returns false if the session is inaccessible. The window then stays small, which is slower but correct.
 */
export function trySetReceiveWindow(call: grpc.ServerDuplexStream<Buffer, Buffer>, bytes: number): boolean {
  const session = (call as unknown as GrpcInternals).call?.stream?.session
  if (session === undefined || typeof session.setLocalWindowSize !== 'function' || session.destroyed) return false
  session.setLocalWindowSize(bytes)
  // This also applies to streams that are already open (RFC 9113, 6.9.2).
  session.settings({ initialWindowSize: bytes })
  return true
}
