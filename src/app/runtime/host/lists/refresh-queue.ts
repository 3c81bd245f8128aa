import type { Clock } from '../../../../common/base/ports.js'
import { type Payer, payersOf } from '../../owner/watch/feed-budget.js'
import type { WatchedPage } from './watched-page.js'

const ROUND = { ms: 200, readsMax: 48 }
/** A page counts as one more read for each this many bytes. */
const BYTES_PER_READ = 16 * 1024

/**
 * Bounds how often a host reads changed pages again. Each round's reads are divided like the memory of feeds, and any
 * viewer of a page can pay for it. So a client that watches many busy pages slows down only those that nobody shares.
 */
export class RefreshQueue {
  readonly #clock: Clock
  /** In the order in which they became stale. */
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

  #refill(): void {
    for (const [name, { reads, share }] of this.#used) {
      const debt = reads - share * ROUND.readsMax
      if (debt > 0) this.#used.set(name, { reads: debt, share })
      else this.#used.delete(name)
    }
  }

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
