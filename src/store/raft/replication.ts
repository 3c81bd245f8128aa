import { assert } from '../../common/base/assert.js'
import { type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { Progress } from './progress.js'
import { majorityValue } from './quorum.js'
import type { Leader } from './roles.js'
import { maybeSendTimeoutNow, stepDownAfterRemoval } from './transfer.js'
import type { AppendAccepted, AppendRejected, Entry } from './types.js'

// The leader's side of Raft log replication: sending appends, handling their replies and advancing the commit index.
// `allPersisted` is the index up to which every replica, not just a quorum, has the log on disk.

/** Sends each peer as many entries as its in-flight limits allow. */
export function sendAppends(core: RaftCore, leader: Leader): void {
  leader.appendsDue = false
  for (const progress of leader.peers.values()) {
    skipUnsendableEntries(core, progress)
    while (progress.canSend(core.log.lastIndex)) {
      const isFromDisk = progress.next < core.log.firstInMemory
      sendAppend(core, progress)
      // Disk reads are synchronous, so allow only one per peer in each loop iteration.
      if (isFromDisk && progress.canSend(core.log.lastIndex)) {
        leader.appendsDue = true
        break
      }
    }
    if (progress.isCommitDue && progress.state === 'replicate') sendEntries(core, progress, [])
    progress.isCommitDue = false
  }
}

/**
 * Handles a peer whose next entry cannot be sent, because the log is truncated or corrupt there. If the peer is in the
 * replicate state, it certainly lacks that entry and needs a snapshot. In the probe state `next` is only a guess, so
 * the probe skips ahead to the first sendable entry, and the reply shows whether a snapshot is needed.
 */
function skipUnsendableEntries(core: RaftCore, progress: Progress): void {
  const lowest = (core.log.unsendable + 1) as LogIndex
  if (progress.next >= lowest) return
  if (progress.state === 'probe') progress.probeFrom(lowest)
  else if (progress.state === 'replicate') progress.becomeSnapshot()
}

function sendAppend(core: RaftCore, progress: Progress): void {
  const { next } = progress
  const { lastIndex } = core.log
  const { appendBytesMax: bytesMax, onLimitHit } = core.config
  const entries = next <= lastIndex ? core.log.read({ from: next, to: lastIndex, bytesMax }) : []
  if (next + entries.length <= lastIndex) onLimitHit('appendBytesMax')
  let bytes = 0
  for (const entry of entries) bytes += entry.payload.length
  sendEntries(core, progress, entries)
  progress.isCommitDue = false
  progress.onAppendSent((next - 1 + entries.length) as LogIndex, bytes)
}

/**
 * Sends entries in parallel with the leader's own disk write (thesis 10.2.1). This is safe because the leader, like any
 * replica, counts towards a commit only with the entries it has persisted.
 */
function sendEntries(core: RaftCore, { replica, next }: Progress, entries: readonly Entry[]): void {
  assert(core.isHardStateDurable, "leader's term is not durable", core.term)
  const previousIndex = (next - 1) as LogIndex
  // The fields are listed explicitly, because an object spread would double the cost of this hot path.
  core.outbox.sendNow({
    type: 'append',
    range: core.config.range,
    from: core.self,
    to: replica,
    incarnation: core.config.incarnation,
    term: core.term,
    previousIndex,
    previousTerm: core.log.term(previousIndex),
    entries,
    commit: core.commit,
    allPersisted: core.allPersisted,
  })
}

export function onAppendAccepted(core: RaftCore, leader: Leader, progress: Progress, message: AppendAccepted): void {
  assert(message.matchIndex <= core.log.lastIndex, 'acknowledged index is past the end of the log', message.matchIndex)
  if (progress.maybeUpdate(message.matchIndex)) {
    onMatchAdvanced(core, leader)
    if (core.state.role === 'leader') maybeSendTimeoutNow(core, leader)
  }
  leader.appendsDue = true
}

/**
 * Backs up the peer's next index after a rejection. Both sides skip a whole term per round trip: the follower with its
 * hint, and the leader here (paper 5.3, as refined in etcd).
 */
export function onAppendRejected(core: RaftCore, leader: Leader, progress: Progress, message: AppendRejected): void {
  const { rejectedIndex, hintIndex, hintTerm } = message
  const start = core.log.unsendable
  if (message.needsSnapshot) {
    // If the replica has acknowledged anything since, this rejection is from before it installed its snapshot.
    if (progress.match === NO_INDEX) progress.becomeSnapshot()
    return
  }
  if (rejectedIndex <= progress.match || !progress.isCurrentRejection(rejectedIndex)) return
  const lowerBound = Math.max(progress.match, start) as LogIndex
  const found = core.log.findConflictByTerm({ from: hintIndex, term: hintTerm, lowerBound })
  const guess = Math.min(found, rejectedIndex - 1) as LogIndex
  // If the logs diverge before the first entry that can still be sent, only a snapshot can help.
  if (hintIndex < start || guess < start) progress.becomeSnapshot()
  else progress.onAppendRejected(guess)
  leader.appendsDue = true
}

/** Resumes replication to a peer that answers heartbeats, if an append or its reply seems to be lost. */
export function retryLostAppends(core: RaftCore, leader: Leader, progress: Progress): void {
  const retry = progress.maybeRetry(core.clock)
  if (retry === 'probe') leader.appendsDue = true
  if (retry !== 'emptyAppend') return
  // The log may have been truncated meanwhile, beyond what was sent.
  skipUnsendableEntries(core, progress)
  // The peer acknowledges an empty append if all earlier ones arrived. Otherwise its rejection says what is missing.
  if (progress.state === 'replicate') sendEntries(core, progress, [])
}

/**
 * Recomputes the commit index and `allPersisted` after any replica, including the leader, has persisted more entries.
 */
export function onMatchAdvanced(core: RaftCore, leader: Leader): void {
  const index = majorityValue(core.configuration, (replica) => matchOf(core, leader, replica)) as LogIndex
  // Thesis 3.6.2: an entry of an earlier term is committed only by a later one of this term, never by counting
  // replicas.
  if (index > core.commit && core.log.term(index) === core.term) commitAsLeader(core, leader, index)
  let lowest = core.writes.persistedIndex
  for (const replica of leader.peers.keys()) lowest = Math.min(lowest, matchOf(core, leader, replica)) as LogIndex
  core.learnAllPersisted(lowest)
  // A leader that has removed itself keeps leading until the removal is committed.
  if (!core.isVoter && core.configurations.currentIndex <= core.commit) stepDownAfterRemoval(core, leader)
}

/** Whether a majority would have entries beyond the commit index once the leader has persisted up to `index`. */
export function commitsWhenPersisted(core: RaftCore, leader: Leader, index: LogIndex): boolean {
  const ofMajority = majorityValue(core.configuration, (replica) =>
    replica === core.self ? index : matchOf(core, leader, replica),
  )
  return ofMajority > core.commit
}

function commitAsLeader(core: RaftCore, leader: Leader, index: LogIndex): void {
  // `uncommittedBytes` counts only the entries of this term, which begin with the no-op.
  const from = Math.max(core.commit + 1, leader.noopIndex) as LogIndex
  leader.uncommittedBytes -= core.log.payloadBytes({ from, to: index })
  assert(leader.uncommittedBytes >= 0, 'uncommitted byte count is negative', leader.uncommittedBytes)
  core.commitTo(index)
  for (const progress of leader.peers.values()) {
    progress.isCommitDue = core.clock < progress.announceUntilTick
    leader.appendsDue ||= progress.isCommitDue
  }
}

function matchOf(core: RaftCore, leader: Leader, replica: ReplicaId): LogIndex {
  if (replica === core.self) return core.writes.persistedIndex
  const progress = leader.peers.get(replica)
  assert(progress !== undefined, 'voter has no progress', replica)
  return progress.match
}
