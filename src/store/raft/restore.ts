import { assert } from '../../common/base/assert.js'
import type { LogIndex, Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { SnapshotPoint } from './types.js'

/**
 * Restores a staged snapshot. If the log contains the entry at `point`, later entries are kept. Otherwise all
 * uncommitted entries are dropped. Returns false on a leader, or if the snapshot contains nothing new.
 *
 * The log continues from `point` immediately, but the acknowledgement waits until the `Ready` with `restored` is
 * synced, because an earlier crash would leave the replica with its old state.
 */
export function restore(core: RaftCore, point: SnapshotPoint): boolean {
  assert(point.configuration.voters.length > 0, 'snapshot has no voters', point.index)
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
  core.appliedTo(index)
  core.eligibility = { ...core.eligibility, needsSnapshot: false }
  if (core.leader !== null) core.outbox.acknowledge(core.leader, core.commit)
  return true
}
