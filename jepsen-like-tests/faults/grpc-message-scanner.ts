const FRAME_HEADER_BYTES = 9
const FRAME_DATA = 0
const FLAG_PADDED = 8
const GRPC_PREFIX_BYTES = 5

/** The position of a stream in its sequence of gRPC messages. */
interface StreamState {
  /** The prefix of the current message, which may be split over several frames. */
  prefix: Buffer
  /** Remaining bytes of the current message. */
  remaining: number
  messages: number
}

/**
 * Finds the gRPC messages in the bytes sent by an HTTP/2 server. Only reads frame headers (RFC 9113, 4.1) and, in DATA
 * frames, the five bytes before each message.
 */
export class GrpcMessageScanner {
  readonly #streams = new Map<number, StreamState>()
  #header = Buffer.alloc(0)
  /** Remaining bytes of the current frame. */
  #payloadLeft = 0
  #dataStreamId: number | null = null

  /**
   * Parses the next chunk of the connection. Stops at the first message for which `onMessage` returns true, and returns
   * the offset in `bytes` of the frame payload that contains it; otherwise returns null. The messages of a stream are
   * numbered from 1.
   */
  read(bytes: Buffer, onMessage: (message: { stream: number; number: number }) => boolean): number | null {
    for (let offset = 0; offset < bytes.length;) {
      if (this.#payloadLeft === 0) {
        const taken = Math.min(FRAME_HEADER_BYTES - this.#header.length, bytes.length - offset)
        this.#header = Buffer.concat([this.#header, bytes.subarray(offset, offset + taken)])
        offset += taken
        if (this.#header.length === FRAME_HEADER_BYTES) this.#beginFrame()
        continue
      }
      const part = bytes.subarray(offset, offset + this.#payloadLeft)
      if (this.#dataStreamId !== null && this.#readData(this.#dataStreamId, part, onMessage)) return offset
      this.#payloadLeft -= part.length
      offset += part.length
    }
    return null
  }

  #beginFrame(): void {
    const header = this.#header
    this.#header = Buffer.alloc(0)
    this.#payloadLeft = header.readUIntBE(0, 3)
    const flags = header[4]!
    this.#dataStreamId = header[3] === FRAME_DATA ? header.readUInt32BE(5) & 0x7fff_ffff : null
    if (this.#dataStreamId !== null && (flags & FLAG_PADDED) !== 0)
      throw new Error('padded HTTP/2 DATA frames are not supported')
  }

  #readData(
    stream: number,
    part: Buffer,
    onMessage: (message: { stream: number; number: number }) => boolean,
  ): boolean {
    let state = this.#streams.get(stream)
    if (state === undefined) {
      state = { prefix: Buffer.alloc(0), remaining: 0, messages: 0 }
      this.#streams.set(stream, state)
    }
    for (let offset = 0; offset < part.length;) {
      if (state.remaining > 0) {
        const taken = Math.min(state.remaining, part.length - offset)
        state.remaining -= taken
        offset += taken
        continue
      }
      const taken = Math.min(GRPC_PREFIX_BYTES - state.prefix.length, part.length - offset)
      state.prefix = Buffer.concat([state.prefix, part.subarray(offset, offset + taken)])
      offset += taken
      if (state.prefix.length < GRPC_PREFIX_BYTES) continue
      state.remaining = state.prefix.readUInt32BE(1)
      state.prefix = Buffer.alloc(0)
      state.messages++
      if (onMessage({ stream, number: state.messages })) return true
    }
    return false
  }
}
