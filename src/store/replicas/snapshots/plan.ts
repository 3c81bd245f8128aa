import type { Key, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import { pastOf } from '../../kv/lineage.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Checkpoint, SnapshotPosition, StateSlice } from '../../storage/types.js'
import type { Held } from '../ports.js'

export type JournalPiece = StateSlice & { readonly kind: 'changeLog' }

/**
 * The journal records from which a range's sessions are rebuilt: its own and those of the ranges it was split from,
 * above the session floor.
 */
export function sessionJournal(bookkeeping: Bookkeeping): readonly JournalPiece[] {
  return journalAbove(bookkeeping, below(bookkeeping.sessionFloor))
}

/** An outcome exactly at the floor is still remembered. */
function below(floor: Version): Version {
  return Math.max(floor - 1, NO_VERSION) as Version
}

/** The journal records after `above` of the range and of those it was split from, oldest first. */
export function journalAbove(bookkeeping: Bookkeeping, above: Version): readonly JournalPiece[] {
  const { descriptor, clock } = bookkeeping
  const pieces: JournalPiece[] = []
  let from = above
  for (const { range, to } of [...pastOf(bookkeeping), { range: descriptor.range, to: clock }]) {
    if (to > from) pieces.push({ kind: 'changeLog', range, from, to })
    from = maxVersion(from, to)
  }
  return pieces
}

/** Sorts before all keys, as those start with a key space. */
const BEFORE_ALL: SnapshotPosition = { key: '' as Key, version: LAST_VERSION }

export const NOTHING_HELD: Held = { upTo: NO_VERSION, after: BEFORE_ALL }

export function holdsKeys({ after }: Held): boolean {
  return after === null || after.key > BEFORE_ALL.key
}

export function isSame(a: Held, b: Held): boolean {
  return a.upTo === b.upTo && a.after?.key === b.after?.key && a.after?.version === b.after?.version
}

/**
 * Whether a replica that has `held` can be brought to this state by sending only what was written since. That needs all
 * versions above `held.upTo`, tombstones included; they are complete if the collection floor is not above it.
 */
export function leadsTo(held: Held, { collectionFloor, clock }: Bookkeeping): boolean {
  return held.upTo <= clock && (held.upTo >= collectionFloor || !holdsKeys(held))
}

/**
 * The parts of a replica's state, as of the bookkeeping's clock, that a receiver with `held` lacks, in the order in
 * which they are read: the journal, with the records that it names for keys in `held`, and then all other keys. The
 * journal is sent as far back as old versions are kept, not only as sessions need it: so the receiver can later send
 * others only what was written since.
 */
export function piecesOf(
  bookkeeping: Bookkeeping,
  storages: Checkpoint['storages'],
  held: Held,
): readonly StateSlice[] {
  const journal = journalAbove(bookkeeping, journalFrom(bookkeeping, held))
  const records = storages.map(({ storage, span }): StateSlice => ({ kind: 'records', storage, span }))
  return held.after === null ? journal : [...journal, ...records]
}

/** The journal is sent from after this version on. */
export function journalFrom(
  { sessionFloor, collectionFloor }: Pick<Bookkeeping, 'sessionFloor' | 'collectionFloor'>,
  { upTo }: Held,
): Version {
  return maxVersion(upTo, below(sessionFloor < collectionFloor ? sessionFloor : collectionFloor))
}
