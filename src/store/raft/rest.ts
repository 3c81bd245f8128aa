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
import type { Core } from './core.js'
import type { Progress } from './progress.js'
import { majorityValue } from './quorum.js'
import type { Leader } from './roles.js'
import type { Heartbeat, Message } from './types.js'

/** Whether a resting replica may go on resting. */
export function mayRest(core: Core): boolean {
  const { state } = core
  return state.role === 'leader' ? mayLeaderRest(core, state) : !core.needsSnapshot && isLeaderAlive(core)
}

// ---- the leader ----

/** Whether the heartbeats of `round` offer rest. An offer stands while they have nothing new to tell. */
export function maybeOfferRest(core: Core, leader: Leader, round: number): boolean {
  const { commit, allPersisted } = core
  if (!isIdle(core, leader)) leader.offer = null
  else if (!isOfferCurrent(core, leader)) leader.offer = { round, commit, allPersisted }
  return leader.offer !== null
}

/** All peers in contact must have agreed, as one that stays awake would campaign, and must make a majority. */
export function mayLeaderRest(core: Core, leader: Leader): boolean {
  const { offer, reads, peers } = leader
  if (!isOfferCurrent(core, leader) || reads.isWaiting || reads.isOpen || !isIdle(core, leader)) return false
  for (const { replica, boot, restRound } of peers.values()) {
    const inContact = core.liveness.bootOf(replica)
    if (inContact !== null && (inContact !== boot || restRound < offer!.round)) return false
  }
  return isMajorityInContact(core)
}

function isOfferCurrent({ commit, allPersisted }: Core, { offer }: Leader): boolean {
  return offer?.commit === commit && offer.allPersisted === allPersisted
}

/** Peers that are out of contact do not count, or one dead node would keep all its ranges awake. */
function isIdle(core: Core, { transfer, peers }: Leader): boolean {
  const { lastIndex } = core.log
  if (core.applied < lastIndex || core.writes.persistedIndex < lastIndex) return false
  if (transfer !== null || core.configuration.outgoing.length > 0) return false
  for (const { replica, match, state } of peers.values()) {
    if ((match < lastIndex || state !== 'replicate') && isInContact(core, replica)) return false
  }
  return true
}

/** Peers were not asked meanwhile: if their silence counted, check-quorum would depose the leader at once. */
export function wakeLeader(core: Core, leader: Leader): void {
  for (const progress of leader.peers.values()) {
    const isThere = isInContact(core, progress.replica)
    progress.heardTick = core.clock - (isThere ? 0 : core.liveness.quietTicks(progress.replica))
    if (!isThere) progress.becomeUnreachable()
  }
  core.isResting = false
}

/** Ticks since a peer has last answered its leader; at rest its node's beats count as answers. */
export function quietTicksOf(core: Core, { replica, heardTick }: Progress): number {
  if (!core.isResting) return core.clock - heardTick
  return isInContact(core, replica) ? 0 : Math.max(core.config.electionTicksMin, core.liveness.quietTicks(replica))
}

// ---- a follower ----

/** The commit index of a heartbeat is capped at what matches the leader's log, so the last entry is the leader's last. */
export function maybeAcceptRest(core: Core, { quiesce, commit, boot, from }: Heartbeat): void {
  if (!quiesce || commit !== core.log.lastIndex || core.needsSnapshot || core.liveness.bootOf(from) !== boot) return
  core.isResting = true
  core.restedUnder = boot
}

/** If only this node has lost the leader's, a campaign would be in vain, and would keep the others awake. */
function isLeaderAlive(core: Core): boolean {
  const { liveness, leader, restedUnder } = core
  if (leader === null) return false
  const boot = liveness.bootOf(leader)
  if (boot !== null) return boot === restedUnder
  return isMajority(core, (voter) => voter === leader || liveness.hears(voter, leader))
}

