import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { isBefore } from '../../../common/base/span.js'
import type { StateRecord } from '../../kv/types.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { DbRow, StateDb } from '../types.js'
import { behind } from './empty-spans.js'
import { endOfKey, endOfStorage, recordKey, startOfKey } from './keys.js'
import { readRecord } from './read-record.js'

/** Minimum number of records read from LevelDB at once. */
const CHUNK_ROWS_MIN = 16
const CHUNK_ROWS_MAX = 256
const CHUNK_BYTES = 256 * 1024
/** The cost of reading a record, besides its size, expressed in bytes. */
const RECORD_BYTES = 512
/** If a scan skips more than this part of what a page may read, without finding anything, the empty span is remembered. */
const WORTH_KNOWING = 1 / 64

export interface Page {
  readonly storage: StorageId
  readonly span: Span
  readonly at: Version
  readonly reverse: boolean
  readonly limit: number
  readonly bytesMax: number
  readonly keysOnly: boolean
}

/**
 * `next`: the start of the remaining span (in reverse, its end); null: there is none. A page without rows can have a
 * next one.
 */
export type PageDone = (error: Error | null, rows: readonly Row[], next: Key | null) => void

export interface PageWork {
  readonly page: Page
  readonly limits: Pick<Limits, 'scanReadBytesMax' | 'hit'>
  /** The part of a span that must be read, from the side where the scan begins; the rest is known to be empty. Null: nothing. */
  rest(span: Span): Span | null
}

interface Bounds {
  readonly gte: Uint8Array
  readonly lt: Uint8Array
}

/**
 * Reads one page of a span at a version: for each key the newest record at or below `at`, without tombstones. If the
 * versions of a key fill a whole read, the scan jumps to the next key: so a key that was written a hundred thousand
 * times costs one read.
 *
 * A page ends when it is full, or has read `scanReadBytesMax`, which limits the cost of deleted records. Each page
 * covers at least one key, so repeated calls reach the end.
 */
export class PageScan {
  readonly #db: StateDb
  readonly #page: Page
  readonly #work: PageWork
  readonly #done: PageDone
  readonly #rows: Row[] = []
  #bytes = 0
  #readBytes = 0
  #passed = 0
  #hasNewer = false
  #chunkRows: number
  #bounds: Bounds
  /** Forward: the last key that was handled. Reverse: the current key, whose versions are read from the oldest one up. */
  #key: Key | null = null
  /** Reverse: the newest record of `#key` so far that is not above `at`. */
  #candidate: StateRecord | null = null

  constructor(db: StateDb, work: PageWork, done: PageDone) {
    const { page } = work
    this.#db = db
    this.#page = page
    this.#work = work
    this.#done = done
    this.#chunkRows = Math.min(Math.max(page.limit + 1, CHUNK_ROWS_MIN), CHUNK_ROWS_MAX)
    this.#bounds = this.#boundsOf(page.span)
  }

