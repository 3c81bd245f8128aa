import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, NO_TERM, NO_VERSION, type Term, type Version } from '../../common/base/ids.js'
import type { CachedLog, EntryCache } from './entry-cache.js'
import type { Entry, InitialState, LogReader, SnapshotPoint } from './types.js'

/** Estimated memory of an entry besides its payload, in bytes. */
const ENTRY_BYTES = 128

/**
 * The replica's log as the core sees it: a tail in memory, and older entries behind the LogReader.
 *
 * In memory are all entries appended since the start that are not yet both persisted and committed, and as many of the
 * others that somebody may still read as `Tails` has room for. Entries before `#first` are on disk: they were there at
 * the start, or are durable and will never be replaced.
 */
export class RaftLog implements CachedLog {
  readonly #reader: LogReader
  #truncated: InitialState['truncated']
  #unreadable = NO_INDEX
  readonly #entryCache: EntryCache
  /** Slots before #head are evicted; #head is the entry at #first. */
  #entries: Entry[] = []
  #head = 0
  #first: LogIndex
  /** The entry evicted last, which is committed: an append to an idle range needs its term. */
  #evictedIndex = NO_INDEX
  #evictedTerm = NO_TERM
  /** Entries up to here are persisted and committed, and may be evicted. Never falls. */
  #stableIndex: LogIndex
  /** Memory of the entries #first..#settled. */
  #stableBytes = 0
  #lastIndex: LogIndex
  #lastTerm: Term
  #lastTimestamp: Version

