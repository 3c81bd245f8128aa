import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId, Term, Version } from '../../../common/base/ids.js'
import type { Entry, LogReader } from '../../raft/types.js'
import type { WalContents } from './contents.js'
import type { EntryLocation } from './entry-locations.js'
import { dataView, RECORD_HEADER_BYTES, readRow, recordCrc } from './layout.js'
import type { WalOptions, WalSegments } from './segments.js'

/**
 * Records that are at most this far apart are fetched with one read. Discarding the bytes between them costs less than
 * a second system call.
 */
const GAP_BYTES_MAX = 4 * 1024

interface LocatedEntry {
  readonly index: LogIndex
  readonly location: EntryLocation
}

/**
 * Reads one range's Raft entries from the WAL's segment files, where they are interleaved with those of other ranges.
 * Reads are synchronous. An I/O error or a wrong checksum is fatal.
 */
export class RangeReader implements LogReader {
  readonly #range: RangeId
  readonly #contents: WalContents
  readonly #segments: WalSegments
  readonly #fatal: WalOptions['fatal']
  readonly #limits: WalOptions['limits']

  constructor(range: RangeId, contents: WalContents, segments: WalSegments, { fatal, limits }: WalOptions) {
    this.#range = range
    this.#contents = contents
    this.#segments = segments
    this.#fatal = fatal
    this.#limits = limits
  }

  entries(bounds: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    const located = this.#find(bounds)
    const entries: Entry[] = []
    for (let index = 0; index < located.length;) {
      const end = this.#endOfRun(located, index)
      this.#read(located.slice(index, end), entries)
      index = end
    }
    return entries
  }

  term(index: LogIndex): Term {
    const term = this.#contents.term(this.#range, index)
    assert(term !== null, 'the WAL does not know the term of this entry', this.#range, index)
    return term
  }

  /**
   * Locates the entries from `from` through `to`. Stops at `bytesMax` or a corrupt entry, but always includes the
   * first.
   */
  #find({ from, to, bytesMax }: { from: LogIndex; to: LogIndex; bytesMax: number }): LocatedEntry[] {
    const located: LocatedEntry[] = []
    let bytes = 0
    for (let index = from; index <= to; index = (index + 1) as LogIndex) {
      const location = this.#contents.location(this.#range, index)
      assert(location !== null, 'the WAL does not hold this entry', this.#range, index)
      bytes += location.length
      if (located.length > 0 && bytes > bytesMax) break
      if (this.#contents.range(this.#range)!.isCorrupt(index)) {
        assert(located.length > 0, 'a read must not start at a corrupt entry', this.#range, index)
        break
      }
      located.push({ index, location })
    }
    return located
  }

  /** Returns the exclusive end of the run of entries from `index` on that lie close enough together for one read. */
  #endOfRun(located: readonly LocatedEntry[], index: number): number {
    const first = located[index]!.location
    let last = first
    let end = index + 1
    for (; end < located.length; end += 1) {
      const { location } = located[end]!
      const gap = location.offset - endOf(last)
      if (location.segment !== first.segment || gap < 0 || gap > GAP_BYTES_MAX) break
      if (this.#limits.exceeds('walReadBytesMax', endOf(location) - first.offset)) break
      last = location
    }
    return end
  }

  /** Reads a run of entries from one segment with a single call, and appends them to `entries`. */
  #read(located: readonly LocatedEntry[], entries: Entry[]): void {
    const { segment, offset: start } = located[0]!.location
    const { file, path } = this.#segments.get(segment)
    let bytes: Uint8Array
    try {
      bytes = file.readSync({ at: start, length: endOf(located.at(-1)!.location) - start })
    } catch (error) {
      return this.#fatal(`cannot read the WAL segment ${path} at offset ${start}`, error)
    }
    const view = dataView(bytes)
    for (const { index, location } of located) {
      const offset = location.offset - start
      const bodyEnd = offset + RECORD_HEADER_BYTES + location.length
      if (bodyEnd > bytes.length || view.getUint32(offset, true) !== recordCrc(bytes, offset, location.length)) {
        const entryName = `entry ${index} of range ${this.#range}`
        return this.#fatal(`the WAL is corrupt: ${path} at offset ${location.offset} (${entryName})`)
      }
      const row = readRow(view, offset)
      const isSame = row.range === this.#range && row.index === index && row.term === location.term
      assert(isSame && row.kind !== null, 'found a different entry at the indexed location', row)
      // Copy the payload, because a view would keep the whole read buffer alive.
      const payload = bytes.slice(offset + RECORD_HEADER_BYTES, bodyEnd)
      entries.push({ index, term: row.term as Term, timestamp: row.timestamp as Version, kind: row.kind, payload })
    }
  }
}

function endOf({ offset, length }: EntryLocation): number {
  return offset + RECORD_HEADER_BYTES + length
}
