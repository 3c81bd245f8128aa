import { assert } from '../../base/assert.js'

/** These compute the tag of a field (its number times 8, plus its wire type) for messages that are not in proto/. */
export const fixed64 = (field: number): number => field * 8 + 1
export const bytes = (field: number): number => field * 8 + 2

/** A buffer that has grown beyond this size is released once it is empty. */
const RETAINED_CAPACITY_MAX = 2 * 1024 * 1024
/** Up to this length, copying a string in a loop is faster than a call into C++. */
const SHORT_STRING = 32

/**
 * A single-pass protobuf encoder, used by both generated and hand-written codecs. `uint`, `fixed` and `flag` omit zero
 * values, as proto3 does; the other methods always write their field.
 */
export class Writer {
  #buffer = Buffer.allocUnsafeSlow(64 * 1024)
  #offset = 0
  /** For each open message, the number of bytes reserved for its length prefix, and the offset of its content. */
  readonly #reserved: number[] = []
  readonly #begins: number[] = []

  get length(): number {
    return this.#offset
  }

  uint(tag: number, value: number): void {
    if (value !== 0) this.optionalUint(tag, value)
  }

  optionalUint(tag: number, value: number): void {
    this.#reserve(20)
    this.#varint(tag)
    this.#varint(value)
  }

  /** Writes a safe integer as a `sint64`. */
  signed(tag: number, value: number): void {
    assert(Number.isSafeInteger(value), 'not a safe integer', value)
    this.#reserve(20)
    this.#varint(tag)
    // Zigzag encoding. The result may have 54 bits, too many for `#varint`, so the lowest seven are written separately.
    const magnitude = value < 0 ? -(value + 1) : value
    const rest = Math.floor(magnitude / 64)
    this.#buffer[this.#offset++] = ((magnitude % 64) * 2 + (value < 0 ? 1 : 0)) | (rest > 0 ? 0x80 : 0)
    if (rest > 0) this.#varint(rest)
  }

  fixed(tag: number, value: number): void {
    if (value !== 0) this.optionalFixed(tag, value)
  }

  optionalFixed(tag: number, value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'not an unsigned safe integer', value)
    this.#reserve(18)
    this.#varint(tag)
    const low = value >>> 0
    this.#buffer.writeUInt32LE(low, this.#offset)
    this.#buffer.writeUInt32LE((value - low) / 0x1_0000_0000, this.#offset + 4)
    this.#offset += 8
  }

  flag(tag: number, value: boolean): void {
    if (value) this.optionalUint(tag, 1)
  }

  optionalFlag(tag: number, value: boolean): void {
    this.optionalUint(tag, value ? 1 : 0)
  }

  bytes(tag: number, value: Uint8Array): void {
    const length = value.length
    this.#reserve(20 + length)
    this.#varint(tag)
    this.#varint(length)
    this.#buffer.set(value, this.#offset)
    this.#offset += length
  }

  /** Writes a binary string as `bytes`, one byte per character. */
  latin1(tag: number, value: string): void {
    const length = value.length
    this.#reserve(20 + length)
    this.#varint(tag)
    this.#varint(length)
    if (length > SHORT_STRING) this.#buffer.write(value, this.#offset, 'latin1')
    else for (let i = 0; i < length; i++) this.#buffer[this.#offset + i] = value.charCodeAt(i)
    this.#offset += length
  }

  utf8(tag: number, value: string): void {
    const length = Buffer.byteLength(value)
    this.#reserve(20 + length)
    this.#varint(tag)
    this.#varint(length)
    this.#buffer.write(value, this.#offset, 'utf8')
    this.#offset += length
  }

  /** Writes a nested message. `expected` is as in `open`. */
  message<Message>(
    tag: number,
    codec: { write(writer: Writer, message: Message): void },
    message: NoInfer<Message>,
    expected = 0,
  ): void {
    this.open(tag, expected)
    codec.write(this, message)
    this.close()
  }

  /**
   * Begins a nested message. `expected` is its approximate length; if its length prefix turns out longer or shorter,
   * the content is moved.
   */
  open(tag: number, expected = 0): void {
    this.#reserve(20)
    this.#varint(tag)
    const reserved = varintLength(expected)
    this.#offset += reserved
    this.#reserved.push(reserved)
    this.#begins.push(this.#offset)
  }

  close(): void {
    const reserved = this.#reserved.pop()
    const begin = this.#begins.pop()
    assert(reserved !== undefined && begin !== undefined, 'no message is open')
    const length = this.#offset - begin
    const shift = varintLength(length) - reserved
    if (shift !== 0) {
      this.#reserve(8)
      this.#buffer.copyWithin(begin + shift, begin, this.#offset)
    }
    this.#offset = begin - reserved
    this.#varint(length)
    this.#offset += length
  }

  /** Removes and returns the bytes up to `end`, as a copy; the rest moves to the front. */
  take(end = this.#offset): Buffer {
    assert(this.#begins.length === 0, 'a message is still open')
    const taken = Buffer.allocUnsafeSlow(end)
    this.#buffer.copy(taken, 0, 0, end)
    this.#buffer.copyWithin(0, end, this.#offset)
    this.#offset -= end
    if (this.#offset === 0 && this.#buffer.length > RETAINED_CAPACITY_MAX)
      this.#buffer = Buffer.allocUnsafeSlow(64 * 1024)
    return taken
  }

  /** Discards everything, including messages that an error left open. */
  reset(): void {
    this.#offset = 0
    this.#begins.length = 0
    this.#reserved.length = 0
  }

  /** Discards what was written after `length`. */
  rewind(length: number): void {
    assert(length <= this.#offset && this.#begins.length === 0, 'nothing to rewind to', length)
    this.#offset = length
  }

  #varint(value: number): void {
    const buffer = this.#buffer
    let offset = this.#offset
    let rest = value
    while (rest >= 0x8000_0000) {
      buffer[offset++] = (rest % 128) | 0x80
      rest = Math.floor(rest / 128)
    }
    while (rest >= 0x80) {
      buffer[offset++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    buffer[offset++] = rest
    this.#offset = offset
  }

  /**
   * Makes room for `needed` more bytes. Callers allow 10 bytes per varint, hence 20 for a tag and a value or length.
   */
  #reserve(needed: number): void {
    if (this.#offset + needed <= this.#buffer.length) return
    const larger = Buffer.allocUnsafeSlow(Math.max(this.#buffer.length * 2, this.#offset + needed))
    this.#buffer.copy(larger, 0, 0, this.#offset)
    this.#buffer = larger
  }
}

function varintLength(value: number): number {
  let length = 1
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 128)) length++
  return length
}
