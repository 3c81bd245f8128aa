import { overloaded, type Respond, requestBytes, unavailable, type WatchRequest } from '../../base/messages.js'
import { coalesced } from '../../base/timing.js'
import { viewKeyOf } from '../../base/view-key.js'
import type { HostServices } from '../../owner/services.js'
import { type Payer, payersOf } from '../../owner/watch/feed-budget.js'
import { currentIndexVersion, readIndexPage, type StoredIndex } from '../../storage/indexes/read.js'
import { RefreshQueue } from './refresh-queue.js'
import { WatchedPage } from './watched-page.js'

/** The fixed memory that is charged for a page and its watch of the store, even if the page has no rows. */
const PAGE_BYTES = 8 * 1024
const STOPPING = unavailable('the host is stopping')

/**
 * Serves the watches of lists on one host (decision 0139). A *list* is the part of an index that browsers may query,
 * and a *page* is the result of one query. Watchers send long polls, and all who have the same query share one
 * `WatchedPage`.
 *
 * A page is sent as a *feed*: a named series of values, in which each watcher has a position, its *cursor*. A page
 * counts toward the host's memory budget for feeds, and is charged to the *payers* of its first watcher: the host, and
 * for a browser also its user and network.
 */
export class ListService {
  readonly #host: HostServices & { readonly name: string }
  readonly #queue: RefreshQueue
  readonly #pages = new Map<string, { readonly page: WatchedPage; readonly payers: readonly Payer[] }>()
  /** The polls that have not been answered yet. */
  readonly #responders = new Set<Respond>()
  /** How many feed names have been given out. It makes each name unique. */
  #feeds = 0
  #isClosed = false

  constructor(host: HostServices & { readonly name: string }) {
    this.#host = host
    this.#queue = new RefreshQueue(host.ports.clock)
  }

  serve(request: WatchRequest, respond: Respond): void {
    const { load, ports } = this.#host
    // A page is one feed, so only one cursor matters. It also identifies the watcher, and thus the payers.
    const [first] = request.cursors
    if (first === undefined) return respond({ type: 'views', updates: [] })
    if (this.#isClosed) return respond(STOPPING)
    if (ports.limits.exceeds('watchersMax', load.watchers + 1) || ports.limits.exceeds('hostBytesMax', load.bytes))
      return respond(overloaded(request.type))
    const bytes = requestBytes(request)
    const respondOnce: Respond = (reply) => {
      if (!this.#responders.delete(respondOnce)) return
      load.watchers--
      load.bytes -= bytes
      respond(reply)
    }
    this.#responders.add(respondOnce)
    load.watchers++
    load.bytes += bytes
    const key = `${request.type} ${viewKeyOf(request)}`
    const page = this.#pages.get(key)?.page ?? this.#addPage(key, request, payersOf(first))
    page.poll(request, respondOnce)
  }

  /**
   * Drops the pages that nobody watches, and charges the others again. Call it after each `MemoryManager.sweep`, which
   * resets the budget for feeds to zero.
   */
  sweep(): void {
    const nowMs = this.#host.ports.clock.monotonicMs()
    // The sweep of the watchers needs a counter for the bytes that they keep. The total is not used here.
    const retained = { bytes: 0 }
    for (const [key, { page, payers }] of this.#pages) {
      page.watchers.sweep(nowMs, retained)
      if (page.watchers.isWatched) {
        this.#host.memory.feeds.charge(payers, PAGE_BYTES)
        continue
      }
      page.close()
      this.#queue.delete(page)
      this.#pages.delete(key)
    }
    if (this.#pages.size > 0) void this.#checkIndexes()
  }

  close(): void {
    this.#isClosed = true
    this.#queue.close()
    for (const { page } of this.#pages.values()) page.close()
    for (const respond of this.#responders) respond(STOPPING)
  }

  #addPage(key: string, request: WatchRequest, payers: readonly Payer[]): WatchedPage {
    const services = { host: this.#host, newFeedName: () => this.#newFeedName() }
    const page: WatchedPage = new WatchedPage(services, request, () => this.#queue.add(page))
    this.#pages.set(key, { page, payers })
    this.#host.memory.feeds.charge(payers, PAGE_BYTES)
    return page
  }

  #newFeedName(): string {
    this.#feeds++
    return `${this.#host.name}.list.${this.#feeds}`
  }

  /**
   * Makes a page read again if its index has become unreadable. A page watches only its own entries, and these need not
   * change when the index is replaced or becomes incomplete. Each index is tested once for all its pages.
   */
  readonly #checkIndexes = coalesced(async () => {
    const results = new Map<string, Promise<boolean>>()
    const checks = [...this.#pages.values()].map(async ({ page }) => {
      const stored = page.index
      if (stored === null) return
      const key = `${stored.type} ${stored.index.id}`
      if (!results.has(key)) results.set(key, this.#isReadable(stored))
      if (!(await results.get(key))) page.invalidate()
    })
    await Promise.all(checks)
  })

  async #isReadable(stored: StoredIndex): Promise<boolean> {
    const { db } = this.#host.ports
    try {
      await readIndexPage(db, stored, { limit: 1 }, await currentIndexVersion(db, stored))
      return true
    } catch {
      // Each page finds the cause in its own read, and reports it.
      return false
    }
  }
}
