import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { Core } from './core.js'
import { maybeAcceptRest } from './rest.js'
import type { Append, Entry, Heartbeat } from './types.js'

/** An append from the leader of the current term (thesis 3.5, 3.6). */
export function onAppend(core: Core, message: Append): void {
  assert(message.term === core.term, 'an append of another term', message.term, core.term)
  core.follow(message.from)
  if (core.isEmpty || !matches(core, message)) {
    reject(core, message)
    return
  }
  const fresh = withoutKnown(core, message.entries)
  if (fresh.length > 0) core.acceptEntries(fresh)
  // Only up to this index is the log known to match the leader's: later entries may come from another leader.
  const matchIndex = Math.max(core.commit, message.previousIndex + message.entries.length) as LogIndex
  const commit = Math.min(message.commit, matchIndex) as LogIndex
  if (commit > core.commit) core.commitTo(commit)
  core.learnAllPersisted(message.allPersisted)
  core.outbox.acknowledge(message.from, matchIndex)
}

/** The leader caps the commit index at what this replica has acknowledged, so a higher one is not meant for this log. */
export function onHeartbeat(core: Core, message: Heartbeat): void {
  assert(message.term === core.term, 'a heartbeat of another term', message.term, core.term)
  core.follow(message.from)
  const { lastIndex } = core.log
  if (message.commit > core.commit && message.commit <= lastIndex) core.commitTo(message.commit)
  core.learnAllPersisted(message.allPersisted)
  maybeAcceptRest(core, message)
  answer(core, message.from, message.round)
}

/**
 * Answers a leader of an older term with the current term. Without that, a replica that has advanced its term alone
 * would ignore its leader for ever. The answer confirms no read round, as rounds are numbered per term.
 */
export function answerWithTerm(core: Core, { from, term }: Append | Heartbeat): void {
  assert(term < core.term, 'the term is not old', term, core.term)
  answer(core, from, 0)
}

function answer(core: Core, to: ReplicaId, round: number): void {
  const { needsSnapshot, isResting: quiesce } = core
  const { lastIndex } = core.log
  const { range, from, boot, term } = core.envelope(to)
  core.send({ type: 'heartbeatReply', range, from, to, boot, term, round, lastIndex, needsSnapshot, quiesce })
}

/** Committed entries are in every later leader's log (leader completeness), so they need no comparison. */
function matches(core: Core, { previousIndex, previousTerm }: Append): boolean {
  if (previousIndex < core.commit) return true
  return previousIndex <= core.log.lastIndex && core.log.term(previousIndex) === previousTerm
}

/** The entries from the first one on that this log lacks. Entries that it has already must not truncate it. */
function withoutKnown(core: Core, entries: readonly Entry[]): readonly Entry[] {
  const { log, commit } = core
  const from = entries.findIndex(
    ({ index, term }) => index > commit && (index > log.lastIndex || log.term(index) !== term),
  )
  return from < 0 ? [] : entries.slice(from)
}

function reject(core: Core, message: Append): void {
  const hintIndex = core.log.lastAtMostTerm({
    from: message.previousIndex,
    term: message.previousTerm,
    floor: core.commit,
  })
  core.send({
    type: 'appendRejected',
    ...core.envelope(message.from),
    rejectedIndex: message.previousIndex,
    hintIndex,
    hintTerm: core.log.term(hintIndex),
    needsSnapshot: core.isEmpty,
  })
}
