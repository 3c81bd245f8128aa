import type { RangeId, StorageId, Version } from '../../common/base/ids.js'
import { JOURNAL_STORAGE, journalKey, rangeOfJournal, STORAGE_LIMIT, startOfStorage, storageOf } from './state/keys.js'
import type { Bounds, Gap, Healed, StateDamage } from './types.js'

/** What a state database may contain. */
export interface Written {
  /** The highest storage id used so far. Higher ones may be used later. */
  readonly highest: number
  /** The highest version that any record can have. */
  readonly newest: Version
  /** Ranges whose journals may be needed. */
  readonly journals: Iterable<RangeId>
}

/** The storages and journals that may lack records because of a gap. */
export function damageOf(gap: Gap, what: string, { highest, journals }: Written): StateDamage {
  const end = startOfStorage(Math.min(highest + 1, STORAGE_LIMIT))
  const { from, to, upTo } = Buffer.compare(gap.to, end) < 0 ? gap : { ...gap, to: end }
  const storages: StorageId[] = []
  for (let id = Math.max(storageOf(from), 1); startsBefore(id, to); id++) storages.push(id as StorageId)
  const concerned = [...journals].filter((range) => meetsJournal({ from, to }, range))
  const isEmpty = storages.length === 0 && concerned.length === 0
  return { what, storages, journals: concerned, gaps: isEmpty ? [] : [{ from, to, upTo }] }
}

export function union(a: StateDamage, b: StateDamage): StateDamage {
  return {
    what: a.what.length > 2_000 ? a.what : `${a.what}; ${b.what}`,
    storages: [...new Set([...a.storages, ...b.storages])],
    journals: [...new Set([...a.journals, ...b.journals])],
    gaps: [...a.gaps, ...b.gaps],
  }
}

export function isSamePlace(a: Gap, b: Gap): boolean {
  return Buffer.compare(a.from, b.from) === 0 && Buffer.compare(a.to, b.to) === 0
}

/** Whether a record may be missing in these bounds. */
export function meets({ gte, lt }: Bounds, { from, to }: Pick<Gap, 'from' | 'to'>): boolean {
  return Buffer.compare(lt, from) > 0 && Buffer.compare(gte, to) < 0
}

/** The damage that remains after something was replaced; null if there is none. */
export function healed({ what, ...damage }: StateDamage, of: Healed): StateDamage | null {
  if ('filled' in of) return filled({ what, ...damage }, of)
  const storages = damage.storages.filter((id) => !('storage' in of) || id !== of.storage)
  const journals = damage.journals.filter((id) => !('journal' in of) || id !== of.journal)
  if (storages.length === 0 && journals.length === 0) return null
  const isOpen = (gap: Gap): boolean =>
    storages.some((id) => meetsStorage(gap, id)) || journals.some((range) => meetsJournal(gap, range))
  // A gap may go on in other storages and journals, but it no longer hides anything in this one.
  const gaps = damage.gaps.flatMap((gap) => outside(gap, placeOf(of))).filter(isOpen)
  return { what, storages, journals, gaps }
}

function placeOf(of: { readonly storage: StorageId } | { readonly journal: RangeId }): Bounds {
  if ('storage' in of) return { gte: startOfStorage(of.storage), lt: startOfStorage(of.storage + 1) }
  return { gte: journalKey(of.journal, 0), lt: journalKey((of.journal + 1) as RangeId, 0) }
}

function filled(
  { what, ...damage }: StateDamage,
  { filled, needed }: { readonly filled: readonly Bounds[]; readonly needed: readonly Bounds[] },
): StateDamage | null {
  const gaps = filled
    .reduce((rest, bounds) => rest.flatMap((gap) => outside(gap, bounds)), damage.gaps)
    .filter((gap) => needed.some((bounds) => isMissedIn(bounds, gap)))
  if (gaps.length === 0) return null
  const storages = damage.storages.filter((id) => gaps.some((gap) => meetsStorage(gap, id)))
  const journals = damage.journals.filter((range) => gaps.some((gap) => meetsJournal(gap, range)))
  return { what, storages, journals, gaps }
}

/** Like `meets`, but without journal records that were written after the damage. */
function isMissedIn(bounds: Bounds, gap: Gap): boolean {
  if (!meets(bounds, gap)) return false
  if (storageOf(bounds.gte) !== JOURNAL_STORAGE) return true
  const lt = journalKey(rangeOfJournal(bounds.gte), gap.upTo + 1)
  return Buffer.compare(bounds.gte, lt) < 0 && Buffer.compare(gap.from, lt) < 0
}

/** The parts of a gap before and after these bounds. */
function outside(gap: Gap, bounds: Bounds): readonly Gap[] {
  if (!meets(bounds, gap)) return [gap]
  const { gte, lt } = bounds
  const before = Buffer.compare(gap.from, gte) < 0 ? [{ ...gap, to: gte }] : []
  return Buffer.compare(lt, gap.to) < 0 ? [...before, { ...gap, from: lt }] : before
}

function meetsStorage({ from, to }: Pick<Gap, 'from' | 'to'>, storage: StorageId): boolean {
  return storage >= storageOf(from) && startsBefore(storage, to)
}

function startsBefore(storage: number, key: Uint8Array): boolean {
  return Buffer.compare(startOfStorage(storage), key) < 0
}

function meetsJournal({ from, to }: Pick<Gap, 'from' | 'to'>, range: RangeId): boolean {
  return Buffer.compare(journalKey(range, 0), to) < 0 && Buffer.compare(journalKey((range + 1) as RangeId, 0), from) > 0
}
