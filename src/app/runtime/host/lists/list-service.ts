import { overloaded, type Respond, requestBytes, unavailable, type WatchRequest } from '../../base/messages.js'
import { coalesced } from '../../base/timing.js'
import { viewKeyOf } from '../../base/view-key.js'
import type { HostServices } from '../../owner/services.js'
import { type Payer, payersOf } from '../../owner/watch/feed-budget.js'
import { currentIndexVersion, readIndexPage, type StoredIndex } from '../../storage/indexes/read.js'
import { RefreshQueue } from './refresh-queue.js'
import { WatchedPage } from './watched-page.js'

/** What a page and its watch of the store count toward the memory of feeds, even if it has no rows. */
const PAGE_BYTES = 8 * 1024
const STOPPING = unavailable('the host is stopping')

/** Serves the watches of lists on one host (decision 0139). */
export class ListService {
  readonly #host: HostServices & { readonly name: string }
  readonly #queue: RefreshQueue
  readonly #pages = new Map<string, { readonly page: WatchedPage; readonly payers: readonly Payer[] }>()
  readonly #responders = new Set<Respond>()
  #feeds = 0
  #isClosed = false

  constructor(host: HostServices & { readonly name: string }) {
    this.#host = host
    this.#queue = new RefreshQueue(host.ports.clock)
  }

  serve(request: WatchRequest, respond: Respond): void {
    const { load, ports } = this.#host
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

  /** Must follow each sweep of the host's memory, which resets the budget of feeds. */
  sweep(): void {
    const nowMs = this.#host.ports.clock.monotonicMs()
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

  /** An index that is replaced, or is no longer complete, may never change an entry that a page watches. */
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
