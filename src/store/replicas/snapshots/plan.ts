import type { Key, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import { pastOf } from '../../kv/lineage.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Checkpoint, SnapshotPosition, StateSlice } from '../../storage/types.js'
import type { SnapshotProgress } from '../ports.js'

export type ChangeLogPiece = StateSlice & { readonly kind: 'changeLog' }

/**
 * The journal records from which a range's sessions are rebuilt: its own and those of the ranges it was split from,
 * above the session floor.
 */
export function sessionChangeLog(bookkeeping: Bookkeeping): readonly ChangeLogPiece[] {
  return changeLogAbove(bookkeeping, below(bookkeeping.sessionFloor))
}

/** An outcome exactly at the floor is still remembered. */
function below(threshold: Version): Version {
  return Math.max(threshold - 1, NO_VERSION) as Version
}

/** The journal records after `above` of the range and of those it was split from, oldest first. */
export function changeLogAbove(bookkeeping: Bookkeeping, above: Version): readonly ChangeLogPiece[] {
  const { descriptor, clock } = bookkeeping
  const pieces: ChangeLogPiece[] = []
  let from = above
  for (const { range, to } of [...pastOf(bookkeeping), { range: descriptor.range, to: clock }]) {
    if (to > from) pieces.push({ kind: 'changeLog', range, from, to })
    from = maxVersion(from, to)
  }
  return pieces
}

/** Sorts before all keys, as those start with a key space. */
const BEFORE_ALL: SnapshotPosition = { key: '' as Key, version: LAST_VERSION }

export const NO_PROGRESS: SnapshotProgress = { upTo: NO_VERSION, after: BEFORE_ALL }

export function includesKeys({ after }: SnapshotProgress): boolean {
  return after === null || after.key > BEFORE_ALL.key
}

export function isSameProgress(a: SnapshotProgress, b: SnapshotProgress): boolean {
  return a.upTo === b.upTo && a.after?.key === b.after?.key && a.after?.version === b.after?.version
}

/**
 * Whether a replica that has `held` can be brought to this state by sending only what was written since. That needs all
 * versions above `held.upTo`, tombstones included; they are complete if the collection floor is not above it.
 */
export function canResumeFrom(progress: SnapshotProgress, { collectionFloor, clock }: Bookkeeping): boolean {
  return progress.upTo <= clock && (progress.upTo >= collectionFloor || !includesKeys(progress))
}

/**
 * The parts of a replica's state, as of the bookkeeping's clock, that a receiver with `held` lacks, in the order in
 * which they are read: the journal, with the records that it names for keys in `held`, and then all other keys. The
 * journal is sent as far back as old versions are kept, not only as sessions need it: so the receiver can later send
 * others only what was written since.
 */
export function snapshotPieces(
  bookkeeping: Bookkeeping,
  storages: Checkpoint['storages'],
  progress: SnapshotProgress,
): readonly StateSlice[] {
  const changeLog = changeLogAbove(bookkeeping, changeLogStart(bookkeeping, progress))
  const records = storages.map(({ storage, span }): StateSlice => ({ kind: 'records', storage, span }))
  return progress.after === null ? changeLog : [...changeLog, ...records]
}

/** The journal is sent from after this version on. */
export function changeLogStart(
  { sessionFloor, collectionFloor }: Pick<Bookkeeping, 'sessionFloor' | 'collectionFloor'>,
  { upTo }: SnapshotProgress,
): Version {
  return maxVersion(upTo, below(sessionFloor < collectionFloor ? sessionFloor : collectionFloor))
}
