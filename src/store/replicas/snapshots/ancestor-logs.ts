import type { RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { maxVersion } from '../../../common/base/version.js'
import { pastOf } from '../../kv/lineage.js'
import type { Bookkeeping, Lineage } from '../../kv/types.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import { changeLogAbove, changeLogStart, NO_PROGRESS } from './plan.js'

/**
 * The version up to which this node already has the journals that a range inherits from those it was split from. They
 * need not be sent again: a node that gets n ranges split one from another would receive n²/2 of them (test: 'receives
 * each journal only a few times if its ranges were split one from another, and remembers all requests').
 *
 * They are those of another replica here. A range is split off only once, so two ranges with a common ancestor have the
 * same past up to there. The other replica has all of it above its floors, which must not be above those of this range.
 *
 * They stay here even if the other replica leaves, because `SnapshotReceiver.needs` has this range's bookkeeping
 * already, and the collector checks that directly before each delete. A delete in progress was allowed while the other
 * replica needed them, and so concerns only what is below its floors. If the journals are damaged after this call, the
 * snapshot is not installed (see Lifecycle).
 */
export function localAncestorLogEnd(
  bookkeeping: Bookkeeping,
  { replicas, state }: { replicas: ReadonlyMap<RangeId, Replica>; state: Pick<StateStore, 'hasChangeLogGap'> },
): Version {
  const ends = new Map(pastOf(bookkeeping).map(({ range, to }) => [range, to]))
  const splitVersion = [...ends.values()].at(-1)
  if (splitVersion === undefined) return NO_VERSION
  let upTo = NO_VERSION
  for (const { hasState, machine } of replicas.values()) {
    if (hasState && retainsAtLeast(bookkeeping, machine.bookkeeping))
      upTo = maxVersion(upTo, sharedHistoryEnd(ends, machine.bookkeeping))
    if (upTo === splitVersion) break
  }
  const pieces = changeLogAbove(bookkeeping, changeLogStart(bookkeeping, NO_PROGRESS)).filter(({ from }) => from < upTo)
  return pieces.some((piece) => state.hasChangeLogGap(piece)) ? NO_VERSION : upTo
}

/** Whether another range keeps its journals at least as long as this one. */
function retainsAtLeast({ sessionFloor, collectionFloor }: Bookkeeping, other: Bookkeeping): boolean {
  return other.sessionFloor <= sessionFloor && other.collectionFloor <= collectionFloor
}

/** Up to which version another range has the same past as one whose ancestors end at `ends`. */
function sharedHistoryEnd(ends: ReadonlyMap<RangeId, Version>, { descriptor, clock, lineage }: Bookkeeping): Version {
  const own: Lineage = { range: descriptor.range, to: clock, before: lineage }
  for (let piece: Lineage | null = own; piece !== null; piece = piece.before) {
    const end = ends.get(piece.range)
    if (end !== undefined) return end < piece.to ? end : piece.to
  }
  return NO_VERSION
}
