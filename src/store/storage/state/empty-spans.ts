import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { compareEnds, contains, difference, intersection, isBefore, isValid } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'

/** A scan during which more keys are written than this caches nothing. */
const WRITES_PER_SCAN_MAX = 10_000
/** When the cache is full, it shrinks to this fraction of its limit, so that this happens rarely. */
const SHRINK_TO = 3 / 4

/** No record in the span is visible at version `since` or later. */
export interface EmptySpan extends Span {
  readonly since: Version
  /** The part of the span that has its deleted keys. The rest is not worth remembering by itself. */
  readonly deleted: Span
}

interface CachedSpan extends EmptySpan {
  lastUse: number
}

/** A running scan. What it finds may be outdated by the keys that are written meanwhile. */
export interface TrackedScan {
  readonly storage: StorageId
  readonly written: Key[]
}

/**
 * Caches spans that have many tombstones and no live row, so that scans can jump over them. Without it, a queue that is
 * always read from its first key would step over every removed item on each read, until garbage collection deletes
 * them. A put splits a span at its key; deletes leave it empty.
 *
 * Adjacent spans are kept apart while there is room. Their union would be empty only since the later version, and a
 * scan at a slightly older one could then skip nothing.
 *
 * The cache changes no result, so it is not replicated, and a replica can use it to validate the scans of a
 * transaction. A restart or a snapshot empties it, and the next scan then crosses the deleted keys once.
 */
export class EmptySpans {
  /** The spans of each storage id, in key order and without overlap. */
  readonly #spans = new Map<StorageId, CachedSpan[]>()
  readonly #scans = new Set<TrackedScan>()
  readonly #limits: Limits
  #count = 0
  #uses = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /**
   * Trims the spans that are empty at version `at` off the side of `span` where a scan begins. Returns what is left, and
   * the version since which the trimmed part has been empty. Returns null if there is nothing to trim.
   */
  trim(scan: {
    storage: StorageId
    span: Span
    at: Version
    reverse: boolean
  }): { rest: Span | null; since: Version } | null {
    const { storage, at, reverse } = scan
    const spans = this.#spans.get(storage)
    if (spans === undefined) return null
    let { start, end } = scan.span
    let since: Version | null = null
    const first = reverse ? countStartingBelow(spans, end) - 1 : countStartingBelow(spans, nextKey(start)) - 1
    this.#uses++
    for (let index = first; ; index += reverse ? -1 : 1) {
      const empty = spans[index]
      const isNext = empty !== undefined && (reverse ? compareEnds(empty.end, end) >= 0 : contains(empty, start))
      if (!isNext || empty.since > at) return since === null ? null : { rest: { start, end }, since }
      empty.lastUse = this.#uses
      since = maxVersion(since ?? empty.since, empty.since)
      if (reverse ? empty.start <= start : compareEnds(empty.end, end) >= 0) return { rest: null, since }
      if (reverse) end = empty.start
      else start = empty.end!
    }
  }

  /** Call this before the scan reads anything. */
  begin(storage: StorageId): TrackedScan {
    const scan = { storage, written: [] }
    this.#scans.add(scan)
    return scan
  }

  /** Ends a scan, and caches the spans that it has found empty. */
  end(scan: TrackedScan, found: readonly EmptySpan[]): void {
    if (!this.#scans.delete(scan) || found.length === 0) return
    for (const span of found) this.#add(scan.storage, span)
    for (const key of scan.written) this.#split(scan.storage, key)
    this.#maybeShrink()
  }

  /** Notes that a live row was written. */
  onWrite(storage: StorageId, key: Key): void {
    for (const scan of this.#scans) {
      if (scan.storage !== storage) continue
      scan.written.push(key)
      if (scan.written.length > WRITES_PER_SCAN_MAX) this.#scans.delete(scan)
    }
    this.#split(storage, key)
    this.#maybeShrink()
  }

  /** Discards everything known about a storage id, after it was dropped or a snapshot was ingested into it. */
  invalidate(storage: StorageId): void {
    this.#set(storage, [])
    for (const scan of this.#scans) if (scan.storage === storage) this.#scans.delete(scan)
  }

  /** Caches those parts of a span that are not cached yet. */
  #add(storage: StorageId, span: EmptySpan): void {
    const spans = this.#spans.getOrInsert(storage, [])
    const from = Math.max(0, countStartingBelow(spans, span.start) - 1)
    const parts = difference(span, spans.slice(from, countStartingBelow(spans, span.end)))
    for (const { start, end } of parts) {
      const deleted = intersection(span.deleted, { start, end }) ?? { start, end }
      spans.splice(countStartingBelow(spans, start), 0, { start, end, since: span.since, deleted, lastUse: this.#uses })
    }
    this.#count += parts.length
  }

  #split(storage: StorageId, key: Key): void {
    const spans = this.#spans.get(storage)
    if (spans === undefined) return
    const index = countStartingBelow(spans, nextKey(key)) - 1
    const found = spans[index]
    if (found === undefined || !contains(found, key)) return
    const sides = [
      { start: found.start, end: key },
      { start: nextKey(key), end: found.end },
    ]
    const remainders = sides.filter(isValid).flatMap((side) => {
      const deleted = intersection(found.deleted, side)
      return deleted === null ? [] : [{ ...found, ...side, deleted }]
    })
    spans.splice(index, 1, ...remainders)
    this.#count += remainders.length - 1
    if (spans.length === 0) this.#spans.delete(storage)
  }

  /** Makes room by joining the older half of the spans with their neighbours, and then by evicting unused ones. */
  #maybeShrink(): void {
    if (!this.#limits.exceeds('emptySpansMax', this.#count)) return
    const all = (): CachedSpan[] => [...this.#spans.values()].flat()
    const versions = Float64Array.from(all(), ({ since }) => since).sort()
    const median = versions[versions.length >> 1]!
    for (const [storage, spans] of this.#spans) this.#set(storage, joinAdjacent(spans, median))
    const byLastUse = all().sort((a, b) => b.lastUse - a.lastUse)
    const evicted = new Set(byLastUse.slice(Math.ceil(this.#limits.emptySpansMax * SHRINK_TO)))
    const isKept = (span: CachedSpan): boolean => !evicted.has(span)
    for (const [storage, spans] of this.#spans) this.#set(storage, spans.filter(isKept))
  }

  #set(storage: StorageId, spans: CachedSpan[]): void {
    this.#count += spans.length - (this.#spans.get(storage)?.length ?? 0)
    if (spans.length === 0) this.#spans.delete(storage)
    else this.#spans.set(storage, spans)
  }
}

/** Joins the adjacent spans that have been empty since version `upTo` or earlier. */
function joinAdjacent(spans: readonly CachedSpan[], upTo: number): CachedSpan[] {
  const joined: CachedSpan[] = []
  for (const span of spans) {
    const last = joined.at(-1)
    if (last?.end !== span.start || last.since > upTo || span.since > upTo) {
      joined.push(span)
      continue
    }
    joined[joined.length - 1] = {
      start: last.start,
      end: span.end,
      since: maxVersion(last.since, span.since),
      deleted: { start: last.deleted.start, end: span.deleted.end },
      lastUse: Math.max(last.lastUse, span.lastUse),
    }
  }
  return joined
}

function countStartingBelow(spans: readonly Span[], bound: Key | null): number {
  let [low, high] = [0, spans.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (isBefore(spans[middle]!.start, bound)) low = middle + 1
    else high = middle
  }
  return low
}

/** The smallest key that is greater than `key`. */
export function nextKey(key: Key): Key {
  return `${key}\0` as Key
}
