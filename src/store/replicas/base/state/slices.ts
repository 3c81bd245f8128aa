import type { Key, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../../common/base/version.js'
import { neededAncestors } from '../../../kv/lineage.js'
import type { RangeMetadata } from '../../../kv/types.js'
import type { Checkpoint, SnapshotPosition, StateSlice } from '../../../storage/types.js'
import type { SnapshotProgress } from '../ports.js'

// Works out which data a snapshot must contain, as a list of slices. A slice is either the MVCC records of a key span
// or a version interval of a change log.
//
// A range's change log lists, for each applied Raft entry, the keys that it wrote and the outcomes of its requests.
// History from before a split stays in the parent's change log, so a snapshot includes parts of its ancestors' logs
// too.
//
// The receiver's progress says what it already has. For example, `upTo: 100` with `after` at key m means that it has
// the change log up to version 100, and the records up to that version for the keys up to m. It still needs the changes
// since 100, and all keys after m.

export type ChangeLogSlice = StateSlice & { readonly kind: 'changeLog' }

/**
 * The change log records from which a range's sessions are rebuilt: its own and those of the ranges it was split from,
 * above the session expiry threshold.
 */
export function sessionChangeLog(bookkeeping: RangeMetadata): readonly ChangeLogSlice[] {
  return changeLogAbove(bookkeeping, below(bookkeeping.expiryThreshold))
}

/** Converts a threshold to an exclusive lower bound, because a record exactly at the threshold is retained. */
function below(threshold: Version): Version {
  return Math.max(threshold - 1, NO_VERSION) as Version
}

/** The change log slices above version `above`, of the range's ancestors and the range itself, oldest first. */
export function changeLogAbove(bookkeeping: RangeMetadata, above: Version): readonly ChangeLogSlice[] {
  const { descriptor, clock } = bookkeeping
  const slices: ChangeLogSlice[] = []
  let from = above
  for (const { range, to } of [...neededAncestors(bookkeeping), { range: descriptor.range, to: clock }]) {
    if (to > from) slices.push({ kind: 'changeLog', range, from, to })
    from = maxVersion(from, to)
  }
  return slices
}

/** A position before all stored keys, which are never empty because they start with a keyspace id. */
const BEFORE_ALL: SnapshotPosition = { key: '' as Key, version: LAST_VERSION }

export const NO_PROGRESS: SnapshotProgress = { upTo: NO_VERSION, after: BEFORE_ALL }

/** Whether the receiver has the MVCC records of any keys, as opposed to only change logs or nothing. */
export function includesKeys({ after }: SnapshotProgress): boolean {
  return after === null || after.key > BEFORE_ALL.key
}

export function isSameProgress(a: SnapshotProgress, b: SnapshotProgress): boolean {
  return a.upTo === b.upTo && a.after?.key === b.after?.key && a.after?.version === b.after?.version
}

/**
 * Whether an incremental snapshot can bring a receiver from `progress` to this state. That takes every version above
 * `progress.upTo`, including tombstones, and these exist as long as the GC threshold has not passed it.
 *
 * If the range had a write lock at that point, pass the oldest. The receiver also lacks the records that the lock was
 * resolved to, whose versions are only known to be above the lock's.
 */
export function canResumeFrom(
  progress: SnapshotProgress,
  { gcThreshold, clock }: RangeMetadata,
  oldestLock = progress.upTo,
): boolean {
  return progress.upTo <= clock && (oldestLock >= gcThreshold || !includesKeys(progress))
}

/**
 * The slices of a range's state that a receiver at `progress` still needs, in sending order. The change log comes
 * first, together with the new records of keys that the receiver already has. All other keys follow.
 *
 * The change log goes back to the lower of two thresholds. The receiver needs it from the session expiry threshold to
 * deduplicate retries, and from the GC threshold to serve watches and incremental snapshots.
 */
export function snapshotSlices(
  bookkeeping: RangeMetadata,
  storages: Checkpoint['storages'],
  progress: SnapshotProgress,
): readonly StateSlice[] {
  const changeLog = changeLogAbove(bookkeeping, changeLogStart(bookkeeping, progress))
  const records = storages.map(({ storage, span }): StateSlice => ({ kind: 'records', storage, span }))
  return progress.after === null ? changeLog : [...changeLog, ...records]
}

/** The version above which the change log is sent. */
export function changeLogStart(
  { expiryThreshold, gcThreshold }: Pick<RangeMetadata, 'expiryThreshold' | 'gcThreshold'>,
  { upTo }: SnapshotProgress,
): Version {
  return maxVersion(upTo, below(expiryThreshold < gcThreshold ? expiryThreshold : gcThreshold))
}
