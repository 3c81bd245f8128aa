import type { Replica } from '../../replica/replica.js'

/** A backlog of Raft entries: the total over all replicas, and the largest of any one. */
export interface Lag {
  readonly sum: number
  readonly max: number
}

const IS_LEADER = 1
const IS_QUIESCENT = 2
const IS_LEADERLESS = 4
const HAS_WORK = 8

/**
 * Totals over a node's replicas for its metrics, maintained incrementally. Reading them visits only the replicas with
 * pending work, because scanning 10,000 replicas would block the node for 20 to 100 ms, possibly during their
 * elections.
 */
export class ReplicaCounters {
  #leaders = 0
  #quiescent = 0
  readonly #leaderless = new Set<Replica>()
  readonly #working = new Set<Replica>()

  /** Call this for a new replica, and at the end of each loop iteration in which it was active. */
  update(replica: Replica): void {
    const { raft, isLeader } = replica
    const hasWork =
      (isLeader && replica.retention.readers.mayPinHistory) || (!isIdle(replica) && hasPendingWork(replica))
    const role = (isLeader ? IS_LEADER : 0) | (raft.leader === null ? IS_LEADERLESS : 0)
    this.#set(replica, role | (raft.isQuiescent ? IS_QUIESCENT : 0) | (hasWork ? HAS_WORK : 0))
  }

  delete(replica: Replica): void {
    this.#set(replica, 0)
  }

  #set(replica: Replica, flags: number): void {
    const changed = flags ^ replica.counterFlags
    if (changed === 0) return
    replica.counterFlags = flags
    if (changed & IS_LEADER) this.#leaders += flags & IS_LEADER ? 1 : -1
    if (changed & IS_QUIESCENT) this.#quiescent += flags & IS_QUIESCENT ? 1 : -1
    if (changed & IS_LEADERLESS) this.#leaderless[flags & IS_LEADERLESS ? 'add' : 'delete'](replica)
    if (changed & HAS_WORK) this.#working[flags & HAS_WORK ? 'add' : 'delete'](replica)
  }

  totals() {
    const leaderless = [...this.#leaderless].sort((a, b) => a.range - b.range)
    const totals = {
      leaders: this.#leaders,
      quiescent: this.#quiescent,
      leaderless: leaderless.map(({ range }) => range),
      longLeaderless: leaderless.filter(({ isLongLeaderless }) => isLongLeaderless).map(({ range }) => range),
      proposals: 0,
      proposalBytes: 0,
      reads: 0,
      historyHeldMs: 0,
      uncommitted: { sum: 0, max: 0 },
      unapplied: { sum: 0, max: 0 },
    }
    for (const replica of this.#working) {
      const { raft, historyHeldMs, proposals, reads, applied } = replica
      totals.historyHeldMs = Math.max(totals.historyHeldMs, historyHeldMs)
      // An idle replica is in this set because readers were holding back its GC threshold. That ends with time, without
      // any event, so check again here.
      if (isIdle(replica)) {
        this.update(replica)
        continue
      }
      totals.proposals += proposals.count
      totals.proposalBytes += proposals.bytes
      totals.reads += reads.waiting
      addLag(totals.uncommitted, raft.lastIndex - raft.commit)
      addLag(totals.unapplied, raft.commit - applied)
    }
    return totals
  }
}

/**
 * Whether the replica is quiescent and has a leader, and so has no pending entries. A leaderless replica that awaits
 * its turn to campaign is quiescent too, but may have unapplied entries.
 */
function isIdle({ raft }: Replica): boolean {
  return raft.isQuiescent && raft.leader !== null
}

function hasPendingWork({ raft, applied, proposals, reads }: Replica): boolean {
  return raft.lastIndex > applied || proposals.count > 0 || reads.waiting > 0
}

function addLag(lag: { sum: number; max: number }, entries: number): void {
  lag.sum += entries
  lag.max = Math.max(lag.max, entries)
}
