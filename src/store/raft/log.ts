import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, NO_TERM, NO_VERSION, type Term, type Version } from '../../common/base/ids.js'
import type { CachedLog, EntryCache } from './entry-cache.js'
import type { Entry, InitialState, LogReader, SnapshotPoint } from './types.js'

/** The estimated memory overhead of an entry, excluding its payload. */
const ENTRY_BYTES = 128

/**
 * A replica's Raft log: recent entries in memory, and older ones on disk behind the `LogReader`.
 *
 * An entry is "stable" once it is both persisted and committed. Entries appended since startup stay in memory at least
 * until then. Stable entries remain cached until they are applied here and persisted by all replicas, or until the
 * node's `EntryCache` evicts them. All entries before `#first` are on disk.
 */
export class RaftLog implements CachedLog {
  readonly #reader: LogReader
  #truncated: InitialState['truncated']
  /** The index of an entry that was reported as corrupt on disk, or 0. */
  #unreadable = NO_INDEX
  readonly #entryCache: EntryCache
  /** `#entries[#head]` has the index `#first`. Earlier slots are evicted and are removed lazily. */
  #entries: Entry[] = []
  #head = 0
  #first: LogIndex
  /** The most recently evicted entry. The next append to an idle range needs its term, and should not read the disk. */
  #evictedIndex = NO_INDEX
  #evictedTerm = NO_TERM
  /** Entries up to this index are persisted and committed, so they may be evicted. It never decreases. */
  #stableIndex: LogIndex
  /** The memory used by the entries from `#first` to `#stableIndex`. */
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
    assert(initial.truncated.index <= initial.applied, 'applied index is before the start of the log', initial.applied)
    assert(initial.applied <= initial.lastIndex, 'applied index is past the end of the log', initial.applied)
    assert(
      initial.truncated.term <= initial.lastTerm,
      'log terms must not decrease',
      initial.truncated.term,
      initial.lastTerm,
    )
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

