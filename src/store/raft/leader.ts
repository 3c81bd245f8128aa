import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, type Term, type Version } from '../../common/base/ids.js'
import { isValidTransition } from './configurations.js'
import type { RaftCore } from './core.js'
import { sendDeferred } from './deferred-appends.js'
import { Progress } from './progress.js'
import { allReplicas, isVoter, majorityValue } from './quorum.js'
import { ReadRounds } from './reads.js'
import { retryLostAppends, sendAppends } from './replication.js'
import { maybeOfferQuiescence, mayLeaderQuiesce, unquiesceLeader } from './quiescence.js'
import type { Leader } from './roles.js'
import { maybeSendTimeoutNow, maybeAbortTransfer, transferLeadership } from './transfer.js'
import type { Configuration, EntryKind, HeartbeatReply } from './types.js'

const NO_PAYLOAD = new Uint8Array(0)

/** The only place where a leader is made. Its first entry lets it commit entries of earlier terms (thesis 3.6.2, 6.4). */
export function becomeLeader(core: RaftCore): void {
  assert(core.state.role === 'candidate' && core.isHardStateDurable, 'only an elected candidate leads', core.state.role)
  const leader: Leader = {
    role: 'leader',
    peers: new Map(),
    noopIndex: (core.log.lastIndex + 1) as LogIndex,
    reads: new ReadRounds(),
    transfer: null,
    mayLease: true,
    uncommittedBytes: 0,
    heartbeatDue: false,
    heartbeatsPausedUntil: core.clock + (core.state.isFromQuiescence ? heartbeatPauseTicks(core) : 0),
    appendsDue: true,
    preferred: [],
    hasDeferred: false,
    isDeferralOver: false,
    quiesceOffer: null,
  }
  core.state = leader
  syncProgressWithConfiguration(core, leader)
  appendAsLeader(core, leader, { kind: 'noop', timestamp: core.nextTimestamp(), payload: NO_PAYLOAD })
  if (core.assistedVoter !== null) transferLeadership(core, leader, core.assistedVoter)
}

/** Leaves two heartbeats before check-quorum and the followers' timeouts. */
function heartbeatPauseTicks({ config }: RaftCore): number {
  return Math.max(0, config.electionTicksMin - 3 * config.heartbeatTicks)
}

/** Appends an entry of the current term to the leader's log. */
export function appendAsLeader(
  core: RaftCore,
  leader: Leader,
  proposal: { kind: EntryKind; timestamp: Version; payload: Uint8Array },
): { index: LogIndex; term: Term } {
  const index = (core.log.lastIndex + 1) as LogIndex
  const { term } = core
  const { kind, timestamp, payload } = proposal
  core.append({ index, term, timestamp, kind, payload })
  leader.uncommittedBytes += payload.length
  leader.appendsDue = true
  if (kind === 'configuration') syncProgressWithConfiguration(core, leader)
  return { index, term }
}

/**
 * Tracks the replicas of the current configuration: new ones are probed from the end of the log backwards, removed ones
 * get no more messages (thesis 4.1).
 */
function syncProgressWithConfiguration(core: RaftCore, leader: Leader): void {
  const replicas = allReplicas(core.configuration)
  for (const { replica, quiesceRound } of leader.peers.values()) {
    if (replicas.has(replica)) continue
    if (quiesceRound > 0) core.sendUnquiesce(replica)
    leader.peers.delete(replica)
  }
  const next = (core.log.lastIndex + 1) as LogIndex
  for (const replica of replicas) {
    if (replica === core.self || leader.peers.has(replica)) continue
    leader.peers.set(replica, new Progress(replica, next, core.config, core.clock))
  }
}

/** Whether a command may be proposed. The last one accepted may exceed the limit. */
export function canPropose(core: RaftCore): boolean {
  const { state, config } = core
  if (state.role !== 'leader' || state.transfer !== null) return false
  if (state.uncommittedBytes < config.uncommittedBytesMax) return true
  config.onLimitHit('rangeProposalBytesMax')
  return false
}

/**
 * Requires a committed entry of the leader's own term: otherwise leaders of two terms could each change the
 * configuration with a majority of their own (the bug in the first version of the single-server algorithm). Only one
 * change may be uncommitted.
 */
export function canChangeConfiguration(core: RaftCore): boolean {
  const { state } = core
  if (state.role !== 'leader' || state.transfer !== null) return false
  return isReadyToServe(core) && core.configurations.currentIndex <= core.commit
}

/**
 * Whether `next` is a legal successor in which every new voter has acknowledged something to this leader. A replica
 * without a state never votes; if it counted as a voter, the others might be too few to elect a leader that could send
 * it a snapshot (thesis 4.2.1).
 */
export function mayChangeTo(core: RaftCore, next: Configuration): boolean {
  const { state, configuration } = core
  if (state.role !== 'leader' || !canChangeConfiguration(core) || !isValidTransition(configuration, next)) return false
  return next.voters.every((id) => isVoter(configuration, id) || (state.peers.get(id)?.match ?? NO_INDEX) > NO_INDEX)
}

