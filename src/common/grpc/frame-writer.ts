/** Larger frames are not worth a copy. */
const MERGED_BYTES_MAX = 64 * 1024

interface Stream {
  write(frame: Buffer, sent: () => void): unknown
}

interface Waiting {
  readonly frames: Buffer[]
  bytes: number
  readonly isAlone: boolean
  readonly sent: (() => void) | undefined
}

/**
 * Writes frames to a gRPC stream in order, and merges those that wait: two messages of protobuf, one after the other, are
 * one with the lists of both. A stream sends one message per round of the event loop. A busy process makes one per round
 * too, and pings besides, so that without merging its frames would fall behind for as long as it stays busy.
 */
export class FrameWriter {
  readonly #stream: Stream
  readonly #onSent: (bytes: number) => void
  readonly #waiting: Waiting[] = []
  #isWriting = false

  /** The caller bounds what waits, by the bytes that `onSent` has not reported yet. */
  constructor(stream: Stream, onSent: (bytes: number) => void) {
    this.#stream = stream
    this.#onSent = onSent
  }

  write(frame: Buffer): void {
    const last = this.#waiting.at(-1)
    if (last === undefined || last.isAlone || last.bytes + frame.length > MERGED_BYTES_MAX) {
      return this.#add({ frames: [frame], bytes: frame.length, isAlone: false, sent: undefined })
    }
    last.frames.push(frame)
    last.bytes += frame.length
  }

  /** For a frame that is no list, such as a hello or a ping. */
  writeAlone(frame: Buffer, sent?: () => void): void {
    this.#add({ frames: [frame], bytes: frame.length, isAlone: true, sent })
  }

  /** Passes all that waits to the stream. Call this before ending it. */
  flush(): void {
    while (this.#waiting.length > 0) this.#writeNext()
  }

  #add(waiting: Waiting): void {
    this.#waiting.push(waiting)
    if (!this.#isWriting) this.#writeNext()
  }

  #writeNext(): void {
    const next = this.#waiting.shift()
    this.#isWriting = next !== undefined
    if (next === undefined) return
    const { frames, bytes, sent } = next
    this.#stream.write(frames.length === 1 ? frames[0]! : Buffer.concat(frames, bytes), () => {
      this.#onSent(bytes)
      sent?.()
      this.#writeNext()
    })
  }
}
