import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import { isVoter } from './quorum.js'
import type { Leader } from './roles.js'

/**
 * A commit needs the acknowledgements of only some peers. Small appends are sent at once to as many as it needs, and to
 * the others a few milliseconds later, several entries together: "thrifty" in EPaxos (Moraru et al., SOSP 2013), but
 * with the rest sent soon. Only the time of sending changes, as on a slow network.
 *
 * Preferred are peers that had acknowledged the last committed entry in time. If one of them becomes slow or silent, another one
 * completes the next commit as soon as it has the deferred entries, and is preferred from then on. Between equally fast ones the order
 * of the configuration decides, from this replica on: so a node prefers the same one for all its ranges, and sends it one message for
 * all, and each node is preferred by another one.
 */
export function updatePreferredPeers(core: RaftCore, leader: Leader, committed: LogIndex): void {
  const { voters } = core.configuration
  const needed = peersNeeded(core)
  const own = voters.indexOf(core.self)
  const preferred: ReplicaId[] = []
  for (let step = 1; step <= voters.length && preferred.length < needed; step++) {
    const progress = leader.peers.get(voters[(own + step) % voters.length]!)
    if (progress !== undefined && progress.match >= committed) preferred.push(progress.replica)
  }
  leader.preferred = preferred
}

/** Whether all new entries must be sent to every peer at once. */
export function sendsToAll(core: RaftCore, leader: Leader): boolean {
  const { preferred, peers, transfer, isDeferralOver } = leader
  if (isDeferralOver || transfer !== null || core.configuration.outgoing.length > 0) return true
  if (preferred.length < peersNeeded(core)) return true
  return !preferred.every((id) => peers.get(id)?.state === 'replicate')
}

/** Whether the entries that this peer lacks can wait for the next `sendDeferred`. */
export function mayDefer(core: RaftCore, leader: Leader, { replica, next, state, quiesceRound }: Progress): boolean {
  const { log, config } = core
  // One that rests takes its log for complete, and might campaign with it (see `maySkipPreVote`).
  if (quiesceRound > 0) return false
  if (state !== 'replicate' || next > log.lastIndex || leader.preferred.includes(replica)) return false
  if (next >= log.firstInMemory && log.payloadBytes({ from: next, to: log.lastIndex }) < config.deferredBytesMax) {
    return true
  }
  config.onLimitHit('deferredBytesMax')
  return false
}

/** The next `takeReady` sends what was deferred. */
export function sendDeferred(leader: Leader): void {
  if (!leader.hasDeferred) return
  leader.isDeferralOver = true
  leader.appendsDue = true
}

function peersNeeded({ configuration, self }: RaftCore): number {
  return Math.floor(configuration.voters.length / 2) + (isVoter(configuration, self) ? 0 : 1)
}
