import { bytesEqual } from '../../../common/base/bytes.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { AppLimits } from '../../entity/limits.js'
import type { Outcome } from '../../entity/outcome.js'
import { boundedDiff } from '../../entity/patch.js'
import { decode, encodeChecked } from '../../entity/values.js'
import type { PollRequest, Respond, Update } from '../messages.js'

/** A poll is answered after this time even if nothing has happened, and a feed without polls ends. */
const LONG_POLL_MS = 10_000
/** The objects of an item. */
const ITEM_BYTES = 256

interface Item {
  readonly revision: number
  readonly bytes: Uint8Array
  /** From the item before; made when first asked for. */
  patch?: Update
}

interface Poll {
  readonly request: PollRequest
  readonly respond: Respond
  readonly startedMs: number
  /** A watcher that skips gets nothing older than this commit. */
  readonly revisionAtStart: number
}

/** The last values of one view with its arguments, or the last events of an entity, shared by all their watchers. */
export class WatchFeed {
  /** Null: events. */
  readonly view: string | null
  readonly args: Uint8Array
  /** The feed has everything after this commit. Its first item is from it: the base of the first patch. */
  from: number
  readonly #name: string
  readonly #limits: AppLimits
  readonly #items: Item[] = []
  /** Items whose commits are not acknowledged yet. Watchers don't see them. */
  readonly #pending: Item[] = []
  #polls: Poll[] = []
  #committed = -1
  #usedMs = 0

  /** `name` tells it from all other feeds of the same view, on any host. */
  constructor(name: string, { view, args }: PollRequest, first: Item, limits: AppLimits) {
    this.#name = name
    this.view = view
    this.args = new Uint8Array(args)
    this.from = first.revision
    this.#limits = limits
    this.#pending.push(itemOf(first.revision, first.bytes))
  }

  /** Commit `n` has these events, or leaves the view with this outcome. */
  record(revision: number, bytes: Uint8Array): void {
    if (this.view !== null) {
      if (bytesEqual(this.#last.bytes, bytes)) return
      if (this.#pending.length > 1 && this.#excess(this.#pending) > 0) this.#pending.pop()
    }
    this.#pending.push(itemOf(revision, bytes))
  }

  /** All commits up to this one are acknowledged. */
  publish(committed: number): void {
    if (committed === this.#committed) return
    this.#committed = committed
    const count = this.#pending.findLastIndex(({ revision }) => revision <= committed) + 1
    if (count === 0) return
    this.#items.push(...this.#pending.splice(0, count))
    this.#polls = this.#polls.filter((poll) => !this.#maybeRespond(poll, poll.request.isFirst))
    this.#drop(this.#excess(this.#items))
  }

  /** A poll for events must not begin before `from`. */
  poll(request: PollRequest, respond: Respond, nowMs: number): void {
    const poll = { request, respond, startedMs: nowMs, revisionAtStart: this.#last.revision }
    this.#usedMs = nowMs
    if (!this.#maybeRespond(poll, request.isFirst)) this.#polls.push(poll)
  }

  /** Answers old polls. Returns whether somebody still watches. `kept` sums up the past items of a host's feeds. */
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

  /** How many of the first items are beyond the bounds. The last one never is. */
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
    const skips = after < this.from
    if (skips && newest.revision < revisionAtStart) return false
    const updates = skips ? [{ revision: newest.revision, bytes: newest.bytes }] : this.#updates(after, request.baseFeed)
    if (updates.length === 0 && !evenIfEmpty) return false
    // A watcher of events moves on over commits without any, so that it never needs the part of the log that is trimmed.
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
      // Another feed may have been computed by another version of the view.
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
      const patch = encodeChecked('a patch', boundedDiff(from.reply, to.reply), this.#limits)
      item.patch = { ...itemOf(revision, patch), isPatch: true }
    } catch (error) {
      // Too large: the whole value goes instead.
      if (!(error instanceof HoldfastError)) throw error
    }
    return item.patch
  }
}

/** Copies the bytes: they are part of a buffer of the encoder, which may have megabytes. */
function itemOf(revision: number, bytes: Uint8Array): Item {
  return { revision, bytes: bytes.slice() }
}
