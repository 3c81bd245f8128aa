import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { isValid } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'
import type { StoredValue } from '../../kv/types.js'
import { overlapsGap } from '../corruption.js'
import type { KeyLookup, StateDb, StateGap, StateSlice } from '../types.js'
import { changeLogBounds, type KeyBounds, recordBounds } from './bounds.js'
import { changeLogKey, endOfKey, keyAt, recordKey, startOfStorage, timestampOfChangeLogKey } from './keys.js'

interface Page {
  readonly storage: StorageId
  readonly span: Span
  readonly reverse: boolean
}

/** Higher than every stored key, because keys start with a four-byte keyspace id. */
const MAX_KEY = '\xff'.repeat(5) as Key

/**
 * Tells reads whether they touch a gap: a key interval in which corruption has destroyed records. Normally there are no
 * gaps.
 *
 * Gaps are bounded by physical LevelDB keys, which consist of a storage id (the prefix of one copy of a range), the
 * user key and the version. A gap's `upTo` is the highest version that it may have held, so records written later are
 * unaffected.
 */
export class GapIndex {
  readonly #db: Pick<StateDb, 'gaps'>

  constructor(db: Pick<StateDb, 'gaps'>) {
    this.#db = db
  }

  get isEmpty(): boolean {
    return this.#db.gaps.length === 0
  }

  /**
   * Returns the lookups whose result cannot be trusted, because a gap may have held a newer record than the one in
   * `found`. In each returned lookup, `upTo` is the highest version that may be lost.
   */
  lostLookups(lookups: readonly KeyLookup[], found: readonly (StoredValue | null)[]): readonly KeyLookup[] {
    return lookups.flatMap((lookup, index) => {
      const { storage, key, upTo } = lookup
      const stored = found[index] ?? null
      // Records sort newest first, so these bounds cover the versions from `upTo` down to just above the one found.
      const lt = stored === null ? endOfKey(storage, key) : recordKey(storage, key, stored.version)
      const bounds = { gte: recordKey(storage, key, upTo), lt }
      const gaps = this.#db.gaps.filter(
        (gap) => overlapsGap(bounds, gap) && (stored === null || stored.version <= gap.upTo),
      )
      return gaps.length === 0 ? [] : [{ ...lookup, upTo: gaps.map((gap) => gap.upTo).reduce(maxVersion) }]
    })
  }

  /** Whether a record may be missing in these bounds. */
  overlaps(bounds: KeyBounds): boolean {
    return this.countIn(bounds) > 0
  }

  /** Whether one record may be missing. It cannot be if it was written after the corruption was found. */
  mayLackRecord(bounds: KeyBounds, version: Version): boolean {
    return this.#db.gaps.some((gap) => version <= gap.upTo && overlapsGap(bounds, gap))
  }

  countIn(bounds: KeyBounds): number {
    return this.#db.gaps.filter((gap) => overlapsGap(bounds, gap)).length
  }

  /** Whether any of these change log records may be missing, ignoring those written after the corruption was found. */
  mayLackChangeLog({ range, from, to }: { range: RangeId; from: Version; to: Version }): boolean {
    return this.#db.gaps.some(({ upTo, ...interval }) => {
      const last = upTo < to ? upTo : to
      return from < last && overlapsGap(changeLogBounds({ range, from, to: last }), interval)
    })
  }

  /** The part of the page's span before the first gap; null if it begins with a gap. */
  readableSpan(page: Page): Span | null {
    let { span } = page
    for (const gap of this.#db.gaps) {
      if (!overlapsGap(recordBounds(page), gap)) continue
      const { first, afterLast } = userKeysOf(gap, page.storage)
      if (page.reverse && afterLast > span.start) span = { start: afterLast, end: span.end ?? MAX_KEY }
      if (!page.reverse && first < (span.end ?? MAX_KEY)) span = { start: span.start, end: first }
      if (!isValid(span)) return null
    }
    return span
  }

  /** Returns the parts of the slices in which records may be missing, one for each overlapping gap. */
  within(slices: readonly StateSlice[]): readonly StateSlice[] {
    return slices.flatMap((slice) =>
      this.#db.gaps.flatMap((gap): StateSlice | readonly [] => intersect(slice, gap) ?? []),
    )
  }

  /** For a page that begins in a gap, returns the key at which reading can resume, limited to the page's span. */
  resumeKey({ storage, span, reverse }: Page): Key {
    const end = reverse ? span.start : (span.end ?? MAX_KEY)
    let key = reverse ? (span.end ?? MAX_KEY) : span.start
    const gaps = this.#db.gaps.map((gap) => userKeysOf(gap, storage))
    for (let isInGap = true; isInGap && key !== end;) {
      const gap = gaps.find(({ first, afterLast }) =>
        reverse ? first < key && key <= afterLast : first <= key && key < afterLast,
      )
      isInGap = gap !== undefined
      if (gap !== undefined) key = reverse ? max(gap.first, end) : min(gap.afterLast, end)
    }
    return key
  }
}

/** Converts a gap to user keys of one storage id: the first affected key and the exclusive end. */
function userKeysOf({ from, to }: StateGap, storage: StorageId): { first: Key; afterLast: Key } {
  const [start, end] = [startOfStorage(storage), startOfStorage(storage + 1)]
  const clamp = (bytes: Uint8Array): Key | null =>
    Buffer.compare(bytes, start) <= 0 ? ('' as Key) : Buffer.compare(bytes, end) >= 0 ? MAX_KEY : null
  return { first: clamp(from) ?? keyAt(from), afterLast: clamp(to) ?? (`${keyAt(to)}\0` as Key) }
}

/** Returns the part of the slice that the gap covers, or null. */
function intersect(slice: StateSlice, gap: StateGap): StateSlice | null {
  if (slice.kind === 'changeLog') return intersectChangeLog(slice, gap)
  if (!overlapsGap(recordBounds(slice), gap)) return null
  const { storage, span } = slice
  const { first, afterLast } = userKeysOf(gap, storage)
  const reachesEnd = afterLast === MAX_KEY || (span.end !== null && afterLast > span.end)
  return { ...slice, span: { start: max(first, span.start), end: reachesEnd ? span.end : afterLast } }
}

/**
 * Like `intersect`, for an interval of a change log. An end of the gap that lies outside the interval may not be a key
 * of this change log at all, so the interval's own bound is used in its place.
 */
function intersectChangeLog(slice: StateSlice & { kind: 'changeLog' }, gap: StateGap): StateSlice | null {
  const { range, from, to } = slice
  const last = gap.upTo < to ? gap.upTo : to
  if (from >= last || !overlapsGap(changeLogBounds({ range, from, to: last }), gap)) return null
  const isWithin = (bytes: Uint8Array): boolean =>
    Buffer.compare(bytes, changeLogKey(range, from + 1)) > 0 && Buffer.compare(bytes, changeLogKey(range, last)) < 0
  return {
    ...slice,
    from: isWithin(gap.from) ? ((timestampOfChangeLogKey(gap.from) - 1) as Version) : from,
    to: isWithin(gap.to) ? timestampOfChangeLogKey(gap.to) : last,
  }
}

function max(a: Key, b: Key): Key {
  return a > b ? a : b
}

function min(a: Key, b: Key): Key {
  return a < b ? a : b
}
