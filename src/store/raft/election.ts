import { assert } from '../../common/base/assert.js'
import type { ReplicaId, Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import { becomeLeader } from './leader.js'
import { isLeaderless, isPreferredCandidate, recordLeaderlessPeer } from './leaderless.js'
import { isInContact, isMajorityInContact, ticksUntilUnquiesceRetry } from './quiescence.js'
import { allVoters, isVoter, voteResult } from './quorum.js'
import type { Candidate, Leader, PreCandidate, RoleState } from './roles.js'
import type { PreVote, PreVoteReply, TimeoutNow, Vote, VoteReply } from './types.js'

// Raft elections with pre-vote, from both the candidate's and the voter's side. "Thesis" is Ongaro's Raft dissertation.
//
// A quiescent range is idle, and has stopped its Raft heartbeats and timers. Its nodes still exchange node heartbeats,
// and two nodes are "in contact" while each receives the other's. A replica is "in lease" for an election timeout after
// it hears from a leader, and ignores vote requests during that time.

/** Ticks until a non-leader's election timeout, or until it must resend a request if that is sooner. */
export function ticksUntilElectionEvent(core: RaftCore, state: NonLeader): number {
  if (state.role === 'follower' && !core.isStartingUp)
    return Math.min(core.ticksUntilElectionTimeout, ticksUntilUnquiesceRetry(core))
  const interval = voteRequestInterval(core, state)
  return Math.min(
    core.ticksUntilElectionTimeout,
    // The ticks until `tickElection` next sends vote requests, from 1 to `interval`.
    interval - ((core.electionElapsed + interval - firstVoteRequestTick(state)) % interval),
  )
}

/**
 * Ticks between retries of a vote request. When a node fails, thousands of quiescent ranges hold elections together and
 * replies are slow, so their first retry waits longer.
 */
function voteRequestInterval({ config }: RaftCore, state: NonLeader): number {
  const { heartbeatTicks, electionTicksMin } = config
  if (state.role !== 'candidate' || !state.isFromQuiescence) return heartbeatTicks
  return Math.max(heartbeatTicks, electionTicksMin - 2 * heartbeatTicks)
}

/** Ticks after a role change or timeout reset at which a replica first sends vote requests. */
function firstVoteRequestTick({ role }: NonLeader): number {
  return role === 'follower' ? 1 : 0
}

/** Advances the election timer of a non-leader. Campaigns when it expires, and retries vote requests until then. */
export function tickElection(core: RaftCore, state: NonLeader, ticks: number): void {
  if (state.role === 'follower' && ticks === ticksUntilUnquiesceRetry(core)) core.sendUnquiesce(state.leader!)
  core.electionElapsed += ticks
  if (core.isPastElectionTimeout) {
    if (!core.mayCampaign) unquiesceVoters(core)
    else if (isAwaitingSlowVotes(core, state)) core.resetElectionTimer()
    else becomePreCandidate(core)
    return
  }
  if (core.electionElapsed % voteRequestInterval(core, state) !== firstVoteRequestTick(state)) return
  if (state.role === 'candidate') state.isFromQuiescence = false
  if (state.role !== 'follower') requestVotes(core, state)
  else if (core.isStartingUp && core.mayCampaign) {
    // A follower that has just restarted sends pre-votes only to announce that it has no leader (see leaderless.ts).
    requestVotes(core, state)
    maybeCampaignImmediately(core)
  }
}

/**
 * Whether a candidate should stay in its term despite the timeout. If no voter has rejected the candidate and a
 * majority is in contact, the votes are probably just slow, and a new term would invalidate them. The candidate keeps
 * resending its requests, so a lost request cannot make it wait forever.
 */
function isAwaitingSlowVotes(core: RaftCore, state: NonLeader): boolean {
  if (state.role !== 'candidate' || state.transfer || [...state.votes.values()].includes(false)) return false
  return isMajorityInContact(core)
}

/**
 * Wakes the voters when this replica times out but cannot campaign. They may not have noticed that the leader is gone.
 */
function unquiesceVoters(core: RaftCore): void {
  for (const voter of allVoters(core.configuration)) if (voter !== core.self) core.sendUnquiesce(voter)
  core.resetElectionTimer()
}

/**
 * Campaigns without waiting for the election timeout, if no leader lease can exist (see leaderless.ts). The requests
 * carry the `transfer` flag, which makes voters skip their check for a lease.
 */
function maybeCampaignImmediately(core: RaftCore): void {
  const { role } = core.state
  if (role === 'leader' || role === 'candidate' || core.leader !== null) return
  if (!core.mayCampaign || !core.mayVoteFor(core.self)) return
  if (isLeaderless(core) && isPreferredCandidate(core)) becomeCandidate(core, { transfer: true })
}

/** Handles what every pre-vote request implies, even one that is ignored: its sender has no leader. */
export function onLeaderlessPeer(core: RaftCore, message: PreVote): void {
  recordLeaderlessPeer(core, message)
  maybeCampaignImmediately(core)
}

type NonLeader = Exclude<RoleState, Leader>

/** Asks all voters whether an election in the next term could be won, without changing any term (thesis 9.6). */
export function becomePreCandidate(core: RaftCore): void {
  assert(
    core.configurations.mayBeVoter(core.self) && core.state.role !== 'leader',
    'only a non-leader voter may campaign',
    core.state.role,
  )
  assert(!core.isInLease, 'cannot campaign during a leader lease', core.electionElapsed)
  const state: PreCandidate = { role: 'preCandidate', votes: new Map() }
  core.state = state
  core.resetElectionTimer()
  requestVotes(core, state)
  countVote(core, state, { from: core.self, granted: true })
}

/**
 * Starts an election in the next term. The candidate's own vote counts only once it is durable. Otherwise a sole voter
 * could lead a term, crash, and lead the same term again with a different log.
 */
export function becomeCandidate(core: RaftCore, { transfer = false, isFromQuiescence = false }): void {
  assert(
    core.configurations.mayBeVoter(core.self) && core.state.role !== 'leader',
    'only a non-leader voter may campaign',
    core.state.role,
  )
  core.moveToTerm((core.term + 1) as Term)
  core.voteFor(core.self)
  core.isQuiescent = false
  const state: Candidate = { role: 'candidate', votes: new Map(), transfer, isFromQuiescence }
  core.state = state
  core.resetElectionTimer()
  requestVotes(core, state)
}

/** Counts a candidate's vote for itself if that vote has become durable. */
export function maybeCountOwnVote(core: RaftCore): void {
  const { state } = core
  if (state.role !== 'candidate' || !core.isHardStateDurable) return
  assert(core.vote === core.self, 'candidate voted for another replica', core.vote)
  countVote(core, state, { from: core.self, granted: true })
}

/** Replies whether this replica would vote for the sender in the requested term (thesis 9.6). */
export function onPreVote(core: RaftCore, message: PreVote): void {
  // Granting a pre-vote changes neither the vote, the term nor the election timer. The grant echoes the requested term.
  const couldVote = message.term > core.term || couldVoteInThisTerm(core, message.from)
  const mayVote = couldVote && core.mayVoteFor(message.from)
  const granted = mayVote && isUpToDate(core, message)
  if (mayVote && !granted) core.expediteCampaign(message.from)
  if (granted && winsPreVoteTie(core, message)) return
  const term = granted ? message.term : core.term
  const { range, from, to, incarnation } = core.envelope(message.from)
  core.send({ type: 'preVoteReply', range, from, to, incarnation, term, granted })
}

/**
 * Whether to withhold a pre-vote from an equally good rival. If two pre-candidates granted each other's requests they
 * would split the vote, so the lower id stays silent. It does so for only half an election timeout, because it may
 * reach fewer voters than its rival.
 */
function winsPreVoteTie(core: RaftCore, { from, term, lastIndex, lastTerm }: PreVote): boolean {
  const { state, log, electionElapsed, config } = core
  if (state.role !== 'preCandidate' || from < core.self || electionElapsed >= config.electionTicksMin / 2) return false
  return term === core.term + 1 && lastIndex === log.lastIndex && lastTerm === log.lastTerm && isInContact(core, from)
}

/** Handles RequestVote: grants at most one vote per term, and only to an up-to-date log (thesis 3.4, 3.6.1). */
export function onVote(core: RaftCore, message: Vote): void {
  assert(message.term === core.term, 'vote request is not from the current term', message.term, core.term)
  const { from } = message
  const mayVote = couldVoteInThisTerm(core, from) && core.mayVoteFor(from)
  const granted = mayVote && isUpToDate(core, message)
  if (granted) {
    core.voteFor(from)
    core.resetElectionTimer()
  } else if (mayVote && !core.isInLease) {
    // This happens when a stalled leader appended more entries after the pre-vote and was then deposed by the
    // candidate's term. The candidate may win without this vote, so give it a heartbeat interval to announce that.
    core.expediteCampaign(from, core.config.heartbeatTicks)
  }
  const { range, to, incarnation, term } = core.envelope(from)
  core.send({ type: 'voteReply', range, from: core.self, to, incarnation, term, granted })
}

export function onPreVoteReply(core: RaftCore, message: PreVoteReply): void {
  const { state } = core
  if (state.role !== 'preCandidate') return
  // Ignore replies from earlier terms. A grant carries the requested term, and a rejection the voter's own term.
  if (message.term === (message.granted ? core.term + 1 : core.term)) countVote(core, state, message)
}

export function onVoteReply(core: RaftCore, message: VoteReply): void {
  assert(message.term === core.term, 'vote reply is not from the current term', message.term, core.term)
  if (core.state.role === 'candidate') countVote(core, core.state, message)
}

/** Campaigns immediately to complete a leadership transfer. The leader has already given up its lease (thesis 3.10). */
export function onTimeoutNow(core: RaftCore, message: TimeoutNow): void {
  const isFromLeader = core.state.role === 'follower' && core.state.leader === message.from
  if (isFromLeader && core.mayCampaign) becomeCandidate(core, { transfer: true })
}

/**
 * Sends a vote or pre-vote request to every voter that has not replied. Requests are retried, because they may be lost
 * or arrive during a lease. A pre-vote from a follower only announces that it has no leader (see leaderless.ts).
 */
function requestVotes(core: RaftCore, state: NonLeader, voters = allVoters(core.configuration)): void {
  const { lastIndex, lastTerm } = core.log
  for (const to of voters) {
    if (to === core.self || (state.role !== 'follower' && state.votes.has(to))) continue
    const { range, from, incarnation, term } = core.envelope(to)
    if (state.role !== 'candidate') {
      core.send({ type: 'preVote', range, from, to, incarnation, term: (term + 1) as Term, lastIndex, lastTerm })
    } else {
      core.send({ type: 'vote', range, from, to, incarnation, term, lastIndex, lastTerm, transfer: state.transfer })
    }
  }
}

/**
 * Resends a pending vote request to a peer that has just connected. Returns false if this replica is not requesting its
 * vote.
 */
export function maybeResendVoteRequest(core: RaftCore, to: ReplicaId): boolean {
  const { state } = core
  if (state.role === 'leader' || !isVoter(core.configuration, to)) return false
  if (state.role === 'follower' && !(core.isStartingUp && core.mayCampaign)) return false
  requestVotes(core, state, [to])
  return true
}

/** Counts the first answer of each voter, and acts once the election is decided. `voteResult` ignores learners. */
function countVote(
  core: RaftCore,
  state: PreCandidate | Candidate,
  { from, granted }: { from: ReplicaId; granted: boolean },
): void {
  if (state.votes.has(from)) return
  state.votes.set(from, granted)
  const result = voteResult(core.configuration, state.votes)
  if (result === 'lost') core.becomeFollower({ term: core.term, leader: null })
  if (result !== 'won') return
  if (state.role === 'preCandidate') becomeCandidate(core, { transfer: false })
  else becomeLeader(core)
}

function couldVoteInThisTerm(core: RaftCore, candidate: ReplicaId): boolean {
  return core.vote === candidate || (core.vote === null && core.leader === null)
}

/** Thesis 3.6.1: the log with the later last term is more up to date; with equal terms, the longer one. */
function isUpToDate({ log }: RaftCore, candidate: { lastIndex: number; lastTerm: number }): boolean {
  if (candidate.lastTerm !== log.lastTerm) return candidate.lastTerm > log.lastTerm
  return candidate.lastIndex >= log.lastIndex
}
