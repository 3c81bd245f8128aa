import type { Replica } from '../replica.js'

export interface Lag {
  readonly sum: number
  readonly max: number
}

const LEADS = 1
const RESTS = 2
const IS_LEADERLESS = 4
const HAS_WORK = 8

/**
 * Sums over a node's replicas, for its metrics, as of the end of their last turns. Only those with work in hand are looked
 * at again: a walk over 10,000 replicas holds a node up for 20 to 100 ms, also in the middle of their elections.
 */
export class Tally {
  #leaders = 0
  #resting = 0
  readonly #leaderless = new Set<Replica>()
  readonly #working = new Set<Replica>()

  /** Call this for a new replica, and at the end of each of its turns. */
  note(replica: Replica): void {
    const { raft, leads } = replica
    const hasWork = (leads && replica.retention.readers.mayHold) || (!isIdle(replica) && hasOpen(replica))
    const role = (leads ? LEADS : 0) | (raft.leader === null ? IS_LEADERLESS : 0)
    this.#set(replica, role | (raft.isResting ? RESTS : 0) | (hasWork ? HAS_WORK : 0))
  }

  delete(replica: Replica): void {
    this.#set(replica, 0)
  }

  #set(replica: Replica, flags: number): void {
    const changed = flags ^ replica.tallied
    if (changed === 0) return
    replica.tallied = flags
    if (changed & LEADS) this.#leaders += flags & LEADS ? 1 : -1
    if (changed & RESTS) this.#resting += flags & RESTS ? 1 : -1
    if (changed & IS_LEADERLESS) this.#leaderless[flags & IS_LEADERLESS ? 'add' : 'delete'](replica)
    if (changed & HAS_WORK) this.#working[flags & HAS_WORK ? 'add' : 'delete'](replica)
  }

  sums() {
    const sums = {
      leaders: this.#leaders,
      resting: this.#resting,
      leaderless: Array.from(this.#leaderless, ({ range }) => range).sort((a, b) => a - b),
      proposals: 0,
      proposalBytes: 0,
      reads: 0,
      historyHeldMs: 0,
      uncommitted: { sum: 0, max: 0 },
      unapplied: { sum: 0, max: 0 },
    }
    for (const replica of this.#working) {
      const { raft, historyHeldMs, proposals, reads, applied } = replica
      sums.historyHeldMs = Math.max(sums.historyHeldMs, historyHeldMs)
      // Its readers end with time alone.
      if (isIdle(replica)) {
        this.note(replica)
        continue
      }
      sums.proposals += proposals.count
      sums.proposalBytes += proposals.bytes
      sums.reads += reads.waiting
      addLag(sums.uncommitted, raft.lastIndex - raft.commit)
      addLag(sums.unapplied, raft.commit - applied)
    }
    return sums
  }
}

/** One that is parked rests too, but may have open entries. */
function isIdle({ raft }: Replica): boolean {
  return raft.isResting && raft.leader !== null
}

function hasOpen({ raft, applied, proposals, reads }: Replica): boolean {
  return raft.lastIndex > applied || proposals.count > 0 || reads.waiting > 0
}

function addLag(lag: { sum: number; max: number }, entries: number): void {
  lag.sum += entries
  lag.max = Math.max(lag.max, entries)
}