  constructor(initial: InitialState, reader: LogReader, entryCache: EntryCache) {
    this.#reader = reader
    this.#truncated = initial.truncated
    this.#entryCache = entryCache
    this.#lastIndex = initial.lastIndex
    this.#lastTerm = initial.lastTerm
    this.#lastTimestamp = initial.lastTimestamp
    this.#first = (initial.lastIndex + 1) as LogIndex
    this.#stableIndex = initial.applied
    assert(initial.truncated.index <= initial.applied, 'applied lies before the start of the log', initial.applied)
    assert(initial.applied <= initial.lastIndex, 'applied lies behind the end of the log', initial.applied)
    assert(initial.truncated.term <= initial.lastTerm, 'terms go back', initial.truncated.term, initial.lastTerm)
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get lastTerm(): Term {
    return this.#lastTerm
  }

  get lastTimestamp(): Version {
    return this.#lastTimestamp
  }

  /** The last truncated entry; its term is still known. */
  get truncated(): InitialState['truncated'] {
    return this.#truncated
  }

  /** Entries up to here can't be sent: they were truncated, or their payload on disk is damaged. */
  get unsendable(): LogIndex {
    return Math.max(this.#truncated.index, this.#unreadable) as LogIndex
  }

  set unreadable(index: LogIndex) {
    this.#unreadable = index
  }

  /** Lowest index held in memory; lastIndex + 1 when nothing is. */
  get firstInMemory(): LogIndex {
    return this.#first
  }

  /** Term of an entry between the truncation point and the last one; 0 at index 0. */
  term(index: LogIndex): Term {
    assert(index <= this.#lastIndex, 'no such entry', index, this.#lastIndex)
    assert(index >= this.#truncated.index, 'this entry was truncated', index, this.#truncated.index)
    if (index === this.#lastIndex) return this.#lastTerm
    if (index === this.#truncated.index) return this.#truncated.term
    if (index === this.#evictedIndex) return this.#evictedTerm
    return index >= this.#first ? this.#at(index).term : this.#reader.term(index)
  }

  has({ index, term }: { index: LogIndex; term: Term }): boolean {
    return index >= this.#truncated.index && index <= this.#lastIndex && this.term(index) === term
  }

  /** The last index at or before `from` whose term is at most `term`; `floor` if there is none above it. */
  findConflictByTerm({ from, term, lowerBound }: { from: LogIndex; term: Term; lowerBound: LogIndex }): LogIndex {
    let index = Math.min(from, this.#lastIndex) as LogIndex
    while (index > lowerBound && this.term(index) > term) index = (index - 1) as LogIndex
    return Math.max(index, lowerBound) as LogIndex
  }

  /**
   * Entries from..to, at least one, cut off once `bytesMax` of payload is reached. A call reads either from memory or
   * from disk, so it may also end where the part in memory begins.
   */
  read({ from, to, bytesMax }: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    assert(from <= to && to <= this.#lastIndex, 'no such entries', from, to, this.#lastIndex)
    if (from >= this.#first) return this.#slice(from, to, bytesMax)
    const lastOnDisk = Math.min(to, this.#first - 1) as LogIndex
    const entries = this.#reader.entries({ from, to: lastOnDisk, bytesMax })
    assert(entries.length > 0 && entries[0]!.index === from, 'the log reader left out an entry', from)
    return entries
  }

  /** Entries from..last, which must be in memory. */
  readTail(from: LogIndex): readonly Entry[] {
    assert(from >= this.#first, 'an entry that is not persisted left the memory', from, this.#first)
    return this.#entries.slice(this.#slot(from))
  }

  /** Adds one entry behind the last. */
  append(entry: Entry): void {
    assert(entry.index === this.#lastIndex + 1, 'a gap in the log', entry.index, this.#lastIndex)
    assert(entry.term >= this.#lastTerm, 'terms go back', entry.term, this.#lastTerm)
    assert(entry.timestamp > this.#lastTimestamp, 'timestamps must increase', entry.timestamp, this.#lastTimestamp)
    this.#entries.push(entry)
    this.#lastIndex = entry.index
    this.#lastTerm = entry.term
    this.#lastTimestamp = entry.timestamp
  }

  /**
   * Drops all entries from `index` on. The caller appends at least one right afterwards: until then the last timestamp
   * may be unknown.
   */
  truncateFrom(index: LogIndex): void {
    assert(index > this.#stableIndex, 'a committed entry is replaced', index, this.#stableIndex)
    assert(index <= this.#lastIndex, 'there is nothing to replace', index, this.#lastIndex)
    const previous = (index - 1) as LogIndex
    this.#lastTerm = this.term(previous)
    this.#lastIndex = previous
    this.#lastTimestamp = previous >= this.#first ? this.#at(previous).timestamp : NO_VERSION
    if (index <= this.#first) {
      this.#entries = []
      this.#head = 0
      this.#first = index
    } else {
      this.#entries.length = this.#slot(index)
    }
  }

  /** Entries at or below `point` will not be read again. A lower point than before is ignored. */
  truncateTo({ index, term }: { index: LogIndex; term: Term }): void {
    if (index <= this.#truncated.index) return
    assert(this.has({ index, term }), 'truncated at a place that is not in the log', index, term)
    this.#truncated = { index, term }
  }

  /** Empties the log; the next entry follows `point`. */
  restart({ index, term, timestamp }: SnapshotPoint): void {
    this.#truncated = { index, term }
    this.#lastIndex = index
    this.#lastTerm = term
    this.#lastTimestamp = timestamp
    this.#entries = []
    this.#head = 0
    this.#first = (index + 1) as LogIndex
    this.#stableIndex = index
    this.#stableBytes = 0
    this.#entryCache.setSize(this, 0)
  }

  /** Payload bytes of entries from..to, which must be in memory. */
  payloadBytes({ from, to }: { from: LogIndex; to: LogIndex }): number {
    let bytes = 0
    for (let index = from; index <= to; index = (index + 1) as LogIndex) bytes += this.#at(index).payload.length
    return bytes
  }

  /** Memory of the entries up to `index`, in bytes. */
  bytesTo(index: LogIndex): number {
    let bytes = 0
    for (let at = this.#first; at <= index; at = (at + 1) as LogIndex) bytes += sizeOf(this.#at(at))
    return bytes
  }

  /** Entries up to `index` are persisted and committed. Those up to `done` will not be read again. */
  markStable({ index, evictTo }: { index: LogIndex; evictTo: LogIndex }): void {
    assert(index <= this.#lastIndex, 'settled behind the end of the log', index, this.#lastIndex)
    const bytesBefore = this.#stableBytes
    for (let next = Math.max(this.#stableIndex + 1, this.#first); next <= index; next += 1) {
      this.#stableBytes += sizeOf(this.#at(next as LogIndex))
    }
    if (index > this.#stableIndex) this.#stableIndex = index
    this.#evictTo(Math.min(evictTo, this.#stableIndex) as LogIndex)
    if (this.#stableBytes !== bytesBefore) this.#entryCache.setSize(this, this.#stableBytes)
  }

  release(): void {
    this.#evictTo(this.#stableIndex)
  }

  /** Frees the memory: the replica has stopped. */
  close(): void {
    this.#entryCache.setSize(this, 0)
  }

  #evictTo(index: LogIndex): void {
    while (this.#first <= index && this.#head < this.#entries.length) this.#evict()
    if (this.#head * 2 > this.#entries.length) {
      this.#entries.splice(0, this.#head)
      this.#head = 0
    }
  }

  #evict(): void {
    const entry = this.#entries[this.#head]
    assert(entry !== undefined && entry.index === this.#first, 'the tail lost count', this.#first)
    assert(entry.index <= this.#stableIndex, 'an entry that is still needed is evicted', entry.index)
    this.#stableBytes -= sizeOf(entry)
    this.#evictedIndex = entry.index
    this.#evictedTerm = entry.term
    this.#head += 1
    this.#first = (this.#first + 1) as LogIndex
  }

  #slice(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    const start = this.#slot(from)
    const stop = this.#slot(to) + 1
    let bytes = this.#entries[start]!.payload.length
    let close = start + 1
    while (close < stop && bytes + this.#entries[close]!.payload.length <= bytesMax) {
      bytes += this.#entries[close]!.payload.length
      close += 1
    }
    return this.#entries.slice(start, close)
  }

  #slot(index: LogIndex): number {
    return this.#head + (index - this.#first)
  }

  #at(index: LogIndex): Entry {
    const entry = this.#entries[this.#slot(index)]
    assert(entry !== undefined && entry.index === index, 'not in memory', index, this.#first, this.#lastIndex)
    return entry
  }
}

function sizeOf({ payload }: Entry): number {
  return payload.length + ENTRY_BYTES
}
