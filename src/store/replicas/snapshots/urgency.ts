import type { ReplicaId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { isUnderReplicated } from '../../../common/base/placement.js'
import type { SnapshotOfferMessage } from '../ports.js'
import type { Replica } from '../replica.js'

/** What a range lacks without a snapshot: nothing, a copy, or its majority. The numbers are on the wire. */
export const URGENCY = { move: 0, repair: 1, outage: 2 } as const
/** By how many the open snapshots may exceed their limit: see `hasSlot`. */
export const EXTRA_SLOTS = URGENCY.outage

/** Of a snapshot that this leader sends to `to`. */
export function urgencyOf({ id, raft }: Replica, to: ReplicaId, { electionTicksMin }: Limits): number {
  const { progress, configuration } = raft.status()
  const { voters, outgoing } = configuration
  const live = progress.filter(({ quietTicks }) => quietTicks < electionTicksMin)
  const takesEntries = (voter: ReplicaId) =>
    voter === id || live.some(({ replica, state }) => replica === voter && state !== 'snapshot')
  const waits = (set: readonly ReplicaId[]) => set.includes(to) && 2 * set.filter(takesEntries).length <= set.length
  if (waits(voters) || waits(outgoing)) return URGENCY.outage
  const copies = live.filter(
    (each) => voters.includes(each.replica) && each.state === 'replicate' && !each.needsSnapshot,
  )
  return isUnderReplicated({ live: 1 + copies.length, voters: voters.length }) ? URGENCY.repair : URGENCY.move
}

/** Paced snapshots keep their slots for minutes. So one that is more urgent than all open ones gets an extra slot. */
export function hasSlot(
  urgency: number,
  open: ReadonlyMap<unknown, { readonly offer: SnapshotOfferMessage }>,
  { limits, limit }: { limits: Limits; limit: 'snapshotsInMax' | 'snapshotsOutMax' },
): boolean {
  if (!limits.exceeds(limit, open.size + 1)) return true
  const slots = limits[limit] + Math.min(urgency, EXTRA_SLOTS)
  return open.size < slots && [...open.values()].every(({ offer }) => offer.urgency < urgency)
}
