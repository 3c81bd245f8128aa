import type { Http2Session } from 'node:http2'
import type grpc from '@grpc/grpc-js'

/** The HTTP/2 session behind every server stream. It is not in the types of grpc-js, so each step is optional. */
interface Inside {
  readonly call?: { readonly stream?: { readonly session?: Http2Session } }
}

/**
 * Sets how many bytes the other side of this connection may send ahead. HTTP/2 starts with 64 KiB, and a larger frame
 * then needs several round trips between two busy event loops. grpc-js has an option for this only in clients. False:
 * this version of grpc-js hides the session, and the small window stays, which is slower but correct.
 */
export function maybeWiden(call: grpc.ServerDuplexStream<Buffer, Buffer>, bytes: number): boolean {
  const session = (call as unknown as Inside).call?.stream?.session
  if (session === undefined || typeof session.setLocalWindowSize !== 'function' || session.destroyed) return false
  session.setLocalWindowSize(bytes)
  // This also applies to streams that are already open (RFC 9113, 6.9.2).
  session.settings({ initialWindowSize: bytes })
  return true
}
