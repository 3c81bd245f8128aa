import type { Limits } from '../../../common/base/limits.js'
import type { StateStore } from '../../storage/types.js'
import { slotsMax } from '../background/snapshots/urgency.js'
import type { QueueUsage } from '../base/queue-usage.js'
import { proposalBytesBound } from '../replica/proposals.js'
import type { Replica } from '../replica/replica.js'

/**
 * Lists every queue that clients or peers can fill, so that tests can check that memory use is bounded. For per-range
 * queues it reports the fullest one. `bound` includes any permitted overshoot of the configured limit, such as one more
 * entry of the maximum size.
 */
export function queueUsages(deps: {
  readonly limits: Limits
  readonly replicas: Iterable<Replica>
  readonly others: readonly QueueUsage[]
  readonly followerReadBytes: number
  readonly snapshotsIn: number
  readonly snapshotsOut: number
  readonly state: Pick<StateStore, 'writeBufferBytes'>
}): readonly QueueUsage[] {
  const all = [...deps.replicas]
  const maxOverReplicas = (value: (replica: Replica) => number) =>
    all.reduce((max, each) => Math.max(max, value(each)), 0)
  const {
    rangeProposalBytesMax,
    rangeReadBytesMax,
    writeBufferBytesMax,
    entryBytesMax,
    snapshotsInMax,
    snapshotsOutMax,
    tailBytesMax,
  } = deps.limits
  return [
    {
      name: 'proposal bytes of a range',
      length: maxOverReplicas(({ proposals }) => proposals.bytes),
      bound: proposalBytesBound(deps.limits),
    },
    {
      name: 'uncommitted bytes of a range',
      length: maxOverReplicas(({ raft }) => raft.uncommittedBytes),
      bound: rangeProposalBytesMax + entryBytesMax,
    },
    {
      name: 'bytes of cached entries that are already in the WAL',
      length: all.reduce((sum, { raft }) => sum + raft.evictableBytes, 0),
      bound: tailBytesMax,
    },
    { name: 'read bytes of a range', length: maxOverReplicas(({ reads }) => reads.bytes), bound: rangeReadBytesMax },
    { name: 'follower read bytes of a range', length: deps.followerReadBytes, bound: rangeReadBytesMax },
    ...deps.others,
    {
      name: 'write buffer bytes',
      length: deps.state.writeBufferBytes,
      // Each range may start applying one more entry when the limit is almost reached.
      bound: writeBufferBytesMax + 2 * entryBytesMax * Math.max(1, all.length),
    },
    { name: 'snapshots in', length: deps.snapshotsIn, bound: slotsMax(snapshotsInMax) },
    { name: 'snapshots out', length: deps.snapshotsOut, bound: slotsMax(snapshotsOutMax) },
  ]
}
