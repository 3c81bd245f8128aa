import type { Clock } from '../../../../common/base/ports.js'
import { type Payer, payersOf } from '../../owner/watch/feed-budget.js'
import type { WatchedPage } from './watched-page.js'

const ROUND = { ms: 200, readsMax: 48 }

/**
 * Bounds how often a host reads changed pages again. Each round's reads are divided like the memory of feeds, and any
 * viewer of a page can pay for it. So a client that watches many busy pages slows down only those that nobody shares.
 */
export class RefreshQueue {
  readonly #clock: Clock
  /** In the order in which they became stale. */
  readonly #pages = new Set<WatchedPage>()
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
    this.#cancelTimer = this.#pages.size === 0 ? null : this.#clock.setTimer(ROUND.ms, () => this.#runRound())
    const reads = new Map<string, number>()
    for (const page of this.#pages) {
      const payers = findPayers(page, reads)
      if (payers === null) continue
      for (const { name } of payers) reads.set(name, (reads.get(name) ?? 0) + 1)
      this.#pages.delete(page)
      void page.refresh()
    }
  }
}

function findPayers(page: WatchedPage, reads: ReadonlyMap<string, number>): Payer[] | null {
  for (const cursor of page.watchers.waitingCursors()) {
    const payers = payersOf(cursor)
    if (payers.every(({ name, share }) => (reads.get(name) ?? 0) < share * ROUND.readsMax)) return payers
  }
  return null
}
