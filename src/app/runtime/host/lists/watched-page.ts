import { HoldfastError } from '../../../../common/base/errors.js'
import type { AnyQuery } from '../../../../common/base/index-keys.js'
import { messageOf, type Outcome } from '../../../model/entity/outcome.js'
import { EditWriter } from '../../../model/entity/patch/edit-writer.js'
import { decodeArguments, encode } from '../../../model/entity/values.js'
import { rethrowExpiredScan } from '../../base/log.js'
import type { Respond, WatchRequest } from '../../base/messages.js'
import { coalesced } from '../../base/timing.js'
import type { FeedServices } from '../../owner/watch/feed-table.js'
import { type PollRules, ViewWatchers } from '../../owner/watch/view-watchers.js'
import {
  currentIndexVersion,
  IndexNotReadyError,
  indexSpans,
  readIndexPage,
  resolveIndex,
  type StoredIndex,
} from '../../storage/indexes/read.js'

/** The delays between reads of an index that is still being built. A small index is ready before the last attempt. */
const NOT_READY_DELAYS_MS = [50, 200, 750, 2_000]
/** After this long without the store, watchers learn that their page may be outdated. */
const WATCH_TIMEOUT_MS = 10_000

/**
 * Replaces `IndexNotReadyError` for browsers, because its message can name an entity of another tenant. The code is
 * `UNAVAILABLE`, so that the browser tries again.
 */
export function listNotReadyError(type: string): HoldfastError {
  return new HoldfastError('UNAVAILABLE', `the list's index is being built; see holdfast index list ${type}`)
}

/**
 * The result of one index query (a page), kept up to date for all who watch it.
 *
 * It reads the page, and watches the store only until the first change. Then it calls `onStale`, and `ListService`
 * decides when to call `refresh`. A busy index therefore costs no more than the reads that the service allows.
 *
 * Watchers get the results through a *feed*: a named series of values, which sends the difference from one value to the
 * next. The position of a value in the feed is the number of the read that has produced it.
 */
export class WatchedPage {
  readonly watchers: ViewWatchers
  /** The index that the last read has used, or null if that read failed. */
  index: StoredIndex | null = null
  /** The encoded size of the last page that was read. */
  bytes = 0
  readonly #host: FeedServices['host']
  readonly #request: Pick<WatchRequest, 'type' | 'view' | 'args'>
  readonly #onStale: () => void
  #outcome: Outcome = {}
  #readsStarted = 0
  #readsFinished = 0
  #storeWatch: AbortController | null = null
  #isClosed = false

  constructor(services: FeedServices, { type, view, args }: WatchRequest, onStale: () => void) {
    this.#host = services.host
    this.#request = { type, view, args: new Uint8Array(args) }
    this.#onStale = onStale
    // `ViewWatchers` was made for the views of an entity in an owned shard. A page comes from the store, so any host
    // may serve it. It gets a stand-in shard whose ownership is always confirmed, and a made-up entity key.
    const shard = { ...services, confirmOwnership: (action: () => void) => action() }
    const key = { shard: { app: this.#host.router.directory.app, type, number: 0 }, id: view } as const
    this.watchers = new ViewWatchers({ key, shard }, new Map())
  }

  poll(request: WatchRequest, respond: Respond): void {
    // A new watcher must see all commands that finished before its poll, so its first value has to come from a read
    // that starts after now. This is the number of that read.
    const firstRead = this.#readsStarted + 1
    const rules: PollRules = {
      // Returns whether the watcher can be answered. A watcher whose cursor does not name this feed is new.
      prepare: (feed, [, watchedFeed]) => {
        if (watchedFeed !== feed.name && this.#readsFinished < firstRead) {
          if (this.#readsStarted < firstRead) void this.refresh()
          return false
        }
        if (feed.recordedPosition < this.#readsFinished) {
          feed.record(this.#readsFinished, () => this.#outcome)
          feed.maybePublish(this.#readsFinished, new EditWriter())
        }
        return true
      },
      firstSteps: (feed) => [{ position: feed.position, outcome: feed.encoded() }],
    }
    this.watchers.poll(request, rules, respond)
  }

  /** Reads the page, and sends the difference or the error to its watchers. */
  readonly refresh = coalesced(async () => {
    this.#readsStarted++
    try {
      this.#outcome = { reply: await this.#readOnceReady() }
      this.bytes = encode(this.#outcome).length
    } catch (error) {
      this.index = null
      this.#stopWatching()
      this.#outcome = { failed: error instanceof HoldfastError ? error.code : 'INTERNAL', message: messageOf(error) }
    }
    this.#readsFinished++
    if (!this.#isClosed) this.watchers.respondToPolls()
  })

  invalidate(): void {
    this.#stopWatching()
    if (!this.#isClosed) this.#onStale()
  }

  close(): void {
    this.#isClosed = true
    this.#stopWatching()
  }

  async #readOnceReady(): Promise<unknown> {
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#read().catch(rethrowExpiredScan)
      } catch (error) {
        if (!(error instanceof IndexNotReadyError)) throw error
        const delayMs = NOT_READY_DELAYS_MS[attempt]
        if (delayMs === undefined) throw listNotReadyError(this.#request.type)
        await new Promise<void>((resolve) => this.#host.ports.clock.setTimer(delayMs, resolve))
      }
    }
  }

  async #read(): Promise<unknown> {
    const { ports, router } = this.#host
    const { type, view: name, args } = this.#request
    const [signature, query] = decodeArguments(args) as [string, AnyQuery]
    const stored = await resolveIndex(router.directory, type, { name, signature })
    if (this.#isClosed) throw new HoldfastError('UNAVAILABLE', 'the list is no longer watched')
    if (stored.index.id !== this.index?.index.id) this.#stopWatching()
    // The watch starts first. Otherwise a change between the read and its start would never be shown.
    if (this.#storeWatch === null) await this.#startWatching(stored, query)
    this.index = stored
    return readIndexPage(ports.db, stored, query, await currentIndexVersion(ports.db, stored))
  }

  async #startWatching(stored: StoredIndex, query: AnyQuery): Promise<void> {
    this.#storeWatch = new AbortController()
    const { signal } = this.#storeWatch
    const options = { ...indexSpans(stored, query).entries, keysOnly: true, timeout: WATCH_TIMEOUT_MS, signal }
    const batches = this.#host.ports.db.watch(options)[Symbol.asyncIterator]()
    try {
      // The first batch is empty, and confirms that the watch has started.
      await batches.next()
    } catch (error) {
      if (!signal.aborted) throw error
    }
    // Unless we have stopped the watch ourselves, both a change and an error make the page stale. After an error, the
    // next read shows whether the store is available.
    const onEnd = () => {
      if (!signal.aborted) this.invalidate()
    }
    void firstChangeIn(batches).then(onEnd, onEnd)
  }

  #stopWatching(): void {
    this.#storeWatch?.abort()
    this.#storeWatch = null
  }
}

async function firstChangeIn(batches: AsyncIterator<{ readonly changes: readonly unknown[] }>): Promise<void> {
  for await (const { changes } of { [Symbol.asyncIterator]: () => batches }) if (changes.length > 0) return
}
