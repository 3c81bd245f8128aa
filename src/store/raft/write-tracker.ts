import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId, Term } from '../../common/base/ids.js'
import type { RaftLog } from './log.js'
import type { HardState, InitialState, Ready } from './types.js'

/** What the caller wrote for one `Ready`, as passed to `Raft.persisted`. */
export interface PersistedWrite {
  readonly hardState: HardState | null
  readonly restored: Ready['restored']
  readonly lastEntry: { readonly index: LogIndex; readonly term: Term } | null
}

interface WriteInFlight {
  readonly term: Term
  readonly vote: ReplicaId | null
  readonly restored: PersistedWrite['restored']
  readonly lastEntry: PersistedWrite['lastEntry']
  /** The last index that this write makes durable. It is lowered if some of its entries are overwritten meanwhile. */
  validTo: LogIndex
  readonly sinceTick: number
}

/**
 * Tracks which parts of a replica's Raft state are durable. A write is "issued" when Raft hands it to the store in a
 * `Ready`, and durable when the store reports its fsync. Several writes can be in flight, and they complete in order.
 *
 * Suppose that write A holds entries 5 to 10. While A is in flight, write B overwrites the log from 8 on, and write C
 * puts the original entries back. When A completes, its last index and term match the log again. Yet 8 to 10 are not
 * durable, because a crash between B and C would lose them. So each write has a `validTo` index, which an overwrite
 * lowers: here to 7 for A.
 */
export class WriteTracker {
  #issued: HardState
  #issuedIndex: LogIndex
  #durableTerm: Term
  #durableVote: ReplicaId | null
  #persistedIndex: LogIndex
  /** A restored snapshot that the next write must record. */
  #restored: Ready['restored'] = null
  readonly #inFlight: WriteInFlight[] = []

  constructor(initial: InitialState, commit: LogIndex) {
    this.#issued = { ...initial.hardState, commit }
    this.#issuedIndex = initial.lastIndex
    this.#durableTerm = initial.hardState.term
    this.#durableVote = initial.hardState.vote
    this.#persistedIndex = initial.lastIndex
  }

  get persistedIndex(): LogIndex {
    return this.#persistedIndex
  }

  isDurable(term: Term, vote: ReplicaId | null): boolean {
    return this.#durableTerm === term && this.#durableVote === vote
  }

  /** The tick at which the oldest pending write was issued, or null if everything is durable. */
  get oldestSinceTick(): number | null {
    return this.#inFlight[0]?.sinceTick ?? null
  }

  hasWork(now: { term: Term; vote: ReplicaId | null; commit: LogIndex }, log: RaftLog): boolean {
    const issued = this.#issued
    return (
      this.#restored !== null ||
      now.term !== issued.term ||
      now.vote !== issued.vote ||
      now.commit !== issued.commit ||
      log.lastIndex > this.#issuedIndex
    )
  }

  /** Issues a write of everything that changed since the last call. `now` is the current hard state. */
  take(now: HardState, log: RaftLog, tick: number): Pick<Ready, 'hardState' | 'mustSync' | 'restored' | 'entries'> {
    const isTermOrVoteNew = now.term !== this.#issued.term || now.vote !== this.#issued.vote
    const changed = isTermOrVoteNew || now.commit !== this.#issued.commit
    assert(now.term >= this.#issued.term, 'term must not decrease', now.term, this.#issued.term)
    assert(now.commit >= this.#issued.commit, 'commit index must not decrease', now.commit, this.#issued.commit)
    const entries = log.lastIndex > this.#issuedIndex ? log.readTail((this.#issuedIndex + 1) as LogIndex) : []
    const restored = this.#restored
    const mustSync = isTermOrVoteNew || entries.length > 0 || restored !== null
    this.#restored = null
    this.#issued = now
    this.#issuedIndex = log.lastIndex
    if (mustSync) {
      const lastEntry = entries.length > 0 ? { index: log.lastIndex, term: log.lastTerm } : null
      const validTo = lastEntry?.index ?? (Math.max(this.#persistedIndex, restored?.index ?? 0) as LogIndex)
      this.#inFlight.push({ term: now.term, vote: now.vote, restored, lastEntry, validTo, sinceTick: tick })
    }
    return { hardState: changed || restored !== null ? now : null, mustSync, restored, entries }
  }

  /** Stops counting the entries from `index` on as issued or durable, because they are being overwritten. */
  truncateFrom(index: LogIndex): void {
    const before = (index - 1) as LogIndex
    if (this.#issuedIndex > before) this.#issuedIndex = before
    if (this.#persistedIndex > before) this.#persistedIndex = before
    for (const write of this.#inFlight) if (write.validTo > before) write.validTo = before
  }

  /** Records a snapshot whose last entry is in the log. Unissued entries up to `point` no longer need to be written. */
  restoreKeepingLog(point: { index: LogIndex; term: Term }): void {
    this.#restored = point
    if (this.#issuedIndex < point.index) this.#issuedIndex = point.index
  }

  /**
   * Records a snapshot that replaces the log. Entries above `commit` stop counting as durable. Persisted entries up to
   * `commit` still count, because they survive a crash either in the old log or as part of the snapshot.
   */
  restoreReplacingLog(point: { index: LogIndex; term: Term }, commit: LogIndex): void {
    this.truncateFrom((commit + 1) as LogIndex)
    this.#restored = point
    this.#issuedIndex = point.index
  }

  /** Marks the oldest write in flight as durable. Writes without `mustSync` need not be reported. */
  persisted(written: PersistedWrite): void {
    const { hardState, restored, lastEntry } = written
    // A write that changed only the commit index was never added to `#inFlight`.
    if (
      lastEntry === null &&
      restored === null &&
      (hardState === null || this.isDurable(hardState.term, hardState.vote))
    )
      return
    const write = this.#inFlight.shift()
    assert(write !== undefined, 'no write is in flight')
    assert(
      lastEntry?.index === write.lastEntry?.index && lastEntry?.term === write.lastEntry?.term,
      'persisted out of order',
      lastEntry,
      write.lastEntry,
    )
    assert(restored?.index === write.restored?.index, 'persisted out of order', restored, write.restored)
    assert(hardState === null || hardState.term === write.term, 'persisted out of order', hardState, write.term)
    assert(write.term >= this.#durableTerm, 'durable term must not decrease', write.term, this.#durableTerm)
    this.#durableTerm = write.term
    this.#durableVote = write.vote
    if (write.validTo > this.#persistedIndex) this.#persistedIndex = write.validTo
    assert(this.#persistedIndex <= this.#issuedIndex, 'persisted index exceeds the issued index', this.#persistedIndex)
  }
}
