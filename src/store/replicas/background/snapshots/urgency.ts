import type { ReplicaId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { isUnderReplicated } from '../../../../common/base/placement.js'
import type { SnapshotOfferMessage } from '../../base/ports.js'
import { URGENCY } from '../../base/ports.js'
import type { Replica } from '../../replica/replica.js'

/** The urgency of a snapshot from this leader to follower `to`. */
export function urgencyOf({ id, raft }: Replica, to: ReplicaId, { electionTicksMin }: Limits): number {
  const { progress, configuration } = raft.status()
  const { voters, outgoing } = configuration
  const live = progress.filter(({ silentTicks }) => silentTicks < electionTicksMin)
  const takesEntries = (voter: ReplicaId) =>
    voter === id || live.some(({ replica, state }) => replica === voter && state !== 'snapshot')
  const waits = (set: readonly ReplicaId[]) => set.includes(to) && 2 * set.filter(takesEntries).length <= set.length
  if (waits(voters) || waits(outgoing)) return URGENCY.outage
  const copies = live.filter(
    (each) => voters.includes(each.replica) && each.state === 'replicate' && !each.needsSnapshot,
  )
  return isUnderReplicated({ live: 1 + copies.length, voters: voters.length }) ? URGENCY.repair : URGENCY.move
}

/** The most snapshots that `hasSlot` admits under a concurrency limit. */
export function slotsMax(limit: number): number {
  return 2 * limit + URGENCY.outage
}

/**
 * Whether another snapshot may start beside the `open` ones. A snapshot of a large range can run for minutes,
 * and must not hold up others. So the limit has two exceptions:
 *
 * - Snapshots that have run for `snapshotSlotMs` do not count, up to as many as the limit itself.
 * - A snapshot that is more urgent than all counted ones may exceed it: by one for a repair, and by two for an outage.
 */
export function hasSlot(
  urgency: number,
  open: Iterable<{ readonly offer: SnapshotOfferMessage; readonly admittedMs: number }>,
  { limits, limit, nowMs }: { limits: Limits; limit: 'snapshotsInMax' | 'snapshotsOutMax'; nowMs: number },
): boolean {
  const counted = [...open]
    .sort((a, b) => a.admittedMs - b.admittedMs)
    .filter(({ admittedMs }, index) => index >= limits[limit] || !limits.exceeds('snapshotSlotMs', nowMs - admittedMs))
  if (!limits.exceeds(limit, counted.length + 1)) return true
  const slots = limits[limit] + Math.min(urgency, URGENCY.outage)
  return counted.length < slots && counted.every(({ offer }) => offer.urgency < urgency)
}
