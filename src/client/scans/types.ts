import type { Entry, RawOptions } from '../data/entries.js'
import type { SpanOptions } from './spans.js'

/** Selects the entries that a scan returns. */
export interface ScanQuery extends SpanOptions, RawOptions {
  /**
   * Returns entries in descending order. `start` is still the lower bound.
   *
   * @defaultValue false
   */
  readonly reverse?: boolean | undefined
  /**
   * The maximum number of entries.
   *
   * @defaultValue unlimited, or 100 for `scanPage`
   */
  readonly limit?: number
  /**
   * Omits the values, so that each entry's `value` is undefined.
   *
   * @defaultValue false
   */
  readonly keysOnly?: boolean | undefined
  /**
   * Continues after the page that returned this cursor. The bounds and the direction must be the same.
   *
   * @defaultValue none, which starts at the first entry
   */
  readonly cursor?: string | null | undefined
}

/** The result of {@link Holdfast.scanPage}. */
export interface EntryPage<T = unknown> {
  /** Exactly `limit` entries, or at most that many on the last page. */
  readonly entries: Entry<T>[]
  /**
   * Pass this as `cursor` to get the next page. It is null on the last page. A cursor is URL-safe and never expires. It
   * contains the last entry's key, unencrypted.
   */
  readonly cursor: string | null
}
