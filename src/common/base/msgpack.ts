/**
 * The two kinds of input that {@link checkMsgpack} validates:
 *
 * - `value`: exactly one MessagePack item, as the `msgpack` codec stores it.
 * - `frame`: a message between app hosts, which encodes objects with msgpackr's record extension and never as maps.
 */
export type MsgpackFormat = 'value' | 'frame'

/**
 * Bounds the memory of a decoded frame, in which each item may become an object. Legitimate frames stay well below the
 * limit: a frame filled with the smallest requests reaches a fifth of it.
 */
const FRAME_ITEMS_MAX = 2 ** 19
/** The extension type of the tag that marks an array as a Map (0) or a Set (1). */
export const COLLECTION_EXTENSION = 0x48
/** The extension type whose data is the content of a Node.js Buffer. A Uint8Array is stored as `bin`. */
export const BUFFER_EXTENSION = 0x49
const EXTENSIONS = { undefined: 0, record: 0x72, timestamp: 0xff }
/** The standard lengths, plus the single byte that msgpackr writes for an invalid Date. */
const TIMESTAMP_LENGTHS = [1, 4, 8, 12]

/**
 * Validates untrusted MessagePack in linear time, before it is decoded. The decoder trusts announced lengths (five bytes
 * can announce 2^32 items). It also knows extension types that other languages use differently, including references,
 * with which a few bytes can encode a cycle or an exponentially large tree.
 *
 * @throws Error with the reason, if the bytes are unsafe to decode.
 */
export function checkMsgpack(bytes: Uint8Array, format: MsgpackFormat = 'value'): void {
  new MsgpackScanner(bytes, format, null).scan()
}

/** Receives where a string's header and its UTF-8 bytes begin, and the number of those bytes. */
type StringVisitor = (string: { headerOffset: number; offset: number; length: number }) => void

/** Like {@link checkMsgpack}, and reports each string that has a length field, as all of over 31 bytes have. */
export function visitMsgpackStrings(bytes: Uint8Array, format: MsgpackFormat, visit: StringVisitor): void {
  new MsgpackScanner(bytes, format, visit).scan()
}

/** Like {@link checkMsgpack}, but returns whether the bytes pass. */
export function isSafeMsgpack(bytes: Uint8Array, format: MsgpackFormat): boolean {
  try {
    checkMsgpack(bytes, format)
    return true
  } catch {
    return false
  }
}

class MsgpackScanner {
  readonly #bytes: Uint8Array
  readonly #format: MsgpackFormat
  readonly #visitString: StringVisitor | null
  #offset = 0

  constructor(bytes: Uint8Array, format: MsgpackFormat, visitString: StringVisitor | null) {
    this.#bytes = bytes
    this.#format = format
    this.#visitString = visitString
  }

  scan(): void {
    if (this.#format === 'value') this.#scanValue()
    else this.#scanFrame()
  }

  #scanValue(): void {
    for (let pending = 1; pending > 0; pending--) pending += this.#item()
    const trailing = this.#bytes.length - this.#offset
    if (trailing > 0) throw new Error(`${trailing} bytes follow it`)
  }

  /** A record does not announce its number of fields, so the items of a frame are only counted. */
  #scanFrame(): void {
    for (let items = 0; this.#offset < this.#bytes.length; items++) {
      if (items > FRAME_ITEMS_MAX) throw new Error(`it has more than ${FRAME_ITEMS_MAX} items`)
      this.#item()
    }
  }

  /** Skips one scalar, or the header of an array or map. Returns the number of nested items that follow. */
  #item(): number {
    const code = this.#uint(1)
    if (code < 0x80 || code >= 0xe0) return 0 // fixint
    if (code < 0x90) return this.#map(code & 0x0f) // fixmap
    if (code < 0xa0) return this.#array(code & 0x0f) // fixarray
    if (code < 0xc0) return this.#skip(code & 0x1f) // fixstr
    if (code === 0xc1) throw new Error('it contains the reserved type 0xc1')
    if (code < 0xc4) return 0 // nil, false, true
    if (code < 0xc7) return this.#skip(this.#uint(1 << (code - 0xc4))) // bin
    if (code < 0xca) return this.#extension(code, this.#uint(1 << (code - 0xc7))) // ext
    if (code < 0xd4) return this.#skip(1 << (code & 3)) // float, uint, int
    if (code < 0xd9) return this.#extension(code, 1 << (code - 0xd4)) // fixext
    if (code < 0xdc) return this.#string(1 << (code - 0xd9)) // str
    const count = this.#uint(code % 2 === 0 ? 2 : 4)
    return code < 0xde ? this.#array(count) : this.#map(count) // array, map
  }

  /**
   * Returns how many items of an array remain to be scanned. A Map or Set is stored as an array whose first item is a
   * three-byte tag. That tag is skipped here, because `#extension` rejects it in any other position.
   */
  #array(items: number): number {
    const bytes = this.#bytes
    const at = this.#offset
    const hasTag = items > 0 && bytes[at] === 0xd4 && bytes[at + 1] === COLLECTION_EXTENSION && bytes[at + 2]! <= 1
    if (!hasTag || this.#format === 'frame') return items
    this.#skip(3)
    return items - 1
  }

  #string(lengthBytes: number): 0 {
    const headerOffset = this.#offset - 1
    const length = this.#uint(lengthBytes)
    this.#visitString?.({ headerOffset, offset: this.#offset, length })
    return this.#skip(length)
  }

  #map(pairs: number): number {
    if (this.#format === 'frame') throw new Error('a frame must not contain maps')
    return 2 * pairs
  }

  /** Skips an allowed extension, and throws for any other. 0xd4 is "fixext 1", an extension with one data byte. */
  #extension(code: number, length: number): 0 {
    const type = this.#uint(1)
    const isRecord = type === EXTENSIONS.record && this.#format === 'frame'
    if (code === 0xd4 && isRecord) return this.#recordDefinition()
    if (code === 0xd4 && type === EXTENSIONS.undefined) return this.#skip(length)
    if (type === EXTENSIONS.timestamp && TIMESTAMP_LENGTHS.includes(length)) return this.#skip(length)
    if (type === BUFFER_EXTENSION && this.#format === 'value') return this.#skip(length)
    throw new Error(`extension ${(type << 24) >> 24} differs between languages`)
  }

  /**
   * Skips the id of a new kind of record, and checks the array of field names that follows. Every record of that kind
   * shares the names, so with a long one, a small frame would become huge when it is logged or encoded again.
   */
  #recordDefinition(): 0 {
    this.#skip(1)
    const namesOffset = this.#offset
    const header = this.#uint(1)
    if (header >> 4 !== 0x9 && header !== 0xdc) throw new Error('a record has no array of field names')
    const count = header === 0xdc ? this.#uint(2) : header & 0x0f
    for (let name = 0; name < count; name++) {
      const code = this.#uint(1)
      if (code < 0xa0 || code >= 0xc0) throw new Error('a field name is not a string of at most 31 bytes')
      this.#skip(code & 0x1f)
    }
    // The names are scanned once more, so that they count as items.
    this.#offset = namesOffset
    return 0
  }

  #skip(length: number): 0 {
    this.#offset += length
    if (this.#offset > this.#bytes.length) throw new Error('it is truncated')
    return 0
  }

  #uint(length: number): number {
    this.#skip(length)
    let value = 0
    for (let offset = this.#offset - length; offset < this.#offset; offset++) value = 256 * value + this.#bytes[offset]!
    return value
  }
}
