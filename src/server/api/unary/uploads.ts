import type { Http2Stream } from 'node:http2'
import type grpc from '@grpc/grpc-js'
import type { ClientId } from '../../../common/base/fair-pool.js'
import { limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import { principalOf, rejectCall } from '../../../common/grpc/auth-interceptor.js'
import { PREFIX_BYTES } from '../../../common/grpc/direct-messages.js'
import { streamOf } from '../../../common/grpc/frame-progress.js'
import { UnaryAdmission } from './admission.js'
import { overloaded, remainingMs } from './load.js'

/** A request up to this size fits into its stream's flow control window, so it would arrive in any case. */
const SMALL_REQUEST_BYTES = 64 * 1024
/** A call counts against the target for at most this long, so that slow senders cannot hold up the others. */
const SLOT_MS = 1_000

type Call = grpc.ServerInterceptingCallInterface

/**
 * Returns an interceptor that reads only a few large unary requests at a time. HTTP/2 flow control keeps the others at
 * their senders. grpc-js would read them all side by side, and the node could then only reject most of them.
 *
 * It must follow the auth interceptor. It does nothing if another version of grpc-js hides the stream.
 */
export function uploadInterceptor(clock: Clock): grpc.ServerInterceptor {
  const admission = new UnaryAdmission(clock, limits.nodeWriteBytesTarget)

  const waitForTurn = async (call: Call, stream: Http2Stream, upload: { client: ClientId; bytes: number }) => {
    stream.pause()
    const release = await admission.admit({
      client: upload.client,
      bytes: () => upload.bytes,
      timeoutMs: remainingMs(call, limits.timeoutMsMax),
      isCancelled: () => stream.destroyed,
    })
    if (release === null) return rejectCall(call, overloaded('the request waited too long behind other large requests'))
    if (stream.destroyed) return release()
    const end = (): void => {
      cancelTimer()
      stream.off('close', end)
      release()
    }
    const cancelTimer = clock.setTimer(SLOT_MS, end)
    stream.on('close', end)
    stream.resume()
  }

  return ({ requestStream, responseStream }, call) => {
    const stream = streamOf(call)
    if (requestStream || responseStream || stream === undefined) return call as grpc.ServerInterceptingCall
    const start = call.start.bind(call)
    call.start = (listener) =>
      start({
        ...listener,
        onReceiveMetadata(metadata) {
          const { client } = principalOf({ metadata })
          stream.prependOnceListener('data', (chunk: Buffer) => {
            const bytes = chunk.length < PREFIX_BYTES ? 0 : chunk.readUInt32BE(1)
            const isLarge = bytes > Math.max(SMALL_REQUEST_BYTES, chunk.length) && bytes <= limits.messageBytesMax
            if (isLarge) void waitForTurn(call, stream, { client, bytes })
          })
          listener.onReceiveMetadata(metadata)
        },
      })
    return call as grpc.ServerInterceptingCall
  }
}
