import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { compareEnds, contains, isBefore, isValid } from '../../../common/base/span.js'
import type { Row } from '../../../common/protocol/rows.js'

/** No record in the span is visible at version `since` or later. */
interface EmptySpan extends Span {
  readonly since: Version
}

/**
 * A running scan that has found nothing yet. A concurrent write shrinks `span` to the part that the scan reaches before
 * the written key.
 */
export interface TrackedScan {
  /** The LevelDB key prefix of the range being scanned. */
  readonly storage: StorageId
  /** The MVCC version at which the scan reads. */
  readonly at: Version
  readonly reverse: boolean
  span: Span
}

/**
 * Caches spans in which a scan skipped many tombstones and found nothing, so that later scans can jump over them.
 * Without it, a queue that is always read from its first key would step over every removed item on each read, until
 * garbage collection deletes them.
 *
 * A span counts as empty from the scan's version onward, provided that the scan saw no newer record in it. A later put
 * splits the span at its key; deletes leave it empty.
 */
export class EmptySpans {
  readonly #spans = new Map<StorageId, EmptySpan[]>()
  readonly #scans = new Set<TrackedScan>()
  readonly #limits: Limits

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /**
   * Trims known empty spans off the side of `span` where the scan begins. Returns null if nothing is left to scan.
   * `onSkipped` gets the version since which each of them has been empty.
   */
  trim({ storage, span, at, reverse }: TrackedScan, onSkipped?: (since: Version) => void): Span | null {
    const spans = this.#spans.get(storage) ?? []
    let rest = span
    for (;;) {
      const { start, end } = rest
      // Find a span that is empty at the scan's version and contains the point where the scan would begin.
      const found = spans.find(
        (empty) =>
          empty.since <= at &&
          (reverse
            ? compareEnds(empty.end, end) >= 0 && isBefore(empty.start, end)
            : empty.start <= start && isBefore(start, empty.end)),
      )
      if (found === undefined) return rest
      onSkipped?.(found.since)
      if (reverse ? found.start <= start : compareEnds(found.end, end) >= 0) return null
      rest = reverse ? { start, end: found.start } : { start: found.end!, end }
    }
  }

  /** Call this before the scan reads anything. */
  begin(scan: TrackedScan): void {
    this.#scans.add(scan)
  }

  /** Stops tracking a scan without caching anything. */
  end(scan: TrackedScan): void {
    this.#scans.delete(scan)
  }

  /** Caches that the scan found nothing before reaching `boundary`, or in its whole span if `boundary` is null. */
  markEmpty(scan: TrackedScan, boundary: Key | null): void {
    if (!this.#scans.delete(scan)) return
    const { storage, at, reverse } = scan
    let { start, end } = scan.span
    if (boundary !== null && reverse && boundary > start) start = boundary
    if (boundary !== null && !reverse && isBefore(boundary, end)) end = boundary
    if (!isValid({ start, end })) return
    // Merge with the cached spans that overlap or touch this one. The union is empty only from the latest `since` on.
    const others: EmptySpan[] = []
    let since = at
    for (const other of this.#spans.get(storage) ?? []) {
      const touches = compareEnds(other.end, start) >= 0 && (end === null || other.start <= end)
      if (!touches) others.push(other)
      else {
        if (other.start < start) start = other.start
        if (compareEnds(other.end, end) > 0) end = other.end
        if (other.since > since) since = other.since
      }
    }
    this.#set(storage, [...others, { start, end, since }])
  }

  /** Removes a key that was just written from cached spans and running scans. */
  onWrite(storage: StorageId, key: Key): void {
    for (const scan of this.#scans) {
      const { span, reverse } = scan
      if (scan.storage !== storage || !contains(span, key)) continue
      scan.span = reverse ? { start: nextKey(key), end: span.end } : { start: span.start, end: key }
    }
    const spans = this.#spans.get(storage)
    const found = spans?.find((span) => contains(span, key))
    if (spans === undefined || found === undefined) return
    const remainders = [
      { ...found, end: key },
      { ...found, start: nextKey(key) },
    ].filter(isValid)
    this.#set(storage, [...spans.filter((span) => span !== found), ...remainders])
  }

  #set(storage: StorageId, spans: EmptySpan[]): void {
    while (this.#limits.exceeds('emptySpansMax', spans.length)) spans.shift()
    this.#spans.set(storage, spans)
  }

  /** Discards everything known about a storage id, after it was dropped or a snapshot was ingested into it. */
  invalidate(storage: StorageId): void {
    this.#spans.delete(storage)
    for (const scan of this.#scans) if (scan.storage === storage) this.#scans.delete(scan)
  }
}

/** The smallest key that is greater than `key`. */
export function nextKey(key: Key): Key {
  return `${key}\0` as Key
}

/** The boundary between a scan's first row and the empty span that it crossed to get there. */
export function boundaryOf(row: Row | undefined, reverse: boolean): Key | null {
  if (row === undefined) return null
  return reverse ? nextKey(row.key) : row.key
}
