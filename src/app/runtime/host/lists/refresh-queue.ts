import type { Clock } from '../../../../common/base/ports.js'
import { type Payer, payersOf } from '../../owner/watch/feed-budget.js'
import type { WatchedPage } from './watched-page.js'

/** The length of a round, and the number of reads that the whole host may start in it. */
const ROUND = { ms: 200, readsMax: 48 }
/** A page costs one read, plus one for every 16 KiB of its size. */
const BYTES_PER_READ = 16 * 1024

/**
 * Limits how often a host reads watched index queries (pages) again after they have changed.
 *
 * Time is divided into *rounds*, each with a budget of reads. A read is charged to all *payers* of one watcher: the
 * host, and for a browser also all browsers together, its user and its network. Each payer may use its `share` of the
 * budget. A stale page is read as soon as any one of its watchers has budget left with all its payers. So a client that
 * watches many busy pages slows down only the pages that nobody else watches.
 */
export class RefreshQueue {
  readonly #clock: Clock
  /** The pages that wait for a read, in the order in which they became stale. */
  readonly #pages = new Set<WatchedPage>()
  /** The reads of each payer in this round. A large page leaves a debt for the next rounds. */
  readonly #used = new Map<string, { readonly reads: number; readonly share: number }>()
  #cancelTimer: (() => void) | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(page: WatchedPage): void {
    this.#pages.add(page)
    if (this.#cancelTimer === null) this.#runRound()
  }

  delete(page: WatchedPage): void {
    this.#pages.delete(page)
  }

  close(): void {
    this.#cancelTimer?.()
  }

  #runRound(): void {
    this.#refill()
    const isIdle = this.#pages.size === 0 && this.#used.size === 0
    this.#cancelTimer = isIdle ? null : this.#clock.setTimer(ROUND.ms, () => this.#runRound())
    for (const page of this.#pages) {
      const payers = this.#findPayers(page)
      if (payers === null) continue
      const price = 1 + Math.floor(page.bytes / BYTES_PER_READ)
      for (const { name, share } of payers) this.#used.set(name, { reads: this.#readsOf(name) + price, share })
      this.#pages.delete(page)
      void page.refresh()
    }
  }

  /** Starts a round by subtracting one round's allowance from what each payer has used. */
  #refill(): void {
    for (const [name, { reads, share }] of this.#used) {
      const debt = reads - share * ROUND.readsMax
      if (debt > 0) this.#used.set(name, { reads: debt, share })
      else this.#used.delete(name)
    }
  }

  /** Returns the payers of the first waiting watcher that has budget left, or null if none has. */
  #findPayers(page: WatchedPage): Payer[] | null {
    for (const cursor of page.watchers.waitingCursors()) {
      const payers = payersOf(cursor)
      if (payers.every(({ name, share }) => this.#readsOf(name) < share * ROUND.readsMax)) return payers
    }
    return null
  }

  #readsOf(payer: string): number {
    return this.#used.get(payer)?.reads ?? 0
  }
}
