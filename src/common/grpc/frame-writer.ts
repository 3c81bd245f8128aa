import type { Http2Stream } from 'node:http2'
import { withMessagePrefix } from './direct-messages.js'
import { streamOf } from './frame-progress.js'

/** Merging copies the frames, which does not pay off above this size. */
const MERGED_BYTES_MAX = 64 * 1024

interface Stream {
  write(frame: Buffer, sent: () => void): unknown
}

/** Frames (encoded protobuf messages) that will be sent as one gRPC message. */
interface QueuedMessage {
  readonly frames: Buffer[]
  bytes: number
  readonly isAlone: boolean
  readonly sent: (() => void) | undefined
}

/**
 * Writes frames to a gRPC stream in order, and merges those that are queued. Concatenating two protobuf messages yields
 * one message with the repeated fields of both.
 *
 * A stream sends only one message per event loop iteration. A busy process produces one frame per iteration plus pings,
 * so without merging the queue would grow for as long as the process stays busy.
 */
export class FrameWriter {
  readonly #stream: Stream
  readonly #onSent: (bytes: number) => void
  readonly #queue: QueuedMessage[] = []
  #isWriting = false
  /** The call's HTTP/2 stream, once grpc-js has sent a message and so the headers. See direct-messages.ts. */
  #http2: Http2Stream | undefined
  /** A direct write would overtake the messages that grpc-js has not sent yet. */
  #unsentInGrpc = 0

  /**
   * The queue is unbounded. The caller must apply backpressure by counting the bytes that `onSent` has not reported
   * yet.
   */
  constructor(stream: Stream, onSent: (bytes: number) => void) {
    this.#stream = stream
    this.#onSent = onSent
  }

  write(frame: Buffer): void {
    const last = this.#queue.at(-1)
    if (last === undefined || last.isAlone || last.bytes + frame.length > MERGED_BYTES_MAX) {
      return this.#add({ frames: [frame], bytes: frame.length, isAlone: false, sent: undefined })
    }
    last.frames.push(frame)
    last.bytes += frame.length
  }

  /** Writes a frame that must not be merged, such as a hello or a ping. */
  writeAlone(frame: Buffer, sent?: () => void): void {
    this.#add({ frames: [frame], bytes: frame.length, isAlone: true, sent })
  }

  /** Passes all queued frames to the stream. Call this before ending the stream. */
  flush(): void {
    while (this.#queue.length > 0) this.#writeNext()
  }

  #add(waiting: QueuedMessage): void {
    this.#queue.push(waiting)
    if (!this.#isWriting) this.#writeNext()
  }

  #writeNext(): void {
    const next = this.#queue.shift()
    this.#isWriting = next !== undefined
    if (next === undefined) return
    const { frames, bytes, sent } = next
    this.#send(frames, bytes, () => {
      this.#onSent(bytes)
      sent?.()
      this.#writeNext()
    })
  }

  /** Like grpc-js, this does not call `done` if the write fails. The call then ends. */
  #send(frames: readonly Buffer[], bytes: number, done: () => void): void {
    // Large messages are left to grpc-js, which enforces the size limit.
    if (this.#http2?.writable && this.#unsentInGrpc === 0 && bytes <= MERGED_BYTES_MAX) {
      this.#http2.write(withMessagePrefix(frames, bytes), (error) => error || done())
      return
    }
    this.#unsentInGrpc++
    this.#stream.write(frames.length === 1 ? frames[0]! : Buffer.concat(frames, bytes), () => {
      this.#unsentInGrpc--
      this.#http2 ??= streamOf(this.#stream)
      done()
    })
  }
}
