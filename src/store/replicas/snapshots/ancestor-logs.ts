import type { RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { maxVersion } from '../../../common/base/version.js'
import { neededAncestors } from '../../kv/lineage.js'
import type { Bookkeeping, Lineage } from '../../kv/types.js'
import type { StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import { changeLogAbove, changeLogStart, NO_PROGRESS } from './plan.js'

/**
 * Returns the version up to which this node already has the change logs that a range inherits from its ancestors, so
 * that a snapshot can omit them. Otherwise a node that receives a chain of n split ranges would be sent n²/2 change
 * logs (tested in test/sim/replication/snapshots.test.ts).
 *
 * The local copy belongs to a related replica. A range is split off only once, so two ranges with a common ancestor
 * share their history up to that point. The related replica has all of it above its own thresholds, so these must not
 * be higher than the incoming range's.
 *
 * The records survive even if that replica is removed. `SnapshotReceiver.pinnedStates` already includes the incoming
 * range, and the garbage collector checks it right before each delete. A delete that is already running was approved
 * while the related replica existed, so it only affects records below that replica's thresholds. If the change logs are
 * found corrupt after this call, the snapshot is not installed (see `ReplicaLifecycle`).
 */
export function localAncestorLogEnd(
  bookkeeping: Bookkeeping,
  { replicas, state }: { replicas: ReadonlyMap<RangeId, Replica>; state: Pick<StateStore, 'hasChangeLogGap'> },
): Version {
  const ends = new Map(neededAncestors(bookkeeping).map(({ range, to }) => [range, to]))
  const splitVersion = [...ends.values()].at(-1)
  if (splitVersion === undefined) return NO_VERSION
  let upTo = NO_VERSION
  for (const { hasState, machine } of replicas.values()) {
    if (hasState && retainsAtLeast(bookkeeping, machine.bookkeeping))
      upTo = maxVersion(upTo, sharedHistoryEnd(ends, machine.bookkeeping))
    if (upTo === splitVersion) break
  }
  const slices = changeLogAbove(bookkeeping, changeLogStart(bookkeeping, NO_PROGRESS)).filter(({ from }) => from < upTo)
  return slices.some((slice) => state.hasChangeLogGap(slice)) ? NO_VERSION : upTo
}

/** Whether another range keeps its change logs at least as long as this one. */
function retainsAtLeast({ expiryThreshold, gcThreshold }: Bookkeeping, other: Bookkeeping): boolean {
  return other.expiryThreshold <= expiryThreshold && other.gcThreshold <= gcThreshold
}

/**
 * The version up to which a range shares its history with the incoming range. `ends` maps each ancestor of the incoming
 * range to the version of its split.
 */
function sharedHistoryEnd(ends: ReadonlyMap<RangeId, Version>, { descriptor, clock, lineage }: Bookkeeping): Version {
  const own: Lineage = { range: descriptor.range, to: clock, before: lineage }
  for (let slice: Lineage | null = own; slice !== null; slice = slice.before) {
    const end = ends.get(slice.range)
    if (end !== undefined) return end < slice.to ? end : slice.to
  }
  return NO_VERSION
}
