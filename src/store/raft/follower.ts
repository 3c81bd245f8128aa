import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import { maybeQuiesceFollower } from './quiescence.js'
import type { Append, Entry, Heartbeat } from './types.js'

// How a Raft follower handles its leader's appends and heartbeats. "Thesis" is Ongaro's Raft dissertation.

/** Handles AppendEntries from the leader of the current term (thesis 3.5, 3.6). */
export function onAppend(core: RaftCore, message: Append): void {
  assert(message.term === core.term, 'append is not from the current term', message.term, core.term)
  core.follow(message.from)
  core.learnCatchUpTarget(message.commit)
  if (core.isUninitialized || !matches(core, message)) {
    reject(core, message)
    return
  }
  const newEntries = findNewEntries(core, message.entries)
  if (newEntries.length > 0) core.acceptEntries(newEntries)
  // The log is known to match the leader's only up to this index. Later entries may be from another leader.
  const matchIndex = Math.max(core.commit, message.previousIndex + message.entries.length) as LogIndex
  const commit = Math.min(message.commit, matchIndex) as LogIndex
  if (commit > core.commit) core.commitTo(commit)
  core.learnAllPersisted(message.allPersisted)
  core.outbox.acknowledge(message.from, matchIndex)
}

/**
 * Handles a heartbeat. Its commit index needs no log matching check, because the leader caps it at what this replica
 * has acknowledged. If it is past the end of the log anyway, this replica has lost entries. The index is then ignored,
 * and `lastIndex` in the reply shows the loss to the leader.
 */
export function onHeartbeat(core: RaftCore, message: Heartbeat): void {
  assert(message.term === core.term, 'heartbeat is not from the current term', message.term, core.term)
  core.follow(message.from)
  const { lastIndex } = core.log
  if (message.commit > core.commit && message.commit <= lastIndex) core.commitTo(message.commit)
  core.learnAllPersisted(message.allPersisted)
  maybeQuiesceFollower(core, message)
  sendHeartbeatReply(core, message.from, message.round)
}

/**
 * Tells a stale leader the current term, which makes it step down. Otherwise a replica that advanced its term alone
 * would ignore that leader forever. The reply has round 0, so that it confirms no ReadIndex request: rounds restart in
 * every term, and the old number could be mistaken for a round of the current term.
 */
export function replyToStaleLeader(core: RaftCore, { from, term }: Append | Heartbeat): void {
  assert(term < core.term, 'expected a message from an earlier term', term, core.term)
  sendHeartbeatReply(core, from, 0)
}

function sendHeartbeatReply(core: RaftCore, to: ReplicaId, round: number): void {
  const { needsSnapshot, isQuiescent: quiesce } = core
  const { lastIndex } = core.log
  const { range, from, incarnation, term } = core.envelope(to)
  core.send({ type: 'heartbeatReply', range, from, to, incarnation, term, round, lastIndex, needsSnapshot, quiesce })
}

/** The log matching check. Committed entries are in every later leader's log, so they need no comparison. */
function matches(core: RaftCore, { previousIndex, previousTerm }: Append): boolean {
  if (previousIndex < core.commit) return true
  return previousIndex <= core.log.lastIndex && core.log.term(previousIndex) === previousTerm
}

/** Skips the leading entries that this log already has, so that a duplicate append does not truncate the log. */
function findNewEntries(core: RaftCore, entries: readonly Entry[]): readonly Entry[] {
  const { log, commit } = core
  const from = entries.findIndex(
    ({ index, term }) => index > commit && (index > log.lastIndex || log.term(index) !== term),
  )
  return from < 0 ? [] : entries.slice(from)
}

/** Rejects an append, with a hint at the last entry at which the two logs could still match. */
function reject(core: RaftCore, message: Append): void {
  const hintIndex = core.log.findConflictByTerm({
    from: message.previousIndex,
    term: message.previousTerm,
    lowerBound: core.commit,
  })
  core.send({
    type: 'appendRejected',
    ...core.envelope(message.from),
    rejectedIndex: message.previousIndex,
    hintIndex,
    hintTerm: core.log.term(hintIndex),
    needsSnapshot: core.isUninitialized,
  })
}
