import type { ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import type { Leader } from './roles.js'

// The leader's side of a leadership transfer (Raft thesis 3.10). The leader stops accepting proposals, waits until the
// target has its whole log, and then sends `timeoutNow`, which makes the target campaign immediately.

/** Starts a transfer. Returns false if `to` cannot take over, or if a transfer to another voter is in progress. */
export function transferLeadership(core: RaftCore, leader: Leader, to: ReplicaId): boolean {
  if (leader.transfer !== null) return leader.transfer.to === to
  const progress = leader.peers.get(to)
  if (progress === undefined || progress.hasLostEntries || !core.configuration.voters.includes(to)) return false
  leader.transfer = { to, untilTick: core.clock + core.config.electionTicksMin }
  leader.mayLease = false
  maybeSendTimeoutNow(core, leader)
  return true
}

/** Tells the transfer target to campaign if it has caught up. Repeated every heartbeat interval in case it is lost. */
export function maybeSendTimeoutNow(core: RaftCore, leader: Leader): void {
  if (leader.transfer === null) return
  const progress = leader.peers.get(leader.transfer.to)
  if (progress?.match === core.log.lastIndex) sendTimeoutNow(core, progress)
}

/**
 * Gives up a transfer that has not succeeded within an election timeout. The leader accepts proposals again, but serves
 * no more lease reads in this term: a delayed `timeoutNow` could still get the target elected during a lease.
 */
export function maybeAbortTransfer(core: RaftCore, leader: Leader): void {
  if (leader.transfer !== null && core.clock >= leader.transfer.untilTick) leader.transfer = null
}

/**
 * Steps down once the leader's own removal is committed (thesis 4.2.2). It tells the most up-to-date voter to campaign,
 * so that the range need not wait for an election timeout.
 */
export function stepDownAfterRemoval(core: RaftCore, leader: Leader): void {
  let best: Progress | null = null
  for (const id of core.configuration.voters) {
    const progress = leader.peers.get(id)
    if (progress !== undefined && (best === null || progress.match > best.match)) best = progress
  }
  if (best !== null) sendTimeoutNow(core, best)
  core.becomeFollower({ term: core.term, leader: null })
}

function sendTimeoutNow(core: RaftCore, { replica }: Progress): void {
  core.outbox.sendNow({ type: 'timeoutNow', ...core.envelope(replica) })
}
