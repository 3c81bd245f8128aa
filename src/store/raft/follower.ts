import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import { maybeQuiesceFollower } from './quiescence.js'
import type { Append, Entry, Heartbeat } from './types.js'

/** An append from the leader of the current term (thesis 3.5, 3.6). */
export function onAppend(core: RaftCore, message: Append): void {
  assert(message.term === core.term, 'an append of another term', message.term, core.term)
  core.follow(message.from)
  if (core.isUninitialized || !matches(core, message)) {
    reject(core, message)
    return
  }
  const newEntries = findNewEntries(core, message.entries)
  if (newEntries.length > 0) core.acceptEntries(newEntries)
  // Only up to this index is the log known to match the leader's: later entries may come from another leader.
  const matchIndex = Math.max(core.commit, message.previousIndex + message.entries.length) as LogIndex
  const commit = Math.min(message.commit, matchIndex) as LogIndex
  if (commit > core.commit) core.commitTo(commit)
  core.learnAllPersisted(message.allPersisted)
  core.outbox.acknowledge(message.from, matchIndex)
}

/** The leader caps the commit index at what this replica has acknowledged, so a higher one is not meant for this log. */
export function onHeartbeat(core: RaftCore, message: Heartbeat): void {
  assert(message.term === core.term, 'a heartbeat of another term', message.term, core.term)
  core.follow(message.from)
  const { lastIndex } = core.log
  if (message.commit > core.commit && message.commit <= lastIndex) core.commitTo(message.commit)
  core.learnAllPersisted(message.allPersisted)
  maybeQuiesceFollower(core, message)
  sendHeartbeatReply(core, message.from, message.round)
}

/**
 * Answers a leader of an older term with the current term. Without that, a replica that has advanced its term alone
 * would ignore its leader for ever. The answer confirms no read round, as rounds are numbered per term.
 */
export function replyToStaleLeader(core: RaftCore, { from, term }: Append | Heartbeat): void {
  assert(term < core.term, 'the term is not old', term, core.term)
  sendHeartbeatReply(core, from, 0)
}

function sendHeartbeatReply(core: RaftCore, to: ReplicaId, round: number): void {
  const { needsSnapshot, isQuiescent: quiesce } = core
  const { lastIndex } = core.log
  const { range, from, incarnation, term } = core.envelope(to)
  core.send({ type: 'heartbeatReply', range, from, to, incarnation, term, round, lastIndex, needsSnapshot, quiesce })
}

/** Committed entries are in every later leader's log (leader completeness), so they need no comparison. */
function matches(core: RaftCore, { previousIndex, previousTerm }: Append): boolean {
  if (previousIndex < core.commit) return true
  return previousIndex <= core.log.lastIndex && core.log.term(previousIndex) === previousTerm
}

/** The entries from the first one on that this log lacks. Entries that it has already must not truncate it. */
function findNewEntries(core: RaftCore, entries: readonly Entry[]): readonly Entry[] {
  const { log, commit } = core
  const from = entries.findIndex(
    ({ index, term }) => index > commit && (index > log.lastIndex || log.term(index) !== term),
  )
  return from < 0 ? [] : entries.slice(from)
}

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
