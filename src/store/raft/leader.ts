import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, type Term, type Version } from '../../common/base/ids.js'
import { isValidTransition } from './configurations.js'
import type { RaftCore } from './core.js'
import { Progress } from './progress.js'
import { maybeOfferQuiescence, mayLeaderQuiesce, unquiesceLeader } from './quiescence.js'
import { allReplicas, isVoter, majorityValue } from './quorum.js'
import { ReadRounds } from './reads.js'
import { retryLostAppends, sendAppends } from './replication.js'
import type { Leader } from './roles.js'
import { maybeAbortTransfer, maybeSendTimeoutNow, transferLeadership } from './transfer.js'
import type { AppendAccepted, Configuration, EntryKind, HeartbeatReply } from './types.js'

// The Raft leader's proposals, heartbeats, check-quorum and ReadIndex. Sending entries is in replication.ts. Each
// broadcast of heartbeats is a numbered "round". "Thesis" is Ongaro's Raft dissertation.

const NO_PAYLOAD = new Uint8Array(0)

/**
 * Makes an elected candidate the leader. Appends a no-op, which lets it commit entries of earlier terms (thesis 3.6.2,
 * 6.4).
 */
export function becomeLeader(core: RaftCore): void {
  assert(
    core.state.role === 'candidate' && core.isHardStateDurable,
    'only a candidate with a durable vote may become leader',
    core.state.role,
  )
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
    quiesceOffer: null,
  }
  core.state = leader
  core.learnCatchUpTarget(leader.noopIndex)
  syncProgressWithConfiguration(core, leader)
  appendAsLeader(core, leader, { kind: 'noop', timestamp: core.nextTimestamp(), payload: NO_PAYLOAD })
  if (core.assistedVoter !== null) transferLeadership(core, leader, core.assistedVoter)
}

/** The longest pause that leaves time for two heartbeats before check-quorum or a follower's election timeout fires. */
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
    // A quiescent (idle) follower runs no timers, so it would not notice that the leader has dropped it.
    if (quiesceRound > 0) core.sendUnquiesce(replica)
    leader.peers.delete(replica)
  }
  const next = (core.log.lastIndex + 1) as LogIndex
  for (const replica of replicas) {
    if (replica === core.self || leader.peers.has(replica)) continue
    leader.peers.set(replica, new Progress(replica, next, core.config, core.clock))
  }
}

/** Whether a command may be proposed. The last accepted proposal may overshoot `uncommittedBytesMax`. */
export function canPropose(core: RaftCore): boolean {
  const { state, config } = core
  if (state.role !== 'leader' || state.transfer !== null) return false
  if (state.uncommittedBytes < config.uncommittedBytesMax) return true
  config.onLimitHit('rangeProposalBytesMax')
  return false
}

/**
 * Whether a configuration change may be proposed. Only one may be uncommitted at a time. The leader must also have
 * committed an entry of its own term, or leaders of two terms could each commit a change with disjoint majorities (the
 * known bug in the original single-server algorithm).
 */
export function canChangeConfiguration(core: RaftCore): boolean {
  const { state } = core
  if (state.role !== 'leader' || state.transfer !== null) return false
  return isReadyToServe(core) && core.configurations.currentIndex <= core.commit
}

/**
 * Whether `next` is a valid transition in which every new voter has acknowledged an entry to this leader.
 *
 * The acknowledgement proves that the replica has its first snapshot, without which it may be unable to vote. Promoting
 * it earlier could deadlock the range: an election might need its vote, and only an elected leader could send it the
 * snapshot (thesis 4.2.1).
 */
export function mayChangeTo(core: RaftCore, next: Configuration): boolean {
  const { state, configuration } = core
  if (state.role !== 'leader' || !canChangeConfiguration(core) || !isValidTransition(configuration, next)) return false
  return next.voters.every((id) => isVoter(configuration, id) || (state.peers.get(id)?.match ?? NO_INDEX) > NO_INDEX)
}

export function isReadyToServe(core: RaftCore): boolean {
  return core.state.role === 'leader' && core.commit >= core.state.noopIndex
}

/** Heartbeats are aligned to the node's clock, so that all leaders on a node send theirs in the same tick. */
export function ticksUntilHeartbeat({ clock, config }: RaftCore, { heartbeatsPausedUntil }: Leader): number {
  const from = Math.max(clock, heartbeatsPausedUntil)
  return from - clock + config.heartbeatTicks - (from % config.heartbeatTicks)
}