export function isReadyToServe(core: RaftCore): boolean {
  return core.state.role === 'leader' && core.commit >= core.state.noopIndex
}

/** Intervals follow the node's clock, not the time of the election, so that all leaders of a node send heartbeats together. */
export function ticksUntilHeartbeat({ clock, config }: RaftCore, { heartbeatsPausedUntil }: Leader): number {
  const from = Math.max(clock, heartbeatsPausedUntil)
  return from - clock + config.heartbeatTicks - (from % config.heartbeatTicks)
}

/** Runs after each tick of a leader; acts once per heartbeat interval. */
export function tickHeartbeat(core: RaftCore, leader: Leader): void {
  if (core.clock % core.config.heartbeatTicks !== 0 || core.clock <= leader.heartbeatsPausedUntil) return
  maybeAbortTransfer(core, leader)
  const isAssistOver = core.assistedVoter !== null && leader.transfer === null
  if (core.isDiskStalled || isAssistOver || !hasQuorum(core, leader)) {
    core.becomeFollower({ term: core.term, leader: null })
    return
  }
  core.isQuiescent = mayLeaderQuiesce(core, leader)
  if (core.isQuiescent) return
  leader.heartbeatDue = true
  sendDeferred(leader)
  maybeSendTimeoutNow(core, leader)
  for (const progress of leader.peers.values()) progress.onHeartbeatInterval()
}

/** Check-quorum (thesis 6.2): a majority of the voters has answered within the shortest election timeout. */
function hasQuorum(core: RaftCore, leader: Leader): boolean {
  const quorumActiveTick = majorityValue(core.configuration, (replica) =>
    replica === core.self ? core.clock : leader.peers.get(replica)!.lastActiveTick,
  )
  return core.clock - quorumActiveTick < core.config.electionTicksMin
}

export function onHeartbeatReply(core: RaftCore, leader: Leader, progress: Progress, message: HeartbeatReply): void {
  assert(message.round <= leader.reads.lastRound, 'answers a round that has not begun', message.round)
  progress.onHeartbeatReply(message)
  progress.setNeedsSnapshot(message.needsSnapshot)
  retryLostAppends(core, leader, progress)
  if (leader.reads.hasUnconfirmed) confirmReads(core, leader)
}

/** Sends heartbeats, if they are due or reads wait for them, and appends. Called by takeReady. */
export function flushLeaderMessages(core: RaftCore, leader: Leader): void {
  if (core.isQuiescent && !mayLeaderQuiesce(core, leader)) unquiesceLeader(core, leader)
  const canRead = isReadyToServe(core)
  if (leader.heartbeatDue || (canRead && leader.reads.hasWaiting)) broadcastHeartbeat(core, leader, canRead)
  if (leader.appendsDue) sendAppends(core, leader)
}

/**
 * Waiting reads join the round here, when its heartbeats are handed out, and not earlier: so every reply was sent after
 * the reads arrived, and the current commit index covers all writes acknowledged before them.
 *
 * A round that only reads have asked for leaves out the learners: their answers confirm nothing, and they are busy with
 * their snapshots. If one becomes a voter while the round is open, its answer to the next heartbeat counts for it.
 */
function broadcastHeartbeat(core: RaftCore, leader: Leader, canRead: boolean): void {
  const isForAll = leader.heartbeatDue
  leader.heartbeatDue = false
  const { commit, allPersisted } = core
  const round = leader.reads.begin(canRead ? commit : null)
  const quiesce = maybeOfferQuiescence(core, leader, round)
  for (const progress of leader.peers.values()) {
    if (!isForAll && !isVoter(core.configuration, progress.replica)) continue
    progress.onHeartbeatSent(round)
    // Beyond what it has acknowledged a follower may hold entries of another leader, which it must not commit.
    const known = Math.min(progress.match, commit) as LogIndex
    const { range, from, to, incarnation, term } = core.envelope(progress.replica)
    core.outbox.sendNow({ type: 'heartbeat', range, from, to, incarnation, term, commit: known, allPersisted, round, quiesce })
  }
  if (leader.reads.hasUnconfirmed) confirmReads(core, leader)
}

function confirmReads(core: RaftCore, leader: Leader): void {
  core.outbox.confirmReads(leader.reads.confirm(confirmedRound(core, leader)))
}

/**
 * Counts by the current configuration even if it changed while a round was open. Its majorities overlap those of the
 * one before, so a voter that elected another leader before the round is among those that must answer.
 */
export function confirmedRound(core: RaftCore, leader: Leader): number {
  return majorityValue(core.configuration, (replica) => {
    if (replica === core.self) return leader.reads.lastRound
    const progress = leader.peers.get(replica)!
    return progress.hasLostEntries ? 0 : progress.confirmedRound
  })
}
