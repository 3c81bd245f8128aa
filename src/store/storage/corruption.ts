import type { RangeId, StorageId, Version } from '../../common/base/ids.js'
import { CHANGE_LOG_STORAGE, changeLogKey, rangeOfChangeLogKey, STORAGE_LIMIT, startOfStorage, storageOf } from './state/keys.js'
import type { KeyBounds, StateGap, CorruptionRepair, StateCorruption } from './types.js'

/** What a state database may contain. */
export interface StateExtent {
  /** The highest storage id used so far. Higher ones may be used later. */
  readonly highestStorage: number
  /** The highest version that any record can have. */
  readonly newestVersion: Version
  /** Ranges whose journals may be needed. */
  readonly changeLogs: Iterable<RangeId>
}

/** The storages and journals that may lack records because of a gap. */
export function corruptionFromGap(gap: StateGap, reason: string, { highestStorage, changeLogs }: StateExtent): StateCorruption {
  const end = startOfStorage(Math.min(highestStorage + 1, STORAGE_LIMIT))
  const { from, to, upTo } = Buffer.compare(gap.to, end) < 0 ? gap : { ...gap, to: end }
  const storages: StorageId[] = []
  for (let id = Math.max(storageOf(from), 1); startsBefore(id, to); id++) storages.push(id as StorageId)
  const concerned = [...changeLogs].filter((range) => meetsJournal({ from, to }, range))
  const isEmpty = storages.length === 0 && concerned.length === 0
  return { reason, storages, changeLogs: concerned, gaps: isEmpty ? [] : [{ from, to, upTo }] }
}

export function mergeCorruption(a: StateCorruption, b: StateCorruption): StateCorruption {
  return {
    reason: a.reason.length > 2_000 ? a.reason : `${a.reason}; ${b.reason}`,
    storages: [...new Set([...a.storages, ...b.storages])],
    changeLogs: [...new Set([...a.changeLogs, ...b.changeLogs])],
    gaps: [...a.gaps, ...b.gaps],
  }
}

export function hasSameBounds(a: StateGap, b: StateGap): boolean {
  return Buffer.compare(a.from, b.from) === 0 && Buffer.compare(a.to, b.to) === 0
}

/** Whether a record may be missing in these bounds. */
export function overlapsGap({ gte, lt }: KeyBounds, { from, to }: Pick<StateGap, 'from' | 'to'>): boolean {
  return Buffer.compare(lt, from) > 0 && Buffer.compare(gte, to) < 0
}

/** The damage that remains after something was replaced; null if there is none. */
export function corruptionAfterRepair({ reason, ...damage }: StateCorruption, of: CorruptionRepair): StateCorruption | null {
  if ('filled' in of) return filled({ reason, ...damage }, of)
  const storages = damage.storages.filter((id) => !('storage' in of) || id !== of.storage)
  const changeLogs = damage.changeLogs.filter((id) => !('changeLog' in of) || id !== of.changeLog)
  if (storages.length === 0 && changeLogs.length === 0) return null
  const isOpen = (gap: StateGap): boolean =>
    storages.some((id) => meetsStorage(gap, id)) || changeLogs.some((range) => meetsJournal(gap, range))
  // A gap may go on in other storages and journals, but it no longer hides anything in this one.
  const gaps = damage.gaps.flatMap((gap) => outside(gap, placeOf(of))).filter(isOpen)
  return { reason, storages, changeLogs, gaps }
}

function placeOf(of: { readonly storage: StorageId } | { readonly changeLog: RangeId }): KeyBounds {
  if ('storage' in of) return { gte: startOfStorage(of.storage), lt: startOfStorage(of.storage + 1) }
  return { gte: changeLogKey(of.changeLog, 0), lt: changeLogKey((of.changeLog + 1) as RangeId, 0) }
}

function filled(
  { reason, ...damage }: StateCorruption,
  { filled, needed }: { readonly filled: readonly KeyBounds[]; readonly needed: readonly KeyBounds[] },
): StateCorruption | null {
  const gaps = filled
    .reduce((rest, bounds) => rest.flatMap((gap) => outside(gap, bounds)), damage.gaps)
    .filter((gap) => needed.some((bounds) => isMissedIn(bounds, gap)))
  if (gaps.length === 0) return null
  const storages = damage.storages.filter((id) => gaps.some((gap) => meetsStorage(gap, id)))
  const changeLogs = damage.changeLogs.filter((range) => gaps.some((gap) => meetsJournal(gap, range)))
  return { reason, storages, changeLogs, gaps }
}

/** Like `meets`, but without journal records that were written after the damage. */
function isMissedIn(bounds: KeyBounds, gap: StateGap): boolean {
  if (!overlapsGap(bounds, gap)) return false
  if (storageOf(bounds.gte) !== CHANGE_LOG_STORAGE) return true
  const lt = changeLogKey(rangeOfChangeLogKey(bounds.gte), gap.upTo + 1)
  return Buffer.compare(bounds.gte, lt) < 0 && Buffer.compare(gap.from, lt) < 0
}

/** The parts of a gap before and after these bounds. */
function outside(gap: StateGap, bounds: KeyBounds): readonly StateGap[] {
  if (!overlapsGap(bounds, gap)) return [gap]
  const { gte, lt } = bounds
  const before = Buffer.compare(gap.from, gte) < 0 ? [{ ...gap, to: gte }] : []
  return Buffer.compare(lt, gap.to) < 0 ? [...before, { ...gap, from: lt }] : before
}

function meetsStorage({ from, to }: Pick<StateGap, 'from' | 'to'>, storage: StorageId): boolean {
  return storage >= storageOf(from) && startsBefore(storage, to)
}

function startsBefore(storage: number, key: Uint8Array): boolean {
  return Buffer.compare(startOfStorage(storage), key) < 0
}

function meetsJournal({ from, to }: Pick<StateGap, 'from' | 'to'>, range: RangeId): boolean {
  return Buffer.compare(changeLogKey(range, 0), to) < 0 && Buffer.compare(changeLogKey((range + 1) as RangeId, 0), from) > 0
}
