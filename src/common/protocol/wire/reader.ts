import { allocateLongLived } from './small-buffers.js'

/**
 * Received bytes violate the protocol. This error fails the request or closes the connection, but never stops the node.
 */
export class WireError extends Error {
  override readonly name = 'WireError'
}

const SAFE = Number.MAX_SAFE_INTEGER

/**
 * A protobuf decoder, used by both generated and hand-written codecs. It is safe on hostile input: every read is
 * checked against the end of the innermost message, and integers of 2^53 or more are rejected. All methods except
 * `view` return copies, which do not keep the input buffer in memory.
 */
export class Reader {
  readonly #buffer: Buffer
  #offset: number
  #end: number
  #tag = 0

  constructor(buffer: Uint8Array) {
    this.#buffer = Buffer.from(buffer.buffer, buffer.byteOffset, buffer.byteLength)
    this.#offset = 0
    this.#end = buffer.length
  }

  /**
   * Returns the next field's tag (its number times 8, plus its wire type), or 0 at the end of the innermost message.
   */
  next(): number {
    if (this.#offset >= this.#end) return 0
    this.#tag = 0
    const tag = this.#varint()
    if (tag < 8 || tag > 0xffff_ffff) throw new WireError(`field number ${Math.floor(tag / 8)} is invalid`)
    this.#tag = tag
    return tag
  }

  uint(): number {
    return this.#varint()
  }

  /** Reads a `sint64`. */
  signed(): number {
    // Zigzag encoding keeps the sign in the lowest bit, so a safe integer can take 54 bits. That is too many for
    // `#varint`, so the first byte is read separately.
    const first = this.#buffer[this.#take(1)]!
    const rest = first < 0x80 ? 0 : this.#varint()
    const magnitude = rest * 64 + ((first & 0x7f) >> 1)
    const value = (first & 1) === 1 ? -magnitude - 1 : magnitude
    if (!Number.isSafeInteger(value)) throw new WireError(`an integer of more than 53 bits, expected at most ${SAFE}`)
    return value
  }

  flag(): boolean {
    return this.#varint() !== 0
  }

  fixed(): number {
    const offset = this.#take(8)
    const low = this.#buffer.readUInt32LE(offset)
    const high = this.#buffer.readUInt32LE(offset + 4)
    if (high > 0x1f_ffff) throw this.#tooLarge(this.#buffer.readBigUInt64LE(offset))
    return high * 0x1_0000_0000 + low
  }

  /** Reads a packed repeated field, by calling `readItem` until its bytes are used up. */
  packed(readItem: () => void): void {
    const outer = this.enter()
    while (this.remaining > 0) readItem()
    this.leave(outer)
  }

  /** Reads a nested message. */
  message<Message>(codec: { read(reader: Reader): Message }): Message {
    const outer = this.enter()
    const message = codec.read(this)
    this.leave(outer)
    return message
  }

  latin1(): string {
    const length = this.#varint()
    const offset = this.#take(length)
    return this.#buffer.toString('latin1', offset, offset + length)
  }

  utf8(): string {
    const length = this.#varint()
    const offset = this.#take(length)
    return this.#buffer.toString('utf8', offset, offset + length)
  }

  /**
   * Like `latin1`, but returns `previous` if the bytes equal it. This avoids allocating a string for a value that
   * repeats.
   */
  latin1Like(previous: string): string {
    const length = this.#varint()
    const offset = this.#take(length)
    if (previous.length === length) {
      let same = 0
      while (same < length && previous.charCodeAt(same) === this.#buffer[offset + same]) same++
      if (same === length) return previous
    }
    return this.#buffer.toString('latin1', offset, offset + length)
  }

  /**
   * Reads `bytes` into a copy, because a view would keep the whole frame in memory. Short copies share a slab,
   * so a long-lived one retains up to 8 KiB.
   */
  copy(): Uint8Array {
    const length = this.#varint()
    const offset = this.#take(length)
    const copied = allocateLongLived(length)
    this.#buffer.copy(copied, 0, offset, offset + length)
    return copied
  }

  /** Reads `bytes` without copying. Use it only for data that is short-lived or makes up most of the frame. */
  view(): Uint8Array {
    const length = this.#varint()
    const offset = this.#take(length)
    return this.#buffer.subarray(offset, offset + length)
  }

  /** Enters a nested message; pass the result to `leave`. */
  enter(): number {
    const length = this.#varint()
    const offset = this.#take(length)
    const outer = this.#end
    this.#offset = offset
    this.#end = offset + length
    return outer
  }

  /** Leaves a nested message, skipping what is left of it. */
  leave(outer: number): void {
    this.#offset = this.#end
    this.#end = outer
  }

  /** The end of the innermost message, for `unwind`. */
  mark(): number {
    return this.#end
  }

  /** Returns to the message that was innermost at `mark`, after an error inside a nested one. */
  unwind(mark: number): void {
    this.#end = mark
  }

  /** Unread bytes of the innermost message. */
  get remaining(): number {
    return this.#end - this.#offset
  }

  /** Skips the value of an unknown field, or of one with an unexpected wire type. */
  skip(): void {
    // The wire types are 0 (varint), 1 (64 bits), 2 (length-prefixed) and 5 (32 bits).
    const type = this.#tag % 8
    if (type === 0) this.#skipVarint()
    else if (type === 1) this.#take(8)
    else if (type === 2) this.#take(this.#varint())
    else if (type === 5) this.#take(4)
    else throw new WireError(`field ${Math.floor(this.#tag / 8)} has wire type ${type}, expected 0, 1, 2 or 5`)
  }

  #take(length: number): number {
    const offset = this.#offset
    if (length > this.#end - offset) {
      throw new WireError(`field ${Math.floor(this.#tag / 8)} needs ${length} bytes, ${this.#end - offset} are left`)
    }
    this.#offset = offset + length
    return offset
  }

  #skipVarint(): void {
    for (let i = 0; i < 10; i++) if ((this.#buffer[this.#take(1)] ?? 0) < 0x80) return
    throw new WireError(`field ${Math.floor(this.#tag / 8)} has an integer of more than 10 bytes`)
  }

  /**
   * Decodes up to 28 bits with integer arithmetic, so that V8 stores ids and indexes as small integers instead of boxed
   * doubles.
   */
  #varint(): number {
    let value = 0
    for (let offset = this.#offset, shift = 0; offset < this.#end && shift < 28; shift += 7) {
      const byte = this.#buffer[offset++]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) {
        this.#offset = offset
        return value
      }
    }
    return this.#longVarint()
  }

  #longVarint(): number {
    const buffer = this.#buffer
    const start = this.#offset
    let value = 0
    let factor = 1
    for (let i = 0; i < 10; i++) {
      if (this.#offset >= this.#end) throw new WireError(`field ${Math.floor(this.#tag / 8)} ends within an integer`)
      const byte = buffer[this.#offset++] ?? 0
      value += (byte & 0x7f) * factor
      if (byte < 0x80) {
        if (value > SAFE) throw this.#tooLarge(this.#bigVarint(start))
        return value
      }
      factor *= 128
    }
    throw new WireError(`field ${Math.floor(this.#tag / 8)} has an integer of more than 10 bytes`)
  }

  #bigVarint(start: number): bigint {
    let value = 0n
    for (let i = 0; start + i < this.#offset; i++)
      value |= BigInt((this.#buffer[start + i] ?? 0) & 0x7f) << BigInt(7 * i)
    return BigInt.asUintN(64, value)
  }

  #tooLarge(value: bigint): WireError {
    return new WireError(`field ${Math.floor(this.#tag / 8)} is ${value}, expected an integer below 2^53`)
  }
}
