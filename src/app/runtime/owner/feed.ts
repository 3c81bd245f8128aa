import { bytesEqual } from '../../../common/base/bytes.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { AppLimits } from '../../model/entity/limits.js'
import type { Outcome } from '../../model/entity/outcome.js'
import { diff } from '../../model/entity/patch/diff.js'
import { decode, encodeChecked } from '../../model/entity/values.js'
import type { PollRequest, Respond, Update } from '../base/messages.js'

/** A poll gets an empty reply after this long without updates, and a feed is dropped after this long without polls. */
export const LONG_POLL_MS = 10_000
/** The estimated memory overhead of an item. */
const ITEM_BYTES = 256

interface Item {
  readonly revision: number
  readonly bytes: Uint8Array
  /** The patch from the previous item, computed on first use. */
  patch?: Update
}

interface Poll {
  readonly request: PollRequest
  readonly respond: Respond
  readonly startedMs: number
  /** The feed's newest revision when the poll arrived. A watcher that skips ahead gets nothing older than this. */
  readonly revisionAtStart: number
}

/**
 * Buffers an entity's recent updates and serves long polls from them. There is one feed for each watched view and
 * argument list, and one for events. All watchers of the same data share a feed.
 */
export class WatchFeed {
  /** The name of the view, or null for the feed of events. */
  readonly view: string | null
  readonly caller: string | null
  readonly args: Uint8Array
  /**
   * The feed has every update after this revision. Its first item has this revision and is the base of the first patch.
   */
  from: number
  readonly #name: string
  readonly #limits: AppLimits
  readonly #items: Item[] = []
  /** Items whose commits are not acknowledged yet. Watchers don't see them. */
  readonly #pending: Item[] = []
  #polls: Poll[] = []
  #committed = -1
  #usedMs = 0

  /** `name` distinguishes this feed from all other feeds of the same view, on any host. */
  constructor(name: string, { view, caller, args }: PollRequest, first: Item, limits: AppLimits) {
    this.#name = name
    this.view = view
    this.caller = caller
    this.args = new Uint8Array(args)
    this.from = first.revision
    this.#limits = limits
    this.#pending.push(itemOf(first.revision, first.bytes))
  }

  /** Records the events of a new commit, or the view's outcome after it. An unchanged view value is skipped. */
  record(revision: number, bytes: Uint8Array): void {
    if (this.view !== null) {
      if (bytesEqual(this.#last.bytes, bytes)) return
      if (this.#pending.length > 1 && this.#excess(this.#pending) > 0) this.#pending.pop()
    }
    this.#pending.push(itemOf(revision, bytes))
  }

  /** Makes the updates up to the revision `committed` visible to watchers. */
  publish(committed: number): void {
    if (committed === this.#committed) return
    this.#committed = committed
    const count = this.#pending.findLastIndex(({ revision }) => revision <= committed) + 1
    if (count === 0) return
    this.#items.push(...this.#pending.splice(0, count))
    this.#polls = this.#polls.filter((poll) => !this.#maybeRespond(poll, poll.request.isFirst))
    this.#drop(this.#excess(this.#items))
  }

  /** Replies now if there are updates, and otherwise holds the poll. A poll for events must not start before `from`. */
  poll(request: PollRequest, respond: Respond, nowMs: number): void {
    const poll = { request, respond, startedMs: nowMs, revisionAtStart: this.#last.revision }
    this.#usedMs = nowMs
    if (!this.#maybeRespond(poll, request.isFirst)) this.#polls.push(poll)
  }

  /**
   * Replies to expired polls, and returns whether the feed is still in use. `retained` accumulates the size of old
   * items across the host's feeds. Once that exceeds the budget, this feed drops its old items.
   */
  sweep(nowMs: number, retained: { bytes: number }): boolean {
    const past = this.#items.slice(0, -1)
    for (const { bytes, patch } of past) retained.bytes += ITEM_BYTES + bytes.length + (patch?.bytes.length ?? 0)
    if (past.length > 0 && this.#limits.exceeds('hostBytesMax', retained.bytes)) this.#drop(past.length)
    if (this.#polls.length > 0) this.#usedMs = nowMs
    this.#polls = this.#polls.filter((poll) => nowMs - poll.startedMs < LONG_POLL_MS || !this.#maybeRespond(poll, true))
    return nowMs - this.#usedMs < LONG_POLL_MS
  }

  get #last(): Item {
    return this.#pending.at(-1) ?? this.#items.at(-1)!
  }

  #drop(count: number): void {
    this.#items.splice(0, count)
    this.from = this.#items[0]!.revision
  }

  /** Returns how many of the oldest items exceed the feed's limits. The newest item is always kept. */
  #excess(items: readonly Item[]): number {
    let bytes = 0
    for (let at = items.length - 2; at >= 0; at--) {
      bytes += items[at]!.bytes.length
      if (this.#limits.exceeds('feedStepsMax', items.length - at)) return at + 1
      if (this.#limits.exceeds('feedBytesMax', bytes)) return at + 1
    }
    return 0
  }

  #maybeRespond({ request, respond, revisionAtStart }: Poll, evenIfEmpty: boolean): boolean {
    const newest = this.#items.at(-1)
    if (newest === undefined) return false
    const after = request.after ?? (this.view === null ? Math.min(revisionAtStart, this.#committed) : -1)
    const isOtherFeed = this.view !== null && request.lastFeed !== undefined && request.lastFeed !== this.#name
    const skips = after < this.from || (isOtherFeed && newest.revision <= after)
    if (skips && newest.revision < revisionAtStart) return false
    const updates = skips
      ? [{ revision: Math.max(after, newest.revision), bytes: newest.bytes }]
      : this.#updates(after, request.baseFeed)
    if (updates.length === 0 && !evenIfEmpty) return false
    // Advance an event watcher past commits without events, so that its position does not fall into trimmed history.
    const upTo = updates.at(-1)?.revision ?? (this.view === null ? Math.max(after, this.#committed) : after)
    respond({ type: 'updates', feed: this.#name, updates, upTo })
    return true
  }

  #updates(after: number, baseFeed: string | null): Update[] {
    const items = this.#items
    const updates: Update[] = []
    let size = 0
    for (let at = items.findLastIndex(({ revision }) => revision <= after) + 1; at < items.length; at++) {
      if (this.#limits.exceeds('messageBytesTarget', size)) break
      const { revision, bytes } = items[at]!
      // Send patches only against this feed's values. Another feed may have run a different version of the view.
      const update = baseFeed === this.#name ? this.#patch(items[at - 1]!, items[at]!) : { revision, bytes }
      updates.push(update)
      size += update.bytes.length
    }
    return updates
  }

  #patch(before: Item, item: Item): Update {
    if (item.patch !== undefined) return item.patch
    const { revision, bytes } = item
    const [from, to] = [decode<Outcome>(before.bytes), decode<Outcome>(bytes)]
    item.patch = { revision, bytes }
    if (!('reply' in from && 'reply' in to)) return item.patch
    try {
      const patch = encodeChecked('a patch', diff(from.reply, to.reply), this.#limits)
      item.patch = { ...itemOf(revision, patch), isPatch: true }
    } catch (error) {
      // The patch is too large, so the whole value is sent instead.
      if (!(error instanceof HoldfastError)) throw error
    }
    return item.patch
  }
}

/** Copies the bytes, because they are a view into the encoder's buffer and would keep megabytes alive. */
function itemOf(revision: number, bytes: Uint8Array): Item {
  return { revision, bytes: bytes.slice() }
}
