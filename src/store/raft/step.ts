import { assertNever } from '../../common/base/assert.js'
import type { RaftCore } from './core.js'
import { onLeaderlessPeer, onPreVote, onPreVoteReply, onTimeoutNow, onVote, onVoteReply } from './election.js'
import { onAppend, onHeartbeat, replyToStaleLeader } from './follower.js'
import { onHeartbeatReply } from './leader.js'
import { unquiesceOnMessage } from './quiescence.js'
import { onAppendAccepted, onAppendRejected } from './replication.js'
import type { AppendAccepted, AppendRejected, HeartbeatReply, Message, Unquiesce } from './types.js'

/**
 * The entry point for all Raft messages. Drops misaddressed ones, updates the term, and calls the message's handler.
 */
export function step(core: RaftCore, message: Message): void {
  if (message.range !== core.config.range || message.to !== core.self || message.from === core.self) return
  unquiesceOnMessage(core, message)
  // This message only restarts an idle replica's timers and heartbeats, so its term does not matter.
  if (message.type === 'unquiesce') return
  checkTermAndDispatch(core, message)
  if (message.type === 'preVote') onLeaderlessPeer(core, message)
}

function checkTermAndDispatch(core: RaftCore, message: Exclude<Message, Unquiesce>): void {
  if (shouldIgnoreVoteRequest(core, message)) return
  if (message.term > core.term && !isAboutNextTerm(message)) {
    const isFromLeader = message.type === 'append' || message.type === 'heartbeat'
    core.becomeFollower({ term: message.term, leader: isFromLeader ? message.from : null })
  }
  if (message.term < core.term) replyToStaleMessage(core, message)
  else dispatch(core, message)
}

/**
 * A replica that has recently heard from a leader ignores vote requests, and does not even adopt their term, because
 * that leader may hold a lease (Raft thesis 4.2.3, 9.6). Requests with the `transfer` flag are exempt.
 */
function shouldIgnoreVoteRequest(core: RaftCore, message: Message): boolean {
  if (message.type !== 'preVote' && message.type !== 'vote') return false
  if (core.mayNotVote) return true
  if (message.type === 'vote' && message.transfer) return false
  return message.term >= core.term && core.isInLease
}

/** Answers a request from an earlier term, so that its sender learns the current term. */
function replyToStaleMessage(core: RaftCore, message: Message): void {
  const envelope = core.envelope(message.from)
  if (message.type === 'append' || message.type === 'heartbeat') replyToStaleLeader(core, message)
  else if (message.type === 'preVote') core.send({ type: 'preVoteReply', ...envelope, granted: false })
  else if (message.type === 'vote') core.send({ type: 'voteReply', ...envelope, granted: false })
}

function dispatch(core: RaftCore, message: Exclude<Message, Unquiesce>): void {
  switch (message.type) {
    case 'preVote':
      return onPreVote(core, message)
    case 'preVoteReply':
      return onPreVoteReply(core, message)
    case 'vote':
      return onVote(core, message)
    case 'voteReply':
      return onVoteReply(core, message)
    case 'append':
      return onAppend(core, message)
    case 'heartbeat':
      return onHeartbeat(core, message)
    case 'timeoutNow':
      return onTimeoutNow(core, message)
    case 'appendAccepted':
    case 'appendRejected':
    case 'heartbeatReply':
      return onPeerReply(core, message)
    default:
      return assertNever(message)
  }
}

function onPeerReply(core: RaftCore, message: AppendAccepted | AppendRejected | HeartbeatReply): void {
  if (core.state.role !== 'leader') return
  const progress = core.state.peers.get(message.from)
  if (progress === undefined) return
  // If the peer's node has restarted, the leader probes its log again.
  if (progress.observeIncarnation(message.incarnation)) core.state.appendsDue = true
  // A peer that has lost acknowledged entries does not count for check-quorum.
  if (!progress.hasLostEntries) progress.lastActiveTick = core.clock
  progress.quiesceRound = message.type === 'heartbeatReply' && message.quiesce ? message.round : 0
  if (message.type === 'appendAccepted') onAppendAccepted(core, core.state, progress, message)
  else if (message.type === 'appendRejected') onAppendRejected(core, core.state, progress, message)
  else onHeartbeatReply(core, core.state, progress, message)
  if (core.state.role === 'leader' && progress.maybeStartSnapshot(core.clock))
    core.outbox.requestSnapshot(progress.replica)
}

/** A pre-vote and its grant carry a term that no replica has entered yet. */
function isAboutNextTerm(message: Message): boolean {
  return message.type === 'preVote' || (message.type === 'preVoteReply' && message.granted)
}
