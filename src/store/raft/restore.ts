import { assert } from '../../common/base/assert.js'
import type { LogIndex, Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { SnapshotPoint } from './types.js'

/**
 * Moves a replica's Raft state to a snapshot whose data is already on disk. `point` is the last entry that the snapshot
 * covers. If the log contains that entry, later entries are kept. Otherwise the whole log is dropped. Returns false on
 * a leader, or if the snapshot is not needed.
 *
 * The log continues from `point` immediately. The acknowledgement to the leader waits until the switch to the snapshot
 * (`Ready.restored`) is synced, because a crash before then would leave the replica with its old state.
 */
export function restore(core: RaftCore, point: SnapshotPoint): boolean {
  assert(point.configuration.voters.length > 0, 'snapshot has no voters', point.index)
  // A snapshot is normally useful only beyond the commit index. A replica whose state is missing or corrupt accepts any
  // snapshot that does not move its applied index backwards.
  const lowest = core.eligibility.needsSnapshot ? core.applied : core.commit + 1
  if (core.state.role === 'leader' || point.index < lowest) return false
  const { index, term, configuration } = point
  const isInLog = core.log.has(point)
  assert(isInLog || index > core.commit, 'snapshot conflicts with a committed entry', index, core.commit)
  if (core.state.role !== 'follower' || term > core.term) {
    core.becomeFollower({ term: Math.max(term, core.term) as Term, leader: null })
  }
  if (isInLog) {
    core.log.truncateTo(point)
    core.writes.restoreKeepingLog({ index, term })
  } else {
    core.configurations.truncateFrom((core.commit + 1) as LogIndex)
    core.writes.restoreReplacingLog({ index, term }, core.commit)
    core.log.restart(point)
  }
  core.configurations.restore(index, configuration)
  if (index > core.commit) core.commitTo(index)
  core.learnCatchUpTarget(index)
  core.appliedTo(index)
  core.eligibility = { ...core.eligibility, needsSnapshot: false }
  if (core.leader !== null) core.outbox.acknowledge(core.leader, core.commit)
  return true
}
