import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import { isValid } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'
import type { Stored } from '../../kv/types.js'
import { overlapsGap } from '../corruption.js'
import type { StateGap, KeyLookup, StateDb, StateSlice } from '../types.js'
import { type KeyBounds, changeLogBounds, recordBounds } from './bounds.js'
import { endOfKey, changeLogKey, keyAt, recordKey, startOfStorage, timestampOfChangeLogKey } from './keys.js'

interface Page {
  readonly storage: StorageId
  readonly span: Span
  readonly reverse: boolean
}

/** Higher than every key. */
const LAST = '\xff'.repeat(5) as Key

/** The known gaps in the state database, in terms of reads. Usually there are none. */
export class Gaps {
  readonly #db: Pick<StateDb, 'gaps'>

  constructor(db: Pick<StateDb, 'gaps'>) {
    this.#db = db
  }

  get isEmpty(): boolean {
    return this.#db.gaps.length === 0
  }

  /** The keys for which a newer record than the one found may be missing, and up to which version. */
  lost(lookups: readonly KeyLookup[], found: readonly (Stored | null)[]): readonly KeyLookup[] {
    return lookups.flatMap((lookup, at) => {
      const { storage, key, upTo } = lookup
      const stored = found[at] ?? null
      const lt = stored === null ? endOfKey(storage, key) : recordKey(storage, key, stored.version)
      const bounds = { gte: recordKey(storage, key, upTo), lt }
      const gaps = this.#db.gaps.filter((gap) => overlapsGap(bounds, gap) && (stored === null || stored.version <= gap.upTo))
      return gaps.length === 0 ? [] : [{ ...lookup, upTo: gaps.map((gap) => gap.upTo).reduce(maxVersion) }]
    })
  }

  /** Whether a record may be missing in these bounds. */
  hide(bounds: KeyBounds): boolean {
    return this.countIn(bounds) > 0
  }

  /** The same for one record, which is not missing if it was written after the damage. */
  hideRecord(bounds: KeyBounds, version: Version): boolean {
    return this.#db.gaps.some((gap) => version <= gap.upTo && overlapsGap(bounds, gap))
  }

  countIn(bounds: KeyBounds): number {
    return this.#db.gaps.filter((gap) => overlapsGap(bounds, gap)).length
  }

  /** The same for journal records. Records written after the damage are at the same place, but not missing. */
  hideJournal({ range, from, to }: { range: RangeId; from: Version; to: Version }): boolean {
    return this.#db.gaps.some(({ upTo, ...place }) => {
      const last = upTo < to ? upTo : to
      return from < last && overlapsGap(changeLogBounds({ range, from, to: last }), place)
    })
  }

  /** The part of the page's span before the first gap; null if it begins with a gap. */
  readable(page: Page): Span | null {
    let { span } = page
    for (const gap of this.#db.gaps) {
      if (!overlapsGap(recordBounds(page), gap)) continue
      const { first, behind } = keysOf(gap, page.storage)
      if (page.reverse && behind > span.start) span = { start: behind, end: span.end ?? LAST }
      if (!page.reverse && first < (span.end ?? LAST)) span = { start: span.start, end: first }
      if (!isValid(span)) return null
    }
    return span
  }

  /** The parts of these pieces in which records may be missing, one for each gap. */
  within(pieces: readonly StateSlice[]): readonly StateSlice[] {
    return pieces.flatMap((piece) => this.#db.gaps.flatMap((gap): StateSlice | readonly [] => cut(piece, gap) ?? []))
  }

  /** The end of the gap at which a page begins, where reading can continue. At most the page's end. */
  behind({ storage, span, reverse }: Page): Key {
    const end = reverse ? span.start : (span.end ?? LAST)
    let at = reverse ? (span.end ?? LAST) : span.start
    const gaps = this.#db.gaps.map((gap) => keysOf(gap, storage))
    for (let isAt = true; isAt && at !== end; ) {
      const gap = gaps.find(({ first, behind }) => (reverse ? first < at && at <= behind : first <= at && at < behind))
      isAt = gap !== undefined
      if (gap !== undefined) at = reverse ? max(gap.first, end) : min(gap.behind, end)
    }
    return at
  }
}

/** The first key of a storage id for which records may be missing, and the end of the gap. */
function keysOf({ from, to }: StateGap, storage: StorageId): { first: Key; behind: Key } {
  const [start, end] = [startOfStorage(storage), startOfStorage(storage + 1)]
  const place = (bytes: Uint8Array): Key | null =>
    Buffer.compare(bytes, start) <= 0 ? ('' as Key) : Buffer.compare(bytes, end) >= 0 ? LAST : null
  return { first: place(from) ?? keyAt(from), behind: place(to) ?? (`${keyAt(to)}\0` as Key) }
}

/** The part of the piece in which the gap hides records; null if there is none. */
function cut(piece: StateSlice, gap: StateGap): StateSlice | null {
  if (piece.kind === 'changeLog') return cutJournal(piece, gap)
  if (!overlapsGap(recordBounds(piece), gap)) return null
  const { storage, span } = piece
  const { first, behind } = keysOf(gap, storage)
  const isOpen = behind === LAST || (span.end !== null && behind > span.end)
  return { ...piece, span: { start: max(first, span.start), end: isOpen ? span.end : behind } }
}

/** The gap need not begin or end in this journal. */
function cutJournal(piece: StateSlice & { kind: 'changeLog' }, gap: StateGap): StateSlice | null {
  const { range, from, to } = piece
  const last = gap.upTo < to ? gap.upTo : to
  if (from >= last || !overlapsGap(changeLogBounds({ range, from, to: last }), gap)) return null
  const isWithin = (bytes: Uint8Array): boolean =>
    Buffer.compare(bytes, changeLogKey(range, from + 1)) > 0 && Buffer.compare(bytes, changeLogKey(range, last)) < 0
  return {
    ...piece,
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
