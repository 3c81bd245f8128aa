import type { RangeId, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import { maxVersion } from '../../../../common/base/version.js'
import { neededAncestors } from '../../../kv/lineage.js'
import type { Lineage, RangeMetadata } from '../../../kv/types.js'
import type { StateStore } from '../../../storage/types.js'
import { changeLogAbove, changeLogStart, NO_PROGRESS } from '../../base/state/slices.js'
import type { Replica } from '../../replica/replica.js'

/**
 * Returns the version up to which this node already has the history that an incoming snapshot would carry, so that the
 * sender can omit it.
 *
 * A range's history from before it was split off is in the change logs of its ancestors, and a snapshot includes those.
 * If A split off B and B split off C, the snapshots of all three would carry A's log. A chain of n ranges would
 * transfer n²/2 logs (tested in test/sim/replication/snapshots.slow.test.ts).
 *
 * So the receiver looks for a local replica with a common ancestor. A range is split off only once, so the two share
 * their history up to the point where they parted. That replica keeps history only above its own GC and session expiry
 * thresholds, so these must not be higher than the incoming range's.
 *
 * The shared records cannot go missing unnoticed during the transfer, even if that replica is removed:
 *
 * - Before each delete, the garbage collector checks `SnapshotReceiver.pinnedStates`, which already includes the
 *   incoming range.
 * - A delete that is already running was approved while the related replica existed, so it only affects records below
 *   that replica's thresholds.
 * - If the change logs are found corrupt, the snapshot is not installed (see `ReplicaLifecycle`).
 */
export function localAncestorLogEnd(
  bookkeeping: RangeMetadata,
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

/** Whether `other` retains history at least as far back as the first range does. */
function retainsAtLeast({ expiryThreshold, gcThreshold }: RangeMetadata, other: RangeMetadata): boolean {
  return other.expiryThreshold <= expiryThreshold && other.gcThreshold <= gcThreshold
}

/**
 * The version up to which a range shares its history with the incoming range. `ends` maps each ancestor of the incoming
 * range to the version of its split.
 */
function sharedHistoryEnd(ends: ReadonlyMap<RangeId, Version>, { descriptor, clock, lineage }: RangeMetadata): Version {
  const own: Lineage = { range: descriptor.range, to: clock, before: lineage }
  for (let slice: Lineage | null = own; slice !== null; slice = slice.before) {
    const end = ends.get(slice.range)
    if (end !== undefined) return end < slice.to ? end : slice.to
  }
  return NO_VERSION
}