  #boundsOf(span: Span): Bounds {
    const { storage } = this.#page
    const rest = this.#work.rest(span)
    const { start, end } = rest ?? span
    const lt = end === null ? endOfStorage(storage) : startOfKey(storage, end)
    return { gte: rest === null ? lt : startOfKey(storage, start), lt }
  }

  /**
   * The scan had to read many records before it found anything, and none of them was newer than `at`: worth remembering
   * for the next scan.
   */
  get hasPassedMuch(): boolean {
    return !this.#hasNewer && this.#passed * RECORD_BYTES >= this.#work.limits.scanReadBytesMax * WORTH_KNOWING
  }

  #pass({ version }: StateRecord): void {
    if (this.#rows.length > 0) return
    this.#passed++
    if (version > this.#page.at) this.#hasNewer = true
  }

  start(): void {
    const { reverse } = this.#page
    const limit = this.#chunkRows
    this.#chunkRows = Math.min(2 * limit, CHUNK_ROWS_MAX)
    this.#db.range({ ...this.#bounds, reverse, limit, bytesMax: CHUNK_BYTES }, (error, found) => {
      if (error !== null) return this.#done(error, [], null)
      const bytes = bytesOf(found)
      const cut = found.length >= limit || bytes >= CHUNK_BYTES
      this.#readBytes += bytes + found.length * RECORD_BYTES
      const records = this.#verified(found)
      if (records === null) return
      if (reverse) this.#takeReverse(records, cut)
      else this.#takeForward(records, cut)
    })
  }

  /** Verifies every record that was read, even those that are not visible. null: one is invalid, and `done` was called. */
  #verified(found: readonly DbRow[]): StateRecord[] | null {
    try {
      return found.map(readRecord)
    } catch (damage) {
      this.#done(damage as Error, [], null)
      return null
    }
  }

  #takeForward(records: readonly StateRecord[], cut: boolean): void {
    const { storage, at } = this.#page
    let last: StateRecord | null = null
    for (const record of records) {
      last = record
      this.#pass(record)
      if (last.key === this.#key || last.version > at) continue
      this.#key = last.key
      if (!this.#maybeEmit(last)) return this.#finish(last.key)
    }
    if (last === null || !cut) return this.#finish(null)
    const isAnswered = last.key === this.#key
    const next = isAnswered ? behind(last.key) : last.key
    if (this.#isOver() && next > this.#page.span.start) return this.#finish(next)
    if (isAnswered) this.#bounds = this.#boundsOf({ start: next, end: this.#page.span.end })
    else this.#bounds = { ...this.#bounds, gte: recordKey(storage, last.key, at) }
    this.start()
  }

  #takeReverse(records: readonly StateRecord[], cut: boolean): void {
    for (const record of records) {
      if (record.key !== this.#key) {
        if (!this.#maybeEmit(this.#candidate)) return this.#finish(behind(this.#candidate!.key))
        this.#key = record.key
        this.#candidate = null
      }
      this.#pass(record)
      if (record.version <= this.#page.at) this.#candidate = record
    }
    if (cut && this.#key !== null) return this.#finishKey(this.#key)
    this.#finish(this.#maybeEmit(this.#candidate) ? null : behind(this.#candidate!.key))
  }

  /** The read ended among the versions of `key`: looks up its newest visible record and continues with the next key. */
  #finishKey(key: Key): void {
    const { storage, at } = this.#page
    const lt = endOfKey(storage, key)
    const seeks = [startOfKey(storage, key), recordKey(storage, key, at)].map((gte) => ({ gte, lt }))
    this.#db.seek(seeks, (error, found) => {
      if (error !== null) return this.#done(error, [], null)
      const records = this.#verified(found.filter((each) => each !== null))
      if (records === null) return
      const [newest] = records
      if (newest !== undefined) this.#pass(newest)
      if (!this.#maybeEmit(records.find(({ version }) => version <= at) ?? null)) return this.#finish(behind(key))
      if (this.#isOver()) return this.#finish(key)
      this.#key = null
      this.#candidate = null
      this.#bounds = this.#boundsOf({ start: this.#page.span.start, end: key })
      this.start()
    })
  }

  /** False: there is a row, but no room for it. */
  #maybeEmit(record: StateRecord | null): boolean {
    if (record === null || record.value === null) return true
    const { keysOnly, bytesMax } = this.#page
    const { key, version, codec } = record
    const value = keysOnly ? new Uint8Array() : record.value
    const bytes = key.length + value.length
    if (this.#isFull()) return false
    if (this.#rows.length > 0 && this.#bytes + bytes > bytesMax) {
      this.#work.limits.hit('scanBytesMax')
      return false
    }
    this.#rows.push({ key, version, codec, value })
    this.#bytes += bytes
    return true
  }

  #isFull(): boolean {
    return this.#rows.length >= this.#page.limit
  }

  #isOver(): boolean {
    const { limits } = this.#work
    if (this.#readBytes < limits.scanReadBytesMax) return this.#isFull()
    limits.hit('scanReadBytesMax')
    return true
  }

  #finish(next: Key | null): void {
    const { reverse, span } = this.#page
    const isLeft = next !== null && (reverse ? next > span.start : isBefore(next, span.end))
    this.#done(null, this.#rows, isLeft ? next : null)
  }
}

function bytesOf(found: readonly DbRow[]): number {
  let bytes = 0
  for (const { key, value } of found) bytes += key.length + value.length
  return bytes
}
