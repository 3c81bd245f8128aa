import type { RangeId, StorageId } from '../../common/base/ids.js'
import {
  CHANGE_LOG_STORAGE,
  changeLogKey,
  rangeOfChangeLogKey,
  STORAGE_LIMIT,
  startOfStorage,
  storageOf,
} from './state/keys.js'
import type { CorruptionRepair, KeyBounds, StateCorruption, StateExtent, StateGap } from './types.js'

// Calculations on the node's record of what is corrupt in LevelDB. A gap is an interval of LevelDB keys in which
// corruption has destroyed records.
//
// LevelDB holds the change logs first, ordered by range id, and then the MVCC records, ordered by storage id (the key
// prefix of one copy of a range's data). One gap can therefore affect several change logs and storage ids, and is
// cleared piece by piece as they are repaired.

/** Describes a gap in terms of the storage ids and change logs that may have lost records in it. */
export function corruptionFromGap(
  gap: StateGap,
  reason: string,
  { highestStorage, changeLogs }: StateExtent,
): StateCorruption {
  // Cut the gap off after the highest storage id in use, so that ids allocated later do not count as corrupt.
  const end = startOfStorage(Math.min(highestStorage + 1, STORAGE_LIMIT))
  const { from, to, upTo } = Buffer.compare(gap.to, end) < 0 ? gap : { ...gap, to: end }
  const storages: StorageId[] = []
  for (let id = Math.max(storageOf(from), 1); startsBefore(id, to); id++) storages.push(id as StorageId)
  const affected = [...changeLogs].filter((range) => overlapsChangeLog({ from, to }, range))
  const isEmpty = storages.length === 0 && affected.length === 0
  return { reason, storages, changeLogs: affected, gaps: isEmpty ? [] : [{ from, to, upTo }] }
}

/** Combines two reports. The reason stops growing once it exceeds 2,000 characters. */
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

/** Whether the bounds overlap the gap, so that a record within them may be missing. */
export function overlapsGap({ gte, lt }: KeyBounds, { from, to }: Pick<StateGap, 'from' | 'to'>): boolean {
  return Buffer.compare(lt, from) > 0 && Buffer.compare(gte, to) < 0
}

/** Returns the corruption that remains after a repair, or null if none does. */
export function corruptionAfterRepair(
  { reason, ...corruption }: StateCorruption,
  repair: CorruptionRepair,
): StateCorruption | null {
  if ('filled' in repair) return afterFill({ reason, ...corruption }, repair)
  const storages = corruption.storages.filter((id) => !('storage' in repair) || id !== repair.storage)
  const changeLogs = corruption.changeLogs.filter((id) => !('changeLog' in repair) || id !== repair.changeLog)
  if (storages.length === 0 && changeLogs.length === 0) return null
  const isRelevant = (gap: StateGap): boolean =>
    storages.some((id) => overlapsStorage(gap, id)) || changeLogs.some((range) => overlapsChangeLog(gap, range))
  // Cut the repaired part out of each gap. The rest may extend into other storage ids and change logs.
  const gaps = corruption.gaps.flatMap((gap) => subtractBounds(gap, repairedBounds(repair))).filter(isRelevant)
  return { reason, storages, changeLogs, gaps }
}

function repairedBounds(repair: { readonly storage: StorageId } | { readonly changeLog: RangeId }): KeyBounds {
  if ('storage' in repair) return { gte: startOfStorage(repair.storage), lt: startOfStorage(repair.storage + 1) }
  return { gte: changeLogKey(repair.changeLog, 0), lt: changeLogKey((repair.changeLog + 1) as RangeId, 0) }
}

/**
 * Cuts the `filled` intervals, whose records were restored from other replicas, out of the gaps. A remaining gap is
 * kept only if it affects data that is still `needed`.
 */
function afterFill(
  { reason, ...corruption }: StateCorruption,
  { filled, needed }: { readonly filled: readonly KeyBounds[]; readonly needed: readonly KeyBounds[] },
): StateCorruption | null {
  const gaps = filled
    .reduce((rest, bounds) => rest.flatMap((gap) => subtractBounds(gap, bounds)), corruption.gaps)
    .filter((gap) => needed.some((bounds) => mayLackRecords(bounds, gap)))
  if (gaps.length === 0) return null
  const storages = corruption.storages.filter((id) => gaps.some((gap) => overlapsStorage(gap, id)))
  const changeLogs = corruption.changeLogs.filter((range) => gaps.some((gap) => overlapsChangeLog(gap, range)))
  return { reason, storages, changeLogs, gaps }
}

/**
 * Whether the gap may have destroyed records within the bounds. For a change log, an overlap is not enough: records
 * with a timestamp above `gap.upTo` were written after the corruption was found, so that part of the bounds is ignored.
 */
function mayLackRecords(bounds: KeyBounds, gap: StateGap): boolean {
  if (!overlapsGap(bounds, gap)) return false
  if (storageOf(bounds.gte) !== CHANGE_LOG_STORAGE) return true
  const lt = changeLogKey(rangeOfChangeLogKey(bounds.gte), gap.upTo + 1)
  return Buffer.compare(bounds.gte, lt) < 0 && Buffer.compare(gap.from, lt) < 0
}

/** Returns the parts of the gap that lie before and after the bounds. */
function subtractBounds(gap: StateGap, bounds: KeyBounds): readonly StateGap[] {
  if (!overlapsGap(bounds, gap)) return [gap]
  const { gte, lt } = bounds
  const before = Buffer.compare(gap.from, gte) < 0 ? [{ ...gap, to: gte }] : []
  return Buffer.compare(lt, gap.to) < 0 ? [...before, { ...gap, from: lt }] : before
}

function overlapsStorage({ from, to }: Pick<StateGap, 'from' | 'to'>, storage: StorageId): boolean {
  return storage >= storageOf(from) && startsBefore(storage, to)
}

function startsBefore(storage: number, key: Uint8Array): boolean {
  return Buffer.compare(startOfStorage(storage), key) < 0
}

function overlapsChangeLog({ from, to }: Pick<StateGap, 'from' | 'to'>, range: RangeId): boolean {
  return (
    Buffer.compare(changeLogKey(range, 0), to) < 0 && Buffer.compare(changeLogKey((range + 1) as RangeId, 0), from) > 0
  )
}
