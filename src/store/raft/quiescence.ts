// Quiescence, as in CockroachDB: an idle range sends no Raft heartbeats and runs no timers. Node heartbeats detect
// failures instead (decision 0033). Two nodes are "in contact" while each receives the other's node heartbeats.
//
// Safety does not depend on quiescence, because to Raft a quiescent replica is just a slow one. A quiescent leader
// confirms no heartbeat rounds, so its lease expires as usual, and a follower honours that lease for an election
// timeout after its last reply.
//
// Three rules ensure that a range which needs a leader gets one (model-checked in test/store/raft/quiescence):
// 1. A replica stays quiescent only while the node incarnations it quiesced with are in contact (`mayStayQuiescent`).
// 2. A leaderless replica is never silent: it requests votes or, if it cannot lead, sends `unquiesce`. Its node may
//   pause it for a while to limit concurrent elections.
// 3. Any such message unquiesces a follower, and makes a leader send heartbeats until the sender quiesces again.
//
// An incarnation is one run of a node's process, from start to exit.
import type { ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import { majorityValue } from './quorum.js'
import type { Leader } from './roles.js'
import type { Heartbeat, Message } from './types.js'

/** Whether the conditions under which this replica quiesced still hold (rule 1 above). */
export function mayStayQuiescent(core: RaftCore): boolean {
  const { state } = core
  return state.role === 'leader' ? mayLeaderQuiesce(core, state) : !core.needsSnapshot && isLeaderAlive(core)
}

// ---- Leader ----

/**
 * Returns whether the heartbeats of `round` (one numbered broadcast) carry an offer, which asks followers to quiesce.
 * If `commit` or `allPersisted` has changed since the last offer, a new offer starts, and followers must accept it
 * again. Otherwise the leader could stop its heartbeats before they have learned the new indexes.
 */
export function maybeOfferQuiescence(core: RaftCore, leader: Leader, round: number): boolean {
  const { commit, allPersisted } = core
  if (!isIdle(core, leader)) leader.quiesceOffer = null
  else if (!isOfferCurrent(core, leader)) leader.quiesceOffer = { round, commit, allPersisted }
  return leader.quiesceOffer !== null
}

/**
 * A leader may quiesce once a majority is in contact and every peer in contact has accepted the current offer. A peer
 * that stayed active would time out and campaign. An acceptance does not count if the peer has restarted since.
 */
export function mayLeaderQuiesce(core: RaftCore, leader: Leader): boolean {
  const { quiesceOffer, reads, peers } = leader
  if (!isOfferCurrent(core, leader) || reads.hasWaiting || reads.hasUnconfirmed || !isIdle(core, leader)) return false
  for (const { replica, incarnation, quiesceRound } of peers.values()) {
    const liveIncarnation = core.liveness.incarnationOf(replica)
    if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < quiesceOffer!.round))
      return false
  }
  return isMajorityInContact(core)
}

function isOfferCurrent({ commit, allPersisted }: RaftCore, { quiesceOffer }: Leader): boolean {
  return quiesceOffer?.commit === commit && quiesceOffer.allPersisted === allPersisted
}

/**
 * Whether everything is applied and replicated. Ignores unreachable peers, or one dead node would keep all its ranges
 * active.
 */
function isIdle(core: RaftCore, { transfer, peers }: Leader): boolean {
  const { lastIndex } = core.log
  if (core.applied < lastIndex || core.writes.persistedIndex < lastIndex) return false
  if (transfer !== null || core.configuration.outgoing.length > 0) return false
  for (const { replica, match, state } of peers.values()) {
    if ((match < lastIndex || state !== 'replicate') && isInContact(core, replica)) return false
  }
  return true
}

/**
 * Unquiesces a leader and marks its reachable peers as recently active. They were sent nothing to reply to, so
 * check-quorum would otherwise depose the leader immediately.
 */
export function unquiesceLeader(core: RaftCore, leader: Leader): void {
  for (const progress of leader.peers.values()) {
    const isReachable = isInContact(core, progress.replica)
    progress.lastActiveTick = core.clock - (isReachable ? 0 : core.liveness.silentTicks(progress.replica))
    if (!isReachable) progress.becomeUnreachable()
  }
  core.isQuiescent = false
}

/** Ticks since a peer last replied to this leader. During quiescence, node heartbeats count as replies. */
export function silentTicksOf(core: RaftCore, { replica, lastActiveTick }: Progress): number {
  if (!core.isQuiescent) return core.clock - lastActiveTick
  return isInContact(core, replica) ? 0 : Math.max(core.config.electionTicksMin, core.liveness.silentTicks(replica))
}

// ---- Follower ----

/**
 * Accepts the leader's offer to quiesce if this follower is caught up. A heartbeat's commit index is capped at the
 * match index, so if it equals the last index, this log has no entries that the leader lacks.
 */
export function maybeQuiesceFollower(core: RaftCore, { quiesce, commit, incarnation, from }: Heartbeat): void {
  if (
    !quiesce ||
    commit !== core.log.lastIndex ||
    core.needsSnapshot ||
    core.liveness.incarnationOf(from) !== incarnation
  )
    return
  core.isQuiescent = true
  core.quiescedLeaderIncarnation = incarnation
}

/**
 * Whether the leader's node is still running. If only this node has lost contact and a majority still reaches it, the
 * leader counts as alive: a campaign would fail and keep the other replicas from quiescing.
 */
