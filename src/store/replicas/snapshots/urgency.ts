import type { ReplicaId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { isUnderReplicated } from '../../../common/base/placement.js'
import type { SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'

/**
 * Snapshot priorities. For a `move` the range is healthy, for a `repair` it is under-replicated, and in an `outage` it
 * has no quorum without the receiver. The numbers are part of the wire protocol.
 */
export const URGENCY = { move: 0, repair: 1, outage: 2 } as const
/** How many urgent snapshots may run beyond the concurrency limit (see `hasSlot`). */
export const EXTRA_SLOTS = URGENCY.outage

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

/**
 * Whether another snapshot may start beside the `open` ones. A throttled snapshot can run for minutes, and must not
 * hold up a more urgent one. So a snapshot that is more urgent than all open ones may exceed the limit: by one for a
 * repair, and by two for an outage.
 */
export function hasSlot(
  urgency: number,
  open: ReadonlyMap<unknown, { readonly offer: SnapshotOfferMessage }>,
  { limits, limit }: { limits: Limits; limit: 'snapshotsInMax' | 'snapshotsOutMax' },
): boolean {
  if (!limits.exceeds(limit, open.size + 1)) return true
  const slots = limits[limit] + Math.min(urgency, EXTRA_SLOTS)
  return open.size < slots && [...open.values()].every(({ offer }) => offer.urgency < urgency)
}
