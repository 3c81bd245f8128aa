import { assert } from '../../../common/base/assert.js'

/** Where a Raft entry is stored in the WAL, and its term. */
export interface EntryLocation {
  readonly segment: number
  /** Offset of the record's header in the segment. */
  readonly offset: number
  /** Size of the payload. */
  readonly length: number
  readonly term: number
}

/** The 32-bit words per entry: segment, offset, length, and the low and high halves of the term. */
const WORDS = 5
const CAPACITY_MIN = 16

/**
 * Maps the consecutive indexes of one range's Raft entries to their locations in the WAL. It is a ring buffer in a
 * single typed array, using 20 bytes per entry.
 */
export class EntryLocationTable {
  /** The index of the first entry. Meaningless while the table is empty. */
  #first = 1
  #size = 0
  /** The position of the first entry in the ring, counted in entries. */
  #head = 0
  #words = new Uint32Array(0)

  get size(): number {
    return this.#size
  }

  get first(): number {
    return this.#first
  }

  get last(): number {
    return this.#first + this.#size - 1
  }

  /** Appends the next entry's location. An empty table accepts any index. */
  push(index: number, location: EntryLocation): void {
    if (this.#size === 0) this.#first = index
    assert(index === this.#first + this.#size, 'entry indexes must be consecutive', this.#first, this.#size, index)
    if (this.#size === this.#capacity) this.#resize(Math.max(CAPACITY_MIN, this.#capacity * 2))
    this.#write(this.#slot(this.#size), location)
    this.#size += 1
  }

  get(index: number): EntryLocation {
    const offset = this.#offsetOf(index)
    const words = this.#words
    return { segment: words[offset]!, offset: words[offset + 1]!, length: words[offset + 2]!, term: this.#term(offset) }
  }

  term(index: number): number {
    return this.#term(this.#offsetOf(index))
  }

  /** Replaces the location of an existing entry. */
  set(index: number, location: EntryLocation): void {
    this.#write(this.#offsetOf(index), location)
  }

  /** Removes the last entry and returns its location. */
  popLast(): EntryLocation {
    const location = this.get(this.last)
    this.#size -= 1
    this.#maybeShrink()
    return location
  }

  /** Removes the first entry and returns its location. */
  popFirst(): EntryLocation {
    const location = this.get(this.#first)
    this.#head = (this.#head + 1) % this.#capacity
    this.#first += 1
    this.#size -= 1
    this.#maybeShrink()
    return location
  }

  get #capacity(): number {
    return this.#words.length / WORDS
  }

  #write(offset: number, location: EntryLocation): void {
    this.#words[offset] = location.segment
    this.#words[offset + 1] = location.offset
    this.#words[offset + 2] = location.length
    this.#words[offset + 3] = location.term >>> 0
    this.#words[offset + 4] = Math.floor(location.term / 2 ** 32)
  }

  #slot(position: number): number {
    return ((this.#head + position) % this.#capacity) * WORDS
  }

  #offsetOf(index: number): number {
    const position = index - this.#first
    assert(position >= 0 && position < this.#size, 'the WAL does not hold this entry', index, this.#first, this.#size)
    return this.#slot(position)
  }

  #term(offset: number): number {
    const low = this.#words[offset + 3]!
    const high = this.#words[offset + 4]!
    // Skip the multiplication for terms that fit in 32 bits. V8 would store its result as a heap-allocated double
    // instead of a small integer, and do the same in every object that the term is copied to.
    return high === 0 ? low : high * 2 ** 32 + low
  }

  #maybeShrink(): void {
    if (this.#capacity > CAPACITY_MIN && this.#size * 4 < this.#capacity) {
      this.#resize(Math.max(CAPACITY_MIN, this.#capacity / 2))
    }
  }

  #resize(capacity: number): void {
    const words = new Uint32Array(capacity * WORDS)
    const start = this.#head * WORDS
    const beforeWrap = this.#words.subarray(start, Math.min(this.#words.length, start + this.#size * WORDS))
    words.set(beforeWrap)
    words.set(this.#words.subarray(0, this.#size * WORDS - beforeWrap.length), beforeWrap.length)
    this.#words = words
    this.#head = 0
  }
}