  /**
   * Entries up to this index cannot be sent to peers. It is the truncation point, or a later corrupt entry: appends
   * cannot skip an entry, so a peer that is behind a corrupt one needs a snapshot.
   */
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
    return index >= this.#first ? this.#entryAt(index).term : this.#reader.term(index)
  }

  has({ index, term }: { index: LogIndex; term: Term }): boolean {
    return index >= this.#truncated.index && index <= this.#lastIndex && this.term(index) === term
  }

  /** Returns the last index at or before `from` whose term is at most `term`, but no less than `lowerBound`. */
  findConflictByTerm({ from, term, lowerBound }: { from: LogIndex; term: Term; lowerBound: LogIndex }): LogIndex {
    let index = Math.min(from, this.#lastIndex) as LogIndex
    while (index > lowerBound && this.term(index) > term) index = (index - 1) as LogIndex
    return Math.max(index, lowerBound) as LogIndex
  }

  /**
   * Returns the entries from `from` to `to` inclusive, limited to `bytesMax` of payload but always at least one. A call
   * reads from either disk or memory, so the result may also stop where the in-memory entries begin.
   */
  read({ from, to, bytesMax }: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    assert(from <= to && to <= this.#lastIndex, 'no such entries', from, to, this.#lastIndex)
    if (from >= this.#first) return this.#slice(from, to, bytesMax)
    const lastOnDisk = Math.min(to, this.#first - 1) as LogIndex
    const entries = this.#reader.entries({ from, to: lastOnDisk, bytesMax })
    assert(entries.length > 0 && entries[0]!.index === from, 'log reader skipped an entry', from)
    return entries
  }

  /** Returns the entries from `from` to the end of the log, which must be in memory. */
  readTail(from: LogIndex): readonly Entry[] {
    assert(from >= this.#first, 'an unpersisted entry was evicted', from, this.#first)
    return this.#entries.slice(this.#slot(from))
  }

  append(entry: Entry): void {
    assert(entry.index === this.#lastIndex + 1, 'a gap in the log', entry.index, this.#lastIndex)
    assert(entry.term >= this.#lastTerm, 'log terms must not decrease', entry.term, this.#lastTerm)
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
    assert(index > this.#stableIndex, 'cannot overwrite a committed entry', index, this.#stableIndex)
    assert(index <= this.#lastIndex, 'truncation index is past the end of the log', index, this.#lastIndex)
    const previous = (index - 1) as LogIndex
    this.#lastTerm = this.term(previous)
    this.#lastIndex = previous
    this.#lastTimestamp = previous >= this.#first ? this.#entryAt(previous).timestamp : NO_VERSION
    if (index <= this.#first) {
      this.#entries = []
      this.#head = 0
      this.#first = index
    } else {
      this.#entries.length = this.#slot(index)
    }
  }

  /** Compacts the log: entries up to this position will not be read again. Ignores an already truncated position. */
  truncateTo({ index, term }: { index: LogIndex; term: Term }): void {
    if (index <= this.#truncated.index) return
    assert(this.has({ index, term }), 'truncation point is not in the log', index, term)
    this.#truncated = { index, term }
  }

  /** Empties the log, so that the next entry follows the snapshot. */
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
    for (let index = from; index <= to; index = (index + 1) as LogIndex) bytes += this.#entryAt(index).payload.length
    return bytes
  }

  /** The memory used by the in-memory entries up to `index`. */
  bytesTo(index: LogIndex): number {
    let bytes = 0
    for (let position = this.#first; position <= index; position = (position + 1) as LogIndex)
      bytes += sizeOf(this.#entryAt(position))
    return bytes
  }

  /** Marks the entries up to `index` as persisted and committed, and evicts the stable entries up to `evictTo`. */
  markStable({ index, evictTo }: { index: LogIndex; evictTo: LogIndex }): void {
    assert(index <= this.#lastIndex, 'stable index is past the end of the log', index, this.#lastIndex)
    const bytesBefore = this.#stableBytes
    for (let next = Math.max(this.#stableIndex + 1, this.#first); next <= index; next += 1) {
      this.#stableBytes += sizeOf(this.#entryAt(next as LogIndex))
    }
    if (index > this.#stableIndex) this.#stableIndex = index
    this.#evictTo(Math.min(evictTo, this.#stableIndex) as LogIndex)
    if (this.#stableBytes !== bytesBefore) this.#entryCache.setSize(this, this.#stableBytes)
  }

  release(): void {
    this.#evictTo(this.#stableIndex)
  }

  /** Removes this log from the entry cache when the replica stops. */
  close(): void {
    this.#entryCache.setSize(this, 0)
  }

  #evictTo(index: LogIndex): void {
    while (this.#first <= index && this.#head < this.#entries.length) this.#evict()
    // Shift the array only once most of it is evicted, so that eviction takes amortized constant time.
    if (this.#head * 2 > this.#entries.length) {
      this.#entries.splice(0, this.#head)
      this.#head = 0
    }
  }

  #evict(): void {
    const entry = this.#entries[this.#head]
    assert(entry !== undefined && entry.index === this.#first, 'first in-memory entry has the wrong index', this.#first)
    assert(entry.index <= this.#stableIndex, 'cannot evict an unstable entry', entry.index)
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
    let end = start + 1
    while (end < stop && bytes + this.#entries[end]!.payload.length <= bytesMax) {
      bytes += this.#entries[end]!.payload.length
      end += 1
    }
    return this.#entries.slice(start, end)
  }

  #slot(index: LogIndex): number {
    return this.#head + (index - this.#first)
  }

  #entryAt(index: LogIndex): Entry {
    const entry = this.#entries[this.#slot(index)]
    assert(entry !== undefined && entry.index === index, 'not in memory', index, this.#first, this.#lastIndex)
    return entry
  }
}

function sizeOf({ payload }: Entry): number {
  return payload.length + ENTRY_BYTES
}
