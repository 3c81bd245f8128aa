// Reads and writes the messages of a long-lived gRPC call directly on its HTTP/2 stream (decision 0004).
//
// grpc-js passes each message through several promises and streams, which costs more than the system call that sends
// it. It still opens, authenticates and ends the call, and it handles every message that is out of the ordinary.
import type { Http2Stream } from 'node:http2'
import type { Readable } from 'node:stream'
import { limits } from '../base/limits.js'
import { streamOf } from './frame-progress.js'

/** A message starts with a byte that says whether it is compressed, followed by its length in four bytes. */
export const PREFIX_BYTES = 5
const UNCOMPRESSED = 0

type ChunkListener = (chunk: Buffer) => void

/** Joins `parts`, which have `bytes` bytes in all, into one gRPC message as it appears on an HTTP/2 stream. */
export function withMessagePrefix(parts: readonly Buffer[], bytes: number): Buffer {
  const message = Buffer.allocUnsafe(PREFIX_BYTES + bytes)
  message[0] = UNCOMPRESSED
  message.writeUInt32BE(bytes, 1)
  let offset = PREFIX_BYTES
  for (const part of parts) {
    message.set(part, offset)
    offset += part.length
  }
  return message
}

/**
 * Takes over the reading of a call whose deserializer is `asIs`. The call emits the same events as before. Does nothing
 * if another version of grpc-js hides the stream.
 *
 * grpc-js must not hold any bytes of the call. On a server, that is so until the handler starts to read. On a client,
 * it is so while the server waits for a request. Call this before `observeChunks`.
 */
export function readDirectly(call: Readable): void {
  const stream = streamOf(call)
  if (stream?.listenerCount('data') !== 1) return
  new MessageReader(call, stream).start()
}

/** Splits the chunks of an HTTP/2 stream into messages. */
class MessageReader {
  readonly #call: Readable
  readonly #stream: Http2Stream
  readonly #grpcListener: ChunkListener
  /** The chunks of an incomplete message, their total size, and the size at which it is worth looking at them again. */
  #chunks: Buffer[] = []
  #bytes = 0
  #bytesNeeded = 0

  constructor(call: Readable, stream: Http2Stream) {
    this.#call = call
    this.#stream = stream
    this.#grpcListener = stream.listeners('data')[0] as ChunkListener
  }

  start(): void {
    this.#replaceListener(this.#grpcListener, this.#onChunk)
    this.#call.on('pause', () => this.#stream.pause())
    // This event is emitted in a later tick, by when the call may be paused again.
    this.#call.on('resume', () => this.#call.isPaused() || this.#stream.resume())
  }

  readonly #onChunk: ChunkListener = (chunk) => {
    if (this.#bytes === 0) return this.#emitMessages(chunk)
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    if (this.#bytes < this.#bytesNeeded) return
    const joined = Buffer.concat(this.#chunks, this.#bytes)
    this.#chunks = []
    this.#bytes = 0
    this.#emitMessages(joined)
  }

  #emitMessages(bytes: Buffer): void {
    let start = 0
    while (start < bytes.length) {
      if (bytes.length - start < PREFIX_BYTES) return this.#keep(bytes.subarray(start), PREFIX_BYTES)
      const length = bytes.readUInt32BE(start + 1)
      if (bytes[start] !== UNCOMPRESSED || length > limits.messageBytesMax) return this.#handBack(bytes.subarray(start))
      const end = start + PREFIX_BYTES + length
      if (end > bytes.length) return this.#keep(bytes.subarray(start), PREFIX_BYTES + length)
      this.#call.emit('data', bytes.subarray(start + PREFIX_BYTES, end))
      start = end
    }
  }

  #keep(incomplete: Buffer, bytesNeeded: number): void {
    this.#chunks.push(incomplete)
    this.#bytes = incomplete.length
    this.#bytesNeeded = bytesNeeded
  }

  /** Leaves the rest of the stream to grpc-js, which can decompress a message, or reject one that is too large. */
  #handBack(rest: Buffer): void {
    this.#replaceListener(this.#onChunk, this.#grpcListener)
    this.#grpcListener(rest)
  }

  /** The new listener is added first, because a stream without one would stop flowing. */
  #replaceListener(old: ChunkListener, listener: ChunkListener): void {
    this.#stream.on('data', listener)
    this.#stream.off('data', old)
  }
}
