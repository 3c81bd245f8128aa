import type { Clock } from '../../../../common/base/ports.js'
import { type MemoryAccount, memoryAccountsOf } from '../../owner/watch/feed-budget.js'
import type { WatchedList } from './watched-list.js'

/** The length of a round, and the number of reads that the whole host may start in it. */
const ROUND = { ms: 200, readsMax: 48 }
/** A turn of a list costs one more read for every 16 KiB that it fetches. */
const BYTES_PER_READ = 16 * 1024
/** A batch of changes costs a part of a read. Applying it takes time for each loaded row, so a long list pays more. */
const BATCH_COST = { reads: 1 / 4, rowsPerRead: 1_000 }

/**
 * Limits how often a host updates its watched lists. In one turn, a list is read, or may take its next batch of changes.
 *
 * Time is divided into rounds, each with a budget of reads, and at most one turn for each list. A turn is charged to all
 * accounts of one watcher, each of which may use its `share` of the budget. A list gets its turn as soon as any one of its
 * watchers has budget left. So a client that watches many busy lists slows down only those that nobody else watches.
 */
export class RefreshQueue {
  readonly #clock: Clock
  /** The lists that wait for a turn, oldest first. */
  readonly #lists = new Set<WatchedList>()
  /** The lists that have had their turn in this round. */
  readonly #served = new Set<WatchedList>()
  /** The reads of each account in this round. A large read leaves a debt for the next rounds. */
  readonly #used = new Map<string, { readonly reads: number; readonly share: number }>()
  #cancelTimer: (() => void) | null = null
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(list: WatchedList): void {
    this.#lists.add(list)
    if (this.#cancelTimer === null) this.#runRound()
    else if (!this.#served.has(list)) this.#offerTurn(list)
  }

  delete(list: WatchedList): void {
    this.#lists.delete(list)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer?.()
  }

  #runRound(): void {
    this.#refill()
    const isIdle = this.#lists.size === 0 && this.#used.size === 0
    this.#cancelTimer = isIdle ? null : this.#clock.setTimer(ROUND.ms, () => this.#runRound())
    this.#served.clear()
    for (const list of this.#lists) this.#offerTurn(list)
  }

  #offerTurn(list: WatchedList): void {
    const memoryAccounts = this.#findAccounts(list)
    if (memoryAccounts === null) return
    const rows = list.pushedRows
    this.#charge(memoryAccounts, rows === null ? 1 : Math.min(1, BATCH_COST.reads + rows / BATCH_COST.rowsPerRead))
    this.#lists.delete(list)
    this.#served.add(list)
    void list.takeTurn().then((bytes) => this.#charge(memoryAccounts, Math.floor(bytes / BYTES_PER_READ)))
  }

  #charge(memoryAccounts: readonly MemoryAccount[], reads: number): void {
    if (reads === 0 || this.#isClosed) return
    for (const { name, share } of memoryAccounts) this.#used.set(name, { reads: this.#readsOf(name) + reads, share })
    // A slow read may end after the rounds have stopped, and only they pay off a debt.
    this.#cancelTimer ??= this.#clock.setTimer(ROUND.ms, () => this.#runRound())
  }

  /** Starts a round by subtracting one round's allowance from what each account has used. */
  #refill(): void {
    for (const [name, { reads, share }] of this.#used) {
      const debt = reads - share * ROUND.readsMax
      if (debt > 0) this.#used.set(name, { reads: debt, share })
      else this.#used.delete(name)
    }
  }

  /** Returns the accounts of the first waiting watcher that has budget left, or null if none has. */
  #findAccounts(list: WatchedList): MemoryAccount[] | null {
    for (const cursor of list.watchers.waitingCursors()) {
      const memoryAccounts = memoryAccountsOf(cursor)
      if (memoryAccounts.every(({ name, share }) => this.#readsOf(name) < share * ROUND.readsMax)) return memoryAccounts
    }
    return null
  }

  #readsOf(account: string): number {
    return this.#used.get(account)?.reads ?? 0
  }
}
