// Rest: an idle range sends no heartbeats and runs no timers; the beats between nodes stand in for them (decision 0033).
//
// Safety does not depend on it. To Raft a resting replica is a slow one. A resting leader confirms no rounds, so its
// lease ends as always, and a follower stays bound for an election timeout after its last answer.
//
// A range that needs a leader gets one because of three rules (explored in test/store/raft/rest):
// 1. A replica rests only while the boots that it agreed with are in contact with its node (`mayRest`).
// 2. A replica without a leader is never silent: it asks for votes or, if it can't lead, sends `wake`. Its node may
//    park it for a while, to bound the number of elections.
// 3. Any such message wakes a follower, and makes a leader repeat its heartbeats until the sender agrees again.
import type { ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import { majorityValue } from './quorum.js'
import type { Leader } from './roles.js'
import type { Heartbeat, Message } from './types.js'

/** Whether a resting replica may go on resting. */
export function mayStayQuiescent(core: RaftCore): boolean {
  const { state } = core
  return state.role === 'leader' ? mayLeaderQuiesce(core, state) : !core.needsSnapshot && isLeaderAlive(core)
}

// ---- the leader ----

/** Whether the heartbeats of `round` offer rest. An offer stands while they have nothing new to tell. */
export function maybeOfferQuiescence(core: RaftCore, leader: Leader, round: number): boolean {
  const { commit, allPersisted } = core
  if (!isIdle(core, leader)) leader.quiesceOffer = null
  else if (!isOfferCurrent(core, leader)) leader.quiesceOffer = { round, commit, allPersisted }
  return leader.quiesceOffer !== null
}

/** All peers in contact must have agreed, as one that stays awake would campaign, and must make a majority. */
export function mayLeaderQuiesce(core: RaftCore, leader: Leader): boolean {
  const { quiesceOffer, reads, peers } = leader
  if (!isOfferCurrent(core, leader) || reads.hasWaiting || reads.hasUnconfirmed || !isIdle(core, leader)) return false
  for (const { replica, incarnation, quiesceRound } of peers.values()) {
    const liveIncarnation = core.liveness.incarnationOf(replica)
    if (liveIncarnation !== null && (liveIncarnation !== incarnation || quiesceRound < quiesceOffer!.round)) return false
  }
  return isMajorityInContact(core)
}

function isOfferCurrent({ commit, allPersisted }: RaftCore, { quiesceOffer }: Leader): boolean {
  return quiesceOffer?.commit === commit && quiesceOffer.allPersisted === allPersisted
}

/** Peers that are out of contact do not count, or one dead node would keep all its ranges awake. */
function isIdle(core: RaftCore, { transfer, peers }: Leader): boolean {
  const { lastIndex } = core.log
  if (core.applied < lastIndex || core.writes.persistedIndex < lastIndex) return false
  if (transfer !== null || core.configuration.outgoing.length > 0) return false
  for (const { replica, match, state } of peers.values()) {
    if ((match < lastIndex || state !== 'replicate') && isInContact(core, replica)) return false
  }
  return true
}

/** Peers were not asked meanwhile: if their silence counted, check-quorum would depose the leader at once. */
export function unquiesceLeader(core: RaftCore, leader: Leader): void {
  for (const progress of leader.peers.values()) {
    const isReachable = isInContact(core, progress.replica)
    progress.lastActiveTick = core.clock - (isReachable ? 0 : core.liveness.silentTicks(progress.replica))
    if (!isReachable) progress.becomeUnreachable()
  }
  core.isQuiescent = false
}

/** Ticks since a peer has last answered its leader; at rest its node's beats count as answers. */
export function silentTicksOf(core: RaftCore, { replica, lastActiveTick }: Progress): number {
  if (!core.isQuiescent) return core.clock - lastActiveTick
  return isInContact(core, replica) ? 0 : Math.max(core.config.electionTicksMin, core.liveness.silentTicks(replica))
}

// ---- a follower ----

/** The commit index of a heartbeat is capped at what matches the leader's log, so the last entry is the leader's last. */
export function maybeQuiesceFollower(core: RaftCore, { quiesce, commit, incarnation, from }: Heartbeat): void {
  if (!quiesce || commit !== core.log.lastIndex || core.needsSnapshot || core.liveness.incarnationOf(from) !== incarnation) return
  core.isQuiescent = true
  core.quiescedLeaderIncarnation = incarnation
}

/** If only this node has lost the leader's, a campaign would be in vain, and would keep the others awake. */
function isLeaderAlive(core: RaftCore): boolean {
  const { liveness, leader, quiescedLeaderIncarnation } = core
  if (leader === null) return false
  const incarnation = liveness.incarnationOf(leader)
  if (incarnation !== null) return incarnation === quiescedLeaderIncarnation
  return isMajority(core, (voter) => voter === leader || liveness.canReach(voter, leader))
}

/** A living leader is asked for a heartbeat, and the beats of its node bind like those that they stood for. */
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

/** A follower that is awake may be taken for resting, if its message was lost: it repeats `wake` before it campaigns. */
export function ticksUntilUnquiesceRetry({ quiescedLeaderIncarnation, electionElapsed, config }: RaftCore): number {
  const interval = 2 * config.heartbeatTicks
  return quiescedLeaderIncarnation === null ? Number.POSITIVE_INFINITY : interval - (electionElapsed % interval)
}

/** It is awake, and its leader's node is lost. */
export function needsFailover(core: RaftCore): boolean {
  const { isQuiescent, leader, liveness, state } = core
  if (isQuiescent || state.role !== 'follower' || leader === null || core.isUninitialized) return false
  return liveness.incarnationOf(leader) === null && !isLeaderAlive(core)
}

/**
 * A busy node counts its ticks slowly, but a lease runs in real time, from before its heartbeat arrived here. The
 * heartbeats of earlier leaders arrived earlier still, and one that is yet to come binds this replica anew.
 */
function maybeReleaseLease(core: RaftCore): void {
  if (core.liveness.isLeaseOver(core.leader!)) core.releaseLease()
}

/** Followers that are awake elect in the same order: of many ranges, some would draw long timeouts and split the votes. */
export function scheduleFailover(core: RaftCore): void {
  maybeReleaseLease(core)
  if (isSuccessor(core)) core.campaignAfterLease()
  else core.campaignAfterSuccessor()
}

/** It rests under a leader that its node has lost, and it is another voter's turn to campaign. */
export function awaitsSuccessor(core: RaftCore): boolean {
  return core.isQuiescent && core.leader !== null && !isSuccessor(core)
}

/**
 * The beats have said for all ranges at once what a pre-vote would ask for one: a majority is in contact and does not hear
 * the leader. They don't compare logs. But the logs were equal when the range came to rest, and an entry would have woken
 * this replica while it had contact, so that must have ended just now. An entry that was lost with it costs a second term.
 */
export function maySkipPreVote(core: RaftCore): boolean {
  const { leader, liveness, self, config } = core
  if (leader === null || core.isInLease || !core.mayCampaign || isInContact(core, leader)) return false
  if (liveness.silentTicks(leader) > config.electionTicksMin + 2 * config.heartbeatTicks) return false
  const hasLost = (voter: ReplicaId) => voter === self || (isInContact(core, voter) && !liveness.canReach(voter, leader))
  return isMajority(core, hasLost) && isSuccessor(core)
}

/** One voter campaigns before the others, so that no votes are split. Which one depends on the range. */
function isSuccessor(core: RaftCore): boolean {
  const liveVoters = core.configuration.voters.filter((id) => id !== core.leader && isInContact(core, id))
  if (core.isUninitialized || core.eligibility.campaignsLate || !isMajorityInContact(core)) return false
  return liveVoters[core.config.range % liveVoters.length] === core.self
}

// ---- both ----

/** Call this before a message is handled. Those of a leader wake its followers by `Core.follow`. */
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