/** Ticks a leader. Once per heartbeat interval it runs check-quorum, then quiesces or schedules heartbeats. */
export function tickHeartbeat(core: RaftCore, leader: Leader): void {
  if (core.clock % core.config.heartbeatTicks !== 0 || core.clock <= leader.heartbeatsPausedUntil) return
  maybeAbortTransfer(core, leader)
  // A replica that leads only to bring another voter up to date steps down if the transfer to that voter fails.
  const isAssistOver = core.assistedVoter !== null && leader.transfer === null
  if (core.isDiskStalled || isAssistOver || !hasQuorum(core, leader)) {
    core.becomeFollower({ term: core.term, leader: null })
    return
  }
  core.isQuiescent = mayLeaderQuiesce(core, leader)
  if (core.isQuiescent) return
  leader.heartbeatDue = true
  maybeSendTimeoutNow(core, leader)
  for (const progress of leader.peers.values()) progress.onHeartbeatInterval()
}

/** Schedules heartbeats between two intervals, unless they are paused or no follower is waiting for one. */
export function maybeScheduleHeartbeat(core: RaftCore, leader: Leader): boolean {
  if (core.clock < leader.heartbeatsPausedUntil || mayLeaderQuiesce(core, leader)) return false
  leader.heartbeatDue = true
  return true
}

/** Check-quorum (thesis 6.2): a majority of the voters has answered within the shortest election timeout. */
function hasQuorum(core: RaftCore, leader: Leader): boolean {
  const quorumActiveTick = majorityValue(core.configuration, (replica) =>
    replica === core.self ? core.clock : leader.peers.get(replica)!.lastActiveTick,
  )
  return core.clock - quorumActiveTick < core.config.electionTicksMin
}

export function onHeartbeatReply(core: RaftCore, leader: Leader, progress: Progress, message: HeartbeatReply): void {
  assert(message.round <= leader.reads.lastRound, 'reply to a heartbeat round that has not started', message.round)
  progress.onHeartbeatReply(message)
  progress.setNeedsSnapshot(message.needsSnapshot)
  retryLostAppends(core, leader, progress)
  if (leader.reads.hasUnconfirmed) confirmReads(core, leader)
}

/** Whether a reply can neither commit an entry, nor confirm a round, nor make the leader send anything. */
export function isRedundantReply(core: RaftCore, leader: Leader, message: AppendAccepted | HeartbeatReply): boolean {
  if (message.term !== core.term || core.isQuiescent || !canChangeConfiguration(core)) return false
  const progress = leader.peers.get(message.from)
  if (progress?.incarnation !== message.incarnation || progress.state !== 'replicate') return false
  if (progress.needsSnapshot || progress.next <= core.log.lastIndex) return false
  if (message.type === 'appendAccepted') return message.matchIndex <= core.commit
  // If appends are outstanding, a heartbeat reply may show that they were lost.
  if (message.needsSnapshot || progress.match < core.log.lastIndex) return false
  return message.round <= confirmedRound(core, leader)
}

/** Queues the leader's due heartbeats (periodic, or for waiting reads) and appends. Called by `takeReady`. */
export function flushLeaderMessages(core: RaftCore, leader: Leader): void {
  if (core.isQuiescent && !mayLeaderQuiesce(core, leader)) unquiesceLeader(core, leader)
  const canRead = isReadyToServe(core)
  if (leader.heartbeatDue || (canRead && leader.reads.hasWaiting)) broadcastHeartbeat(core, leader, canRead)
  if (leader.appendsDue) sendAppends(core, leader)
}

/**
 * Starts a heartbeat round. Waiting reads join it here, just as the heartbeats go out. That guarantees that every reply
 * was sent after the reads arrived, and that the commit index covers all writes acknowledged before them.
 *
 * A round started only for reads skips learners, whose replies confirm nothing and which may be busy with a snapshot.
 * If a learner is promoted meanwhile, its reply to the next heartbeat also confirms this round.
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
    // Past its match index a follower may hold entries from another leader, which it must not commit.
    const known = Math.min(progress.match, commit) as LogIndex
    const { range, from, to, incarnation, term } = core.envelope(progress.replica)
    core.outbox.sendNow({
      type: 'heartbeat',
      range,
      from,
      to,
      incarnation,
      term,
      commit: known,
      allPersisted,
      round,
      quiesce,
    })
  }
  // A sole voter is its own quorum, and has no replies to wait for.
  if (leader.reads.hasUnconfirmed) confirmReads(core, leader)
}

function confirmReads(core: RaftCore, leader: Leader): void {
  core.outbox.confirmReads(leader.reads.confirm(confirmedRound(core, leader)))
}

/**
 * The latest heartbeat round that a quorum has acknowledged.
 *
 * It is safe to use the current configuration even if it changed during the round, because every majority of it
 * overlaps every majority of the previous one. Had a newer leader been elected before the round, the quorum would
 * include one of its voters, and that voter would not have acknowledged the round.
 */
export function confirmedRound(core: RaftCore, leader: Leader): number {
  return majorityValue(core.configuration, (replica) => {
    if (replica === core.self) return leader.reads.lastRound
    const progress = leader.peers.get(replica)!
    return progress.hasLostEntries ? 0 : progress.confirmedRound
  })
}
