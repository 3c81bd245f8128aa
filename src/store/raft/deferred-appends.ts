import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import { isVoter } from './quorum.js'
import type { Leader } from './roles.js'

/**
 * Chooses the peers that receive new entries immediately (decision 0026).
 *
 * A commit needs only a quorum. So small appends go immediately to just enough preferred peers, and to the others in a
 * batch a few milliseconds later. This resembles "thrifty" mode in EPaxos (Moraru et al., SOSP 2013). It is safe
 * because Raft cannot tell it from a slow network.
 *
 * The preferred peers are those whose acknowledgements completed the latest commit. If one slows down, another peer
 * completes the next commit and takes its place. Ties go to the next voters after this replica in configuration order.
 * A node therefore prefers the same peer for all its ranges, which lets their appends share a frame, and different
 * nodes prefer different peers.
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

/** Whether new entries must go to every peer immediately. */
export function sendsToAll(core: RaftCore, leader: Leader): boolean {
  const { preferred, peers, transfer, isDeferralOver } = leader
  if (isDeferralOver || transfer !== null || core.configuration.outgoing.length > 0) return true
  if (preferred.length < peersNeeded(core)) return true
  return !preferred.every((id) => peers.get(id)?.state === 'replicate')
}

/** Whether the entries that this peer lacks can wait for the next `sendDeferred`. */
export function mayDefer(core: RaftCore, leader: Leader, { replica, next, state, quiesceRound }: Progress): boolean {
  const { log, config } = core
  // Never delay appends to a quiescent follower: it assumes its log is current and may skip pre-vote
  // (`maySkipPreVote`).
  if (quiesceRound > 0) return false
  if (state !== 'replicate' || next > log.lastIndex || leader.preferred.includes(replica)) return false
  if (next >= log.firstInMemory && log.payloadBytes({ from: next, to: log.lastIndex }) < config.deferredBytesMax) {
    return true
  }
  config.onLimitHit('deferredBytesMax')
  return false
}

/** Makes the next `takeReady` send the deferred appends. */
export function sendDeferred(leader: Leader): void {
  if (!leader.hasDeferred) return
  leader.isDeferralOver = true
  leader.appendsDue = true
}

function peersNeeded({ configuration, self }: RaftCore): number {
  return Math.floor(configuration.voters.length / 2) + (isVoter(configuration, self) ? 0 : 1)
}