function isLeaderAlive(core: RaftCore): boolean {
  const { liveness, leader, quiescedLeaderIncarnation } = core
  if (leader === null) return false
  const incarnation = liveness.incarnationOf(leader)
  if (incarnation !== null) return incarnation === quiescedLeaderIncarnation
  return isMajority(core, (voter) => voter === leader || liveness.canReach(voter, leader))
}

/**
 * Unquiesces a follower. If the leader is alive, the follower asks it for a heartbeat, and treats its latest node
 * heartbeat as a lease renewal. Otherwise it prepares for an election.
 */
export function unquiesceFollower(core: RaftCore): void {
  core.isQuiescent = false
  const leader = core.leader!
  if (isLeaderAlive(core)) {
    core.extendLeaseFrom(core.clock - core.liveness.silentTicks(leader))
    core.sendUnquiesce(leader)
  } else {
    core.quiescedLeaderIncarnation = null
    scheduleFailover(core)
  }
}

/**
 * Ticks until a follower that has left quiescence resends `unquiesce` to its leader. If the first message was lost, the
 * leader would send no heartbeats, and the follower would campaign needlessly.
 */
export function ticksUntilUnquiesceRetry({ quiescedLeaderIncarnation, electionElapsed, config }: RaftCore): number {
  const interval = 2 * config.heartbeatTicks
  return quiescedLeaderIncarnation === null ? Number.POSITIVE_INFINITY : interval - (electionElapsed % interval)
}

/** Whether this is an active follower whose leader's node is down. */
export function needsFailover(core: RaftCore): boolean {
  const { isQuiescent, leader, liveness, state } = core
  if (isQuiescent || state.role !== 'follower' || leader === null || core.isUninitialized) return false
  return liveness.incarnationOf(leader) === null && !isLeaderAlive(core)
}

/**
 * Stops honouring the leader's lease once its node has been silent for an election timeout in real time. Leases are
 * normally counted in ticks, but ticks run slow on an overloaded node, which would delay the failover.
 *
 * This is safe because a leader counts its lease from when it sent a heartbeat, which is before that heartbeat arrived
 * here. Heartbeats of earlier leaders arrived earlier still. If a delayed heartbeat arrives later, this replica starts
 * honouring the lease again.
 */
function maybeReleaseLease(core: RaftCore): void {
  if (core.liveness.isLeaseOver(core.leader!)) core.releaseLease()
}

/**
 * Sets the election timer so that the designated successor campaigns first. With random timeouts, some of a failed
 * node's many ranges would wait long or split the vote.
 */
export function scheduleFailover(core: RaftCore): void {
  maybeReleaseLease(core)
  if (isSuccessor(core)) core.campaignAfterLease()
  else core.campaignAfterSuccessor()
}

/** Whether this follower is quiescent and would let another voter campaign first if the leader failed. */
export function awaitsSuccessor(core: RaftCore): boolean {
  return core.isQuiescent && core.leader !== null && !isSuccessor(core)
}

/**
 * Whether the successor of a failed leader may skip pre-vote. Pre-vote answers two questions, and here both answers are
 * already known:
 *
 * 1. Has a majority lost the leader? Node heartbeats show that, for all ranges together.
 * 2. Is this replica's log up to date? The logs were equal when the range quiesced, and a new entry would have
 *   unquiesced this replica as long as it was in contact. So the shortcut applies only if contact was lost just now. If
 *   an entry was missed at that very moment, the cost is one extra term.
 */
export function maySkipPreVote(core: RaftCore): boolean {
  const { leader, liveness, self, config } = core
  if (leader === null || core.isInLease || !core.mayCampaign || isInContact(core, leader)) return false
  if (liveness.silentTicks(leader) > config.electionTicksMin + 2 * config.heartbeatTicks) return false
  const hasLost = (voter: ReplicaId) =>
    voter === self || (isInContact(core, voter) && !liveness.canReach(voter, leader))
  return isMajority(core, hasLost) && isSuccessor(core)
}

/**
 * Whether this replica is the voter designated to campaign first, which avoids split votes. The choice varies by range.
 */
function isSuccessor(core: RaftCore): boolean {
  const liveVoters = core.configuration.voters.filter((id) => id !== core.leader && isInContact(core, id))
  if (core.isUninitialized || core.eligibility.campaignsLate || !isMajorityInContact(core)) return false
  return liveVoters[core.config.range % liveVoters.length] === core.self
}

// ---- All roles ----

/**
 * Implements rule 3 above; call it before handling a message. Messages from the leader unquiesce in `RaftCore.follow`.
 */
export function unquiesceOnMessage(core: RaftCore, { type, from }: Message): void {
  if (type !== 'unquiesce' && type !== 'preVote' && type !== 'vote') return
  const { state } = core
  if (state.role === 'leader') {
    const progress = state.peers.get(from)
    if (progress !== undefined) progress.quiesceRound = 0
  } else if (core.leader !== null) {
    if (core.isQuiescent) unquiesceFollower(core)
    maybeReleaseLease(core)
  }
}

export function isMajorityInContact(core: RaftCore): boolean {
  return isMajority(core, (voter) => isInContact(core, voter))
}

export function isInContact(core: RaftCore, replica: ReplicaId): boolean {
  return replica === core.self || core.liveness.incarnationOf(replica) !== null
}

function isMajority({ configuration }: RaftCore, counts: (voter: ReplicaId) => boolean): boolean {
  return majorityValue(configuration, (voter) => (counts(voter) ? 1 : 0)) === 1
}
