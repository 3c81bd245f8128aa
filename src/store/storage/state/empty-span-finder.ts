import type { Span } from '../../../common/base/descriptor.js'
import { type Key, NO_VERSION, type Version } from '../../../common/base/ids.js'
import { maxVersion } from '../../../common/base/version.js'
import type { StateRecord } from '../../kv/types.js'
import { type EmptySpan, nextKey } from './empty-spans.js'

interface FinderOptions {
  readonly span: Span
  readonly at: Version
  readonly reverse: boolean
  /** A span with fewer records is cheap to cross, and is left out unless it connects two cached spans. */
  readonly recordsMin: number
}

/**
 * Follows a scan, and collects the runs of keys whose newest record is a tombstone. A run ends at a live row, at a key
 * with a record above the scan's version, and where the scan jumps over a cached span.
 */
export class EmptySpanFinder {
  readonly found: EmptySpan[] = []
  readonly #options: FinderOptions
  /** The bound at which the current run begins: its start, or its end in a reverse scan. */
  #from: Key | null
  #followsJump = false
  /** The key that has ended the previous run. */
  #excluded: Key | null = null
  #firstDeleted: Key | null = null
  #lastDeleted: Key | null = null
  #records = 0
  #since = NO_VERSION

  constructor(options: FinderOptions) {
    this.#options = options
    this.#from = options.reverse ? options.span.end : options.span.start
  }

  /**
   * Call this for each record that is read, and at least for the newest of each key, before `onVisible` for that key.
   * Reading it has cost as much as `records` consecutive ones.
   */
  onRecord({ key, version }: StateRecord, records = 1): void {
    if (version > this.#options.at) this.#exclude(key)
    else if (key !== this.#excluded) this.#records += records
  }

  /** Call this for the record of a key that is visible at the scan's version. */
  onVisible({ key, version, value }: StateRecord): void {
    if (value !== null) this.#exclude(key)
    if (key === this.#excluded) return
    this.#firstDeleted ??= key
    this.#lastDeleted = key
    this.#since = maxVersion(this.#since, version)
  }

  /** The scan jumps from one bound to another. */
  onJump({ from, to }: { from: Key | null; to: Key | null }): void {
    this.#endRun(from, this.#followsJump)
    this.#from = to
    this.#followsJump = true
  }

  /** The scan has read everything before the bound. */
  onEnd(bound: Key | null): void {
    this.#endRun(bound, false)
  }

  #exclude(key: Key): void {
    if (key === this.#excluded) return
    this.#excluded = key
    const { reverse } = this.#options
    if (this.#firstDeleted !== null) this.#endRun(reverse ? nextKey(key) : key, false)
    this.#records = 0
    this.#from = reverse ? key : nextKey(key)
    this.#followsJump = false
  }

  #endRun(bound: Key | null, isBridge: boolean): void {
    const [first, last] = [this.#firstDeleted, this.#lastDeleted]
    if (first !== null && last !== null && (isBridge || this.#records >= this.#options.recordsMin)) {
      const span = this.#options.reverse
        ? { start: bound!, end: this.#from, deleted: { start: last, end: nextKey(first) } }
        : { start: this.#from!, end: bound, deleted: { start: first, end: nextKey(last) } }
      this.found.push({ ...span, since: this.#since })
    }
    this.#firstDeleted = null
    this.#lastDeleted = null
    this.#records = 0
    this.#since = NO_VERSION
  }
}
