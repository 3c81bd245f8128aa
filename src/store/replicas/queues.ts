import type { Limits } from '../../common/base/limits.js'
import type { StateStore } from '../storage/types.js'
import type { Replica } from './replica.js'
import { EXTRA_SLOTS } from './snapshots/urgency.js'

/** Something that is waiting, and its limit. `length` and `bound` have the same unit, which the name states. */
export interface Queue {
  readonly name: string
  readonly length: number
  readonly bound: number
}

/**
 * Every queue that others can fill, with its limit. For queues per range, the fullest one is shown. `bound` includes
 * what may exceed the configured limit, such as one more entry of the largest size.
 */
export function queuesOf(parts: {
  readonly limits: Limits
  readonly replicas: Iterable<Replica>
  readonly others: readonly Queue[]
  readonly versionReadBytes: number
  readonly snapshotsIn: number
  readonly snapshotsOut: number
  readonly state: Pick<StateStore, 'writeBufferBytes'>
}): readonly Queue[] {
  const all = [...parts.replicas]
  const most = (value: (replica: Replica) => number) => all.reduce((max, each) => Math.max(max, value(each)), 0)
  const {
    rangeProposalBytesMax,
    rangeReadBytesMax,
    overlayBytesMax,
    entryBytesMax,
    snapshotsInMax,
    snapshotsOutMax,
    tailBytesMax,
  } = parts.limits
  return [
    {
      name: 'proposal bytes of a range',
      length: most(({ proposals }) => proposals.bytes),
      bound: rangeProposalBytesMax,
    },
    {
      name: 'uncommitted bytes of a range',
      length: most(({ raft }) => raft.uncommittedBytes),
      bound: rangeProposalBytesMax + entryBytesMax,
    },
    {
      name: 'bytes of entries that the log has on disk',
      length: all.reduce((sum, { raft }) => sum + raft.spareBytes, 0),
      bound: tailBytesMax,
    },
    { name: 'read bytes of a range', length: most(({ reads }) => reads.bytes), bound: rangeReadBytesMax },
    { name: 'bytes of reads by version of a range', length: parts.versionReadBytes, bound: rangeReadBytesMax },
    ...parts.others,
    {
      name: 'overlay bytes',
      length: parts.state.writeBufferBytes,
      // Each range may start applying one more entry when the limit is almost reached.
      bound: overlayBytesMax + 2 * entryBytesMax * Math.max(1, all.length),
    },
    { name: 'snapshots in', length: parts.snapshotsIn, bound: snapshotsInMax + EXTRA_SLOTS },
    { name: 'snapshots out', length: parts.snapshotsOut, bound: snapshotsOutMax + EXTRA_SLOTS },
  ]
}
