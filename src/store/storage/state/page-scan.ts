import type { Span } from '../../../common/base/descriptor.js'
import { type Key, NO_VERSION, type StorageId, type Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { isBefore } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { StateRecord } from '../../kv/types.js'
import type { DbRow, KeyBounds, StateDb } from '../types.js'
import { EmptySpanFinder } from './empty-span-finder.js'
import { type EmptySpan, type EmptySpans, nextKey } from './empty-spans.js'
import { KeySeeker, spanBeyond } from './key-seeker.js'
import { endOfStorage, recordKey, startOfKey } from './keys.js'
import { readRecord } from './read-record.js'

/** Minimum number of records read from LevelDB at once. */
const CHUNK_ROWS_MIN = 16
/** Each chunk costs an iterator and two trips to the thread pool, and takes up to about 5 ms of the event loop. */
const CHUNK_ROWS_MAX = 1_024
/** The first chunk of a large page has only this many records, in case they are mostly old versions. */
const FIRST_CHUNK_ROWS_MAX = 128
const CHUNK_BYTES = 256 * 1024
/** The cost of reading a record, besides its size, expressed in bytes. */
const RECORD_BYTES = 512
/** A seek costs as much as reading this many consecutive records. */
const SEEK_RECORDS = 4
/** A scan seeks from key to key once the records that it passes over cost this much for each key. */
const PASSED_BYTES_PER_KEY_MAX = 2 * SEEK_RECORDS * RECORD_BYTES
/** Seeks do not show how many versions they skip, so a chunk is read again after this many keys, and then ever more rarely. */
const SEEK_KEYS_MIN = 16
const SEEK_KEYS_GROWTH = 8
/** An empty span is cached if crossing it costs at least this fraction of a page's read budget. */
const EMPTY_SPAN_COST_MIN = 1 / 64

export interface ScanPageRequest {
  readonly storage: StorageId
  readonly span: Span
  /** The MVCC version at which to read. */
  readonly at: Version
  readonly reverse: boolean
  readonly limit: number
  readonly bytesMax: number
  readonly keysOnly: boolean
}

/**
 * `next` is the start of the remaining span (its end, in reverse), or null if nothing remains. Even an empty page can
 * have a `next`.
 */
export type PageCallback = (error: Error | null, rows: readonly Row[], next: Key | null) => void

export interface PageWork {
  readonly page: ScanPageRequest
  readonly limits: Pick<Limits, 'scanReadBytesMax' | 'hit'>
  readonly emptySpans: Pick<EmptySpans, 'trim'>
}

/**
 * Reads one page of a span at a version: for each key the newest record at or below `at`, without tombstones. It reads
 * consecutive records in chunks. Where those are mostly other versions, it seeks from key to key instead, so that its
 * cost does not depend on how often the keys were written.
 *
 * A page ends when it is full, or has read `scanReadBytesMax`, which limits the cost of deleted records. Each page
 * covers at least one key, so repeated calls reach the end.
 */
export class PageScan {
  readonly #db: StateDb
  readonly #page: ScanPageRequest
  readonly #work: PageWork
  readonly #done: PageCallback
  readonly #rows: Row[] = []
  #bytes = 0
  #newest = NO_VERSION
  #readBytes = 0
  readonly #finder: EmptySpanFinder
  #chunkRows: number
  /** How many keys to find by seeks after the last chunk. */
  #seekKeys = 0
  #bounds: KeyBounds
  /**
   * In a forward scan, the last key that was resolved. In a reverse scan, the current key, whose versions arrive oldest
   * first.
   */
  #key: Key | null = null
  /** In a reverse scan, the newest record of `#key` seen so far with version <= `at`. */
  #candidate: StateRecord | null = null

  constructor(db: StateDb, work: PageWork, done: PageCallback) {
    const { page } = work
    this.#db = db
    this.#page = page
    this.#work = work
    this.#done = done
    const recordsMin = (work.limits.scanReadBytesMax * EMPTY_SPAN_COST_MIN) / RECORD_BYTES
    this.#finder = new EmptySpanFinder({ ...page, recordsMin })
    this.#bounds = this.#boundsOf(page.span)
    this.#chunkRows = Math.min(Math.max(page.limit + 1, CHUNK_ROWS_MIN), CHUNK_ROWS_MAX)
  }

  #boundsOf(span: Span): KeyBounds {
    const { storage } = this.#page
    const rest = this.#skipEmpty(span)
    const { start, end } = rest ?? span
    const lt = end === null ? endOfStorage(storage) : startOfKey(storage, end)
    return { gte: rest === null ? lt : startOfKey(storage, start), lt }
  }

  /** Trims known empty spans off the side where reading continues. Returns null if nothing is left to read. */
  #skipEmpty(span: Span): Span | null {
    const { storage, at, reverse } = this.#page
    const trimmed = this.#work.emptySpans.trim({ storage, span, at, reverse })
    if (trimmed === null) return span
    const { rest, since } = trimmed
    // The last chunk has run into this span, and a large one would run far into the next.
    this.#chunkRows = CHUNK_ROWS_MIN
    this.#newest = maxVersion(this.#newest, since)
    if (reverse) this.#finder.onJump({ from: span.end, to: rest === null ? span.start : rest.end })
    else this.#finder.onJump({ from: span.start, to: rest === null ? span.end : rest.start })
    return rest
  }

  /** The spans that the finished scan has found empty, and that are worth caching. */
  get emptySpans(): readonly EmptySpan[] {
    return this.#finder.found
  }

  /** The highest version among the page's rows, and the tombstones that it has passed. */
  get newest(): Version {
    return this.#newest
  }

  /** Reads and processes the next chunk. Chunks double in size, so that a small page reads little. */
  start(): void {
    const { reverse } = this.#page
    const affordable = Math.ceil((this.#work.limits.scanReadBytesMax - this.#readBytes) / RECORD_BYTES)
    const wanted = Math.min(this.#chunkRows, Math.max(affordable, CHUNK_ROWS_MIN))
    const limit = this.#readBytes === 0 ? Math.min(wanted, FIRST_CHUNK_ROWS_MAX) : wanted
    this.#chunkRows = limit < wanted ? Math.max(wanted - limit, CHUNK_ROWS_MIN) : Math.min(2 * limit, CHUNK_ROWS_MAX)
    const { gte, lt } = this.#bounds
    this.#db.range({ gte, lt, reverse, limit, bytesMax: CHUNK_BYTES }, (error, rows) => {
      if (error !== null) return this.#done(error, [], null)
      const bytes = bytesOf(rows)
      const hasMore = rows.length >= limit || bytes >= CHUNK_BYTES
      const cost = bytes + rows.length * RECORD_BYTES
      this.#readBytes += cost
      const records = this.#decode(rows)
      if (records === null) return
      // If one key filled half of the chunk, seeking past old versions is cheaper than reading more of them.
      if (records[records.length >> 1]?.key === records.at(-1)?.key) this.#chunkRows = CHUNK_ROWS_MIN
      this.#seekKeys = isWasteful(records, cost) ? Math.max(SEEK_KEYS_MIN, SEEK_KEYS_GROWTH * this.#seekKeys) : 0
      if (reverse) this.#processReverse(records, hasMore)
      else this.#processForward(records, hasMore)
    })
  }

  /** Verifies and decodes every row, visible or not. If one is invalid, passes the error to `done` and returns null. */
  #decode(rows: readonly DbRow[]): StateRecord[] | null {
    try {
      return rows.map(readRecord)
    } catch (error) {
      this.#done(error as Error, [], null)
      return null
    }
  }

  #processForward(records: readonly StateRecord[], hasMore: boolean): void {
    const { storage, at } = this.#page
    let last: StateRecord | null = null
    for (const record of records) {
      last = record
      this.#finder.onRecord(record)
      if (last.key === this.#key || last.version > at) continue
      this.#key = last.key
      if (!this.#maybeEmit(last)) return this.#finish(last.key)
    }
    if (last === null || !hasMore) return this.#finish(null)
    // The chunk may have ended among the versions of one key. If that key's visible version was found ("resolved"),
    // skip its older versions. Otherwise all its versions so far were too new, so jump to version `at`.
    const isResolved = last.key === this.#key
    const next = isResolved ? nextKey(last.key) : last.key
    if (this.#shouldStop() && next > this.#page.span.start) return this.#finish(next)
    const span = { start: next, end: this.#page.span.end }
    if (this.#seekKeys > 0)
      return this.#seek(new KeySeeker(this.#db, this.#page, [{ kind: 'unread', span, previous: null }]), this.#seekKeys)
    if (isResolved) this.#bounds = this.#boundsOf(span)
    else this.#bounds = { ...this.#bounds, gte: recordKey(storage, last.key, at) }
    this.start()
  }

  #processReverse(records: readonly StateRecord[], hasMore: boolean): void {
    for (const record of records) {
      if (record.key !== this.#key) {
        if (!this.#maybeEmit(this.#candidate)) return this.#finish(nextKey(this.#candidate!.key))
        this.#key = record.key
        this.#candidate = null
      }
      this.#finder.onRecord(record)
      if (record.version <= this.#page.at) this.#candidate = record
    }
    if (hasMore && this.#key !== null) return this.#finishKey(this.#key)
    this.#finish(this.#maybeEmit(this.#candidate) ? null : nextKey(this.#candidate!.key))
  }

  /** A reverse read has ended among the versions of `key`, so at least that key needs a seek. */
  #finishKey(key: Key): void {
    const seeker = new KeySeeker(this.#db, this.#page, [
      { kind: 'found', key },
      { kind: 'unread', span: spanBeyond(this.#page.span, key, this.#page), previous: key },
    ])
    this.#seek(seeker, Math.max(1, this.#seekKeys))
  }

  /** Adds the next `keysMax` keys to the page, and then continues with chunks. */
  #seek(seeker: KeySeeker, keysMax: number): void {
    const { reverse, limit } = this.#page
    seeker.advance(Math.min(keysMax, limit - this.#rows.length + 1), (error, { seeks, bytes }) => {
      if (error !== null) return this.#done(error, [], null)
      this.#readBytes += bytes + seeks * SEEK_RECORDS * RECORD_BYTES
      let keysLeft = keysMax
      for (let found = seeker.take(); found !== null; found = seeker.take()) {
        const { key, newest, visible } = found
        if (newest !== null) this.#finder.onRecord(newest, SEEK_RECORDS)
        if (!this.#maybeEmit(visible)) return this.#finish(reverse ? nextKey(key) : key)
        if (this.#shouldStop()) return this.#finish(reverse ? key : nextKey(key))
        keysLeft--
        if (keysLeft === 0) return this.#readBeyond(key)
      }
      if (seeker.isDone) this.#finish(null)
      else this.#seek(seeker, keysLeft)
    })
  }

  #readBeyond(key: Key): void {
    this.#key = null
    this.#candidate = null
    if (this.#seekKeys > 0) this.#chunkRows = CHUNK_ROWS_MIN
    this.#bounds = this.#boundsOf(spanBeyond(this.#page.span, key, this.#page))
    this.start()
  }

  /** Adds the record to the page unless it is absent or a tombstone. Returns false if it does not fit. */
  #maybeEmit(record: StateRecord | null): boolean {
    if (record !== null) this.#finder.onVisible(record)
    if (record?.value === null) this.#newest = maxVersion(this.#newest, record.version)
    if (record === null || record.value === null) return true
    const { keysOnly, bytesMax } = this.#page
    const { key, version, codec, expiresAt } = record
    const value = keysOnly ? new Uint8Array() : record.value
    const bytes = key.length + value.length
    if (this.#isFull()) return false
    if (this.#rows.length > 0 && this.#bytes + bytes > bytesMax) {
      this.#work.limits.hit('scanBytesMax')
      return false
    }
    this.#rows.push({ key, version, codec, value, expiresAt })
    this.#bytes += bytes
    this.#newest = maxVersion(this.#newest, version)
    return true
  }

  #isFull(): boolean {
    return this.#rows.length >= this.#page.limit
  }

  #shouldStop(): boolean {
    const { limits } = this.#work
    if (this.#readBytes < limits.scanReadBytesMax) return this.#isFull()
    limits.hit('scanReadBytesMax')
    return true
  }

  #finish(next: Key | null): void {
    const { reverse, span } = this.#page
    const hasRemainder = next !== null && (reverse ? next > span.start : isBefore(next, span.end))
    const far = reverse ? span.start : span.end
    this.#finder.onEnd(hasRemainder ? next : far)
    this.#done(null, this.#rows, hasRemainder ? next : null)
  }
}

/** Whether seeks would have been clearly cheaper than a chunk that has cost `cost` bytes. */
function isWasteful(records: readonly StateRecord[], cost: number): boolean {
  let keys = 0
  for (let at = 0; at < records.length; at++) if (records[at]!.key !== records[at + 1]?.key) keys++
  return keys < records.length && cost * (1 - keys / records.length) >= keys * PASSED_BYTES_PER_KEY_MAX
}

function bytesOf(rows: readonly DbRow[]): number {
  let bytes = 0
  for (const { key, value } of rows) bytes += key.length + value.length
  return bytes
}
