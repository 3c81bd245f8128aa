import { normalizeInvocation, type ViewDefinition, type ViewInvocation } from '../../../model/entity/view.js'
import { LONG_POLL_MS } from '../../base/messages.js'
import type { ShardServices } from '../services.js'
import { ViewFeed } from './view-feed.js'

interface Entry {
  readonly feed: ViewFeed
  /** Whether a caller without a name has chosen the feed's arguments. */
  readonly isAnonymous: boolean
  /** The monotonic time of the first sweep after the feed's last use. Infinity if it was used since the last sweep. */
  usedMs: number
}

/** The feeds of an entity's durable or live views. It lets watchers share them, and bounds their number and memory. */
export class FeedTable {
  readonly #shard: ShardServices
  readonly #views: ReadonlyMap<string, ViewDefinition>
  readonly #entries = new Map<string, Entry>()
  #anonymous = 0

  constructor(shard: ShardServices, views: ReadonlyMap<string, ViewDefinition>) {
    this.#shard = shard
    this.#views = views
  }

  get size(): number {
    return this.#entries.size
  }

  *[Symbol.iterator](): Iterator<ViewFeed> {
    for (const { feed } of this.#entries.values()) yield feed
  }

  /** Finds or creates a feed, and marks it as used. Returns null if there is no room. `viewKey` is from `viewKeyOf`. */
  use(viewKey: string, requested: ViewInvocation): ViewFeed | null {
    const invocation = normalizeInvocation(this.#views.get(requested.view), requested)
    // The name of a caller has no slash, and is not empty.
    const key = `${invocation.caller ?? ''}/${viewKey}`
    const existing = this.#entries.get(key)
    if (existing !== undefined) {
      existing.usedMs = Number.POSITIVE_INFINITY
      return existing.feed
    }
    const isAnonymous = requested.caller === null && hasArguments(requested)
    if (!this.#hasRoom(invocation, isAnonymous)) return null
    const { memory, ports } = this.#shard.host
    const feed = new ViewFeed(this.#shard.newFeedName(), invocation, ports.limits)
    this.#entries.set(key, { feed, isAnonymous, usedMs: Number.POSITIVE_INFINITY })
    this.#anonymous += Number(isAnonymous)
    if (hasArguments(invocation)) memory.feedBytes += feed.bytes
    return feed
  }

  clear(): void {
    this.#entries.clear()
    this.#anonymous = 0
  }

  /** Drops unused feeds. `retained` adds up the history of the host's feeds, which is dropped beyond its budget. */
  sweep(nowMs: number, retained: { bytes: number }): void {
    const { memory, ports } = this.#shard.host
    for (const [key, entry] of this.#entries) {
      entry.usedMs = Math.min(entry.usedMs, nowMs)
      if (nowMs - entry.usedMs >= LONG_POLL_MS) {
        this.#entries.delete(key)
        this.#anonymous -= Number(entry.isAnonymous)
        continue
      }
      const { feed } = entry
      if (hasArguments(feed.invocation)) memory.feedBytes += feed.bytes
      retained.bytes += feed.historyBytes
      if (feed.historyBytes > 0 && ports.limits.exceeds('hostBytesMax', retained.bytes)) feed.trim(0)
    }
  }

  #hasRoom(invocation: ViewInvocation, isAnonymous: boolean): boolean {
    const { memory, ports } = this.#shard.host
    if (ports.limits.exceeds('entityFeedsMax', this.#entries.size + 1)) return false
    // Anonymous clients get half of the feeds, so that they cannot lock out named callers, through however many servers.
    if (isAnonymous && ports.limits.exceeds('entityFeedsMax', 2 * (this.#anonymous + 1))) return false
    // With arguments, one client can make the host keep many values. That must not lock out the other views.
    return !hasArguments(invocation) || !ports.limits.exceeds('hostBytesMax', memory.feedBytes)
  }
}

/** An empty list takes one byte. */
function hasArguments({ args }: ViewInvocation): boolean {
  return args.length > 1
}
