import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { compareEnds, contains, isBefore, isValid } from '../../../common/base/span.js'
import type { Row } from '../../../common/protocol/rows.js'

/** No record in the span is visible at version `since` or later. */
interface EmptySpan extends Span {
  readonly since: Version
}

/** A scan that has found nothing yet. `span` is reduced when somebody writes to it, to the part before the written key. */
export interface Search {
  readonly storage: StorageId
  readonly at: Version
  readonly reverse: boolean
  span: Span
}

/**
 * Remembers spans in which scans had to skip many deleted records and found nothing, until those are collected. Without
 * this, a queue that is always read from its first key would skip all items ever removed, at every read.
 *
 * A span counts as empty from the version of the scan on, if the scan found no newer record there. A later write splits
 * the span at its key. Deletes leave it empty.
 */
export class EmptySpans {
  readonly #spans = new Map<StorageId, EmptySpan[]>()
  readonly #searches = new Set<Search>()
  readonly #limits: Limits

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** The part of the span that a read at `at` still has to scan, from the side where it begins; null if there is none. */
  rest({ storage, span, at, reverse }: Search): Span | null {
    const spans = this.#spans.get(storage) ?? []
    let rest = span
    for (;;) {
      const { start, end } = rest
      const found = spans.find(
        (empty) =>
          empty.since <= at &&
          (reverse
            ? compareEnds(empty.end, end) >= 0 && isBefore(empty.start, end)
            : empty.start <= start && isBefore(start, empty.end)),
      )
      if (found === undefined) return rest
      if (reverse ? found.start <= start : compareEnds(found.end, end) >= 0) return null
      rest = reverse ? { start, end: found.start } : { start: found.end!, end }
    }
  }

  /** Call this before the scan reads anything. */
  begin(search: Search): void {
    this.#searches.add(search)
  }

  /** The scan has found something or was cancelled: later results are not remembered. */
  end(search: Search): void {
    this.#searches.delete(search)
  }

  /** The scan found nothing up to `place` (in reverse, down to it); null: in the whole span. */
  found(search: Search, place: Key | null): void {
    if (!this.#searches.delete(search)) return
    const { storage, at, reverse } = search
    let { start, end } = search.span
    if (place !== null && reverse && place > start) start = place
    if (place !== null && !reverse && isBefore(place, end)) end = place
    if (!isValid({ start, end })) return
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

  /** A value was written. */
  wrote(storage: StorageId, key: Key): void {
    for (const search of this.#searches) {
      const { span, reverse } = search
      if (search.storage !== storage || !contains(span, key)) continue
      search.span = reverse ? { start: behind(key), end: span.end } : { start: span.start, end: key }
    }
    const spans = this.#spans.get(storage)
    const found = spans?.find((span) => contains(span, key))
    if (spans === undefined || found === undefined) return
    const parts = [
      { ...found, end: key },
      { ...found, start: behind(key) },
    ].filter(isValid)
    this.#set(storage, [...spans.filter((span) => span !== found), ...parts])
  }

  #set(storage: StorageId, spans: EmptySpan[]): void {
    while (this.#limits.exceeds('emptySpansMax', spans.length)) spans.shift()
    this.#spans.set(storage, spans)
  }

  /** Anything may have been written to the storage id, or it is no longer used. */
  forget(storage: StorageId): void {
    this.#spans.delete(storage)
    for (const search of this.#searches) if (search.storage === storage) this.#searches.delete(search)
  }
}

/** The next possible key. */
export function behind(key: Key): Key {
  return `${key}\0` as Key
}

/** Where a scan found its first row. */
export function beginOf(row: Row | undefined, reverse: boolean): Key | null {
  if (row === undefined) return null
  return reverse ? behind(row.key) : row.key
}