/** A living leader is asked for a heartbeat, and the beats of its node bind like those that they stood for. */
export function wakeFollower(core: Core): void {
  core.isResting = false
  const leader = core.leader!
  if (isLeaderAlive(core)) {
    core.bindFrom(core.clock - core.liveness.quietTicks(leader))
    core.wake(leader)
  } else {
    core.restedUnder = null
    lineUp(core)
  }
}

/** A follower that is awake may be taken for resting, if its message was lost: it repeats `wake` before it campaigns. */
export function ticksUntilReminder({ restedUnder, waited, config }: Core): number {
  const every = 2 * config.heartbeatTicks
  return restedUnder === null ? Number.POSITIVE_INFINITY : every - (waited % every)
}

/** It is awake, and its leader's node is lost. */
export function isOrphaned(core: Core): boolean {
  const { isResting, leader, liveness, state } = core
  if (isResting || state.role !== 'follower' || leader === null || core.isEmpty) return false
  return liveness.bootOf(leader) === null && !isLeaderAlive(core)
}

/**
 * A busy node counts its ticks slowly, but a lease runs in real time, from before its heartbeat arrived here. The
 * heartbeats of earlier leaders arrived earlier still, and one that is yet to come binds this replica anew.
 */
function maybeUnbind(core: Core): void {
  if (core.liveness.isLeaseOver(core.leader!)) core.unbind()
}

/** Followers that are awake elect in the same order: of many ranges, some would draw long timeouts and split the votes. */
export function lineUp(core: Core): void {
  maybeUnbind(core)
  if (isSuccessor(core)) core.campaignSoon()
  else core.campaignSecond()
}

/** It rests under a leader that its node has lost, and it is another voter's turn to campaign. */
export function awaitsSuccessor(core: Core): boolean {
  return core.isResting && core.leader !== null && !isSuccessor(core)
}

/**
 * The beats have said for all ranges at once what a pre-vote would ask for one: a majority is in contact and does not hear
 * the leader. They don't compare logs. But the logs were equal when the range came to rest, and an entry would have woken
 * this replica while it had contact, so that must have ended just now. An entry that was lost with it costs a second term.
 */
export function maySkipPreVote(core: Core): boolean {
  const { leader, liveness, self, config } = core
  if (leader === null || core.isBound || !core.mayCampaign || isInContact(core, leader)) return false
  if (liveness.quietTicks(leader) > config.electionTicksMin + 2 * config.heartbeatTicks) return false
  const hasLost = (voter: ReplicaId) => voter === self || (isInContact(core, voter) && !liveness.hears(voter, leader))
  return isMajority(core, hasLost) && isSuccessor(core)
}

/** One voter campaigns before the others, so that no votes are split. Which one depends on the range. */
function isSuccessor(core: Core): boolean {
  const living = core.configuration.voters.filter((id) => id !== core.leader && isInContact(core, id))
  if (core.isEmpty || core.fitness.campaignsLate || !isMajorityInContact(core)) return false
  return living[core.config.range % living.length] === core.self
}

// ---- both ----

/** Call this before a message is handled. Those of a leader wake its followers by `Core.follow`. */
export function disturb(core: Core, { type, from }: Message): void {
  if (type !== 'wake' && type !== 'preVote' && type !== 'vote') return
  const { state } = core
  if (state.role === 'leader') {
    const progress = state.peers.get(from)
    if (progress !== undefined) progress.restRound = 0
  } else if (core.leader !== null) {
    if (core.isResting) wakeFollower(core)
    maybeUnbind(core)
  }
}

export function isMajorityInContact(core: Core): boolean {
  return isMajority(core, (voter) => isInContact(core, voter))
}

export function isInContact(core: Core, replica: ReplicaId): boolean {
  return replica === core.self || core.liveness.bootOf(replica) !== null
}

function isMajority({ configuration }: Core, counts: (voter: ReplicaId) => boolean): boolean {
  return majorityValue(configuration, (voter) => (counts(voter) ? 1 : 0)) === 1
}
