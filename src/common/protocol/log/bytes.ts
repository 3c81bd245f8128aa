import { assert } from '../../base/assert.js'
import { CorruptionError } from './errors.js'

const TWO_32 = 0x1_0000_0000

/** For strings shorter than this a loop is faster than a call of `latin1Write`, which crosses into C++. */
const SHORT_STRING = 24

/** Writes an integer below 2^53 as seven bytes, big endian. */
export function writeUint56(bytes: Uint8Array, offset: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  const low = value >>> 0
  bytes[offset] = high >>> 16
  bytes[offset + 1] = high >>> 8
  bytes[offset + 2] = high
  bytes[offset + 3] = low >>> 24
  bytes[offset + 4] = low >>> 16
  bytes[offset + 5] = low >>> 8
  bytes[offset + 6] = low
}

/** Reads what writeUint56 wrote. */
export function readUint56(bytes: Uint8Array, offset: number): number {
  const high = (bytes[offset]! << 16) | (bytes[offset + 1]! << 8) | bytes[offset + 2]!
  const low =
    ((bytes[offset + 3]! << 24) | (bytes[offset + 4]! << 16) | (bytes[offset + 5]! << 8) | bytes[offset + 6]!) >>> 0
  return high * TWO_32 + low
}

/**
 * Encodes the binary formats of the Raft log and the disk, by appending to one growing buffer. Reuse a writer for many
 * encodings, so that a hot path allocates only the result.
 */
export class ByteWriter {
  #bytes = Buffer.allocUnsafeSlow(4096)
  #length = 0

  get length(): number {
    return this.#length
  }

  /** The bytes written so far. Valid only until the next write. */
  view(): Buffer {
    return this.#bytes.subarray(0, this.#length)
  }

  /** A copy of the bytes written so far. */
  copy(): Uint8Array {
    const result = new Uint8Array(this.#length)
    result.set(this.view())
    return result
  }

  reset(): void {
    this.#length = 0
  }

  reserve(count: number): void {
    const needed = this.#length + count
    if (needed <= this.#bytes.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.#bytes.length))
    grown.set(this.view())
    this.#bytes = grown
  }

  uint8(value: number): void {
    this.reserve(1)
    this.#bytes[this.#length++] = value
  }

  uint32(value: number): void {
    this.reserve(4)
    this.#length = this.#bytes.writeUInt32BE(value, this.#length)
  }

  /** Overwrites four bytes written before. */
  patchUint32(offset: number, value: number): void {
    this.#bytes.writeUInt32BE(value, offset)
  }

  uint56(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'not an integer of 53 bits', value)
    this.reserve(7)
    writeUint56(this.#bytes, this.#length, value)
    this.#length += 7
  }

  /** Writes an integer below 2^53 as LEB128. */
  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'not an integer of 53 bits', value)
    this.reserve(8)
    let rest = value
    while (rest >= 0x80) {
      this.#bytes[this.#length++] = (rest & 0x7f) | 0x80
      rest = rest < TWO_32 ? rest >>> 7 : Math.floor(rest / 128)
    }
    this.#bytes[this.#length++] = rest
  }

  /** Writes bytes with a length prefix. */
  blob(value: Uint8Array): void {
    this.varint(value.length)
    this.reserve(value.length)
    this.#bytes.set(value, this.#length)
    this.#length += value.length
  }

  /** Writes a binary string (characters up to U+00FF) with a length prefix, one byte per character. */
  binary(value: string): void {
    this.varint(value.length)
    this.reserve(value.length)
    if (value.length < SHORT_STRING) {
      let offset = this.#length
      for (let i = 0; i < value.length; i++) this.#bytes[offset++] = value.charCodeAt(i)
      this.#length = offset
    } else {
      this.#length += this.#bytes.write(value, this.#length, 'latin1')
    }
  }

  /** Writes a string as UTF-8 with a length prefix. */
  text(value: string): void {
    this.blob(Buffer.from(value, 'utf8'))
  }
}

/** Reads the encoding of ByteWriter. Reading past the end throws CorruptionError. */
export class ByteReader {
  readonly #bytes: Buffer
  readonly #end: number
  #offset: number

  constructor(bytes: Uint8Array, offset = 0, end = bytes.length) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#offset = offset
    this.#end = end
  }

  get remaining(): number {
    return this.#end - this.#offset
  }

  uint8(): number {
    return this.#bytes[this.#take(1)]!
  }

  uint32(): number {
    return this.#bytes.readUInt32BE(this.#take(4))
  }

  uint56(): number {
    const value = readUint56(this.#bytes, this.#take(7))
    if (value > Number.MAX_SAFE_INTEGER) throw new CorruptionError('an integer is over 53 bits')
    return value
  }

  varint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8; i++) {
      const byte = this.#bytes[this.#take(1)]!
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break
        return value
      }
      scale *= 128
    }
    throw new CorruptionError('an integer is over 53 bits')
  }

  /** Reads length-prefixed bytes, and returns a view into the source. */
  blobView(): Uint8Array {
    return this.bytesView(this.varint())
  }

  /** Reads length-prefixed bytes, and returns a copy. */
  blobCopy(): Uint8Array {
    return new Uint8Array(this.blobView())
  }

  /** A view of the next `length` bytes of the source. */
  bytesView(length: number): Uint8Array {
    const offset = this.#take(length)
    return this.#bytes.subarray(offset, offset + length)
  }

  binary(): string {
    const length = this.varint()
    const offset = this.#take(length)
    return this.#bytes.toString('latin1', offset, offset + length)
  }

  text(): string {
    const length = this.varint()
    const offset = this.#take(length)
    return this.#bytes.toString('utf8', offset, offset + length)
  }

  /**
   * Reads the length of a list. Every item takes at least one byte, so a corrupt length can be rejected before anything
   * is allocated.
   */
  count(): number {
    const count = this.varint()
    if (count > this.remaining) throw new CorruptionError(`a count of ${count} in ${this.remaining} bytes`)
    return count
  }

  #take(length: number): number {
    const offset = this.#offset
    if (length > this.#end - offset)
      throw new CorruptionError(`the bytes end ${length - (this.#end - offset)} too early`)
    this.#offset = offset + length
    return offset
  }
}
