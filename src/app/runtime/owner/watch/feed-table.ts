/**
 * Holds the feeds of an entity's watched views. A view has one for each set of arguments, and if it is declared
 * `perCaller`, for each caller too.
 *
 * Clients can multiply such feeds at will, so whoever creates one pays for its memory and CPU time. A view without
 * arguments that all callers share has only one feed. Its memory is free, and whoever changes the entity pays for
 * updating it.
 */
import { normalizeInvocation, type ViewDefinition, type ViewInvocation } from '../../../model/entity/views/view.js'
import { LONG_POLL_MS, type ViewCursor } from '../../base/messages.js'
import { type CpuAccount, cpuAccountsOf, NO_ACCOUNTS } from '../cpu-quotas.js'
import type { ShardServices } from '../services.js'
import { type MemoryAccount, memoryAccountsOf } from './feed-budget.js'
import { ViewFeed } from './view-feed.js'

export type FeedServices = Pick<ShardServices, 'host' | 'newFeedName'>

interface Entry {
  readonly feed: ViewFeed
  /** Whether a visitor that is not logged in has chosen the feed's arguments. */
  readonly isAnonymous: boolean
  /** Empty for a shared view without arguments, because no client can multiply those. */
  readonly memoryAccounts: readonly MemoryAccount[]
  /** Who pays for running the view after its first value. It is empty whenever `memoryAccounts` is. */
  readonly cpuAccounts: readonly CpuAccount[]
  /** The monotonic time of the first sweep after the feed's last use. Infinity if it was used since the last sweep. */
  usedMs: number
}

/** The feeds of an entity's durable or live views. It lets watchers share them, and bounds their number and memory. */
export class FeedTable {
  /** Changes whenever a feed is dropped. */
  drops = 0
  readonly #shard: FeedServices
  readonly #views: ReadonlyMap<string, ViewDefinition>
  readonly #entries = new Map<string, Entry>()
  /** The number of entries with `isAnonymous`. */
  #anonymous = 0

  constructor(shard: FeedServices, views: ReadonlyMap<string, ViewDefinition>) {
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
  use(
    viewKey: string,
    { view, args, checkedArgs }: Omit<ViewInvocation, 'caller'>,
    cursor: ViewCursor,
  ): ViewFeed | null {
    const { caller, visitor } = cursor
    const invocation = normalizeInvocation(this.#views.get(view), { view, caller, args, checkedArgs })
    // Keys cannot collide, because the name of a caller has no slash, and is not empty.
    const key = `${invocation.caller ?? ''}/${viewKey}`
    const existing = this.#entries.get(key)
    if (existing !== undefined && this.#isThrottled(existing)) this.#drop(key, existing)
    else if (existing !== undefined) {
      existing.usedMs = Number.POSITIVE_INFINITY
      return existing.feed
    }
    const isAnonymous = visitor !== null && caller === null && hasArguments(invocation)
    const memoryAccounts = hasArguments(invocation) || invocation.caller !== null ? memoryAccountsOf(cursor) : []
    const isFree = memoryAccounts.length === 0
    const creatorCpu = cpuAccountsOf(caller, visitor, isFree ? 'request' : 'watch')
    const cpuAccounts = isFree ? NO_ACCOUNTS : creatorCpu
    if (!this.#hasRoom(memoryAccounts, isAnonymous) || this.#isThrottled({ cpuAccounts: creatorCpu })) return null
    const { memory, ports, cpuQuotas } = this.#shard.host
    const onResized = (growth: number) => this.#onResized(key, feed, growth)
    // The position is -1 until the feed has a value. The creator always pays for that first one.
    const feed: ViewFeed = new ViewFeed(this.#shard.newFeedName(), invocation, ports.limits, {
      onResized,
      meter: (evaluate) => cpuQuotas.meter(feed.recordedPosition === -1 ? creatorCpu : cpuAccounts, evaluate),
    })
    this.#entries.set(key, { feed, isAnonymous, memoryAccounts, cpuAccounts, usedMs: Number.POSITIVE_INFINITY })
    this.#anonymous += Number(isAnonymous)
    memory.feeds.charge(memoryAccounts, feed.bytes)
    return feed
  }

  /**
   * Updates each feed, or drops it if its creator has no CPU time left. Another watcher may then create it again. The
   * writer of the change pays for the shared views without arguments.
   */
  updateAll(writerCpu: readonly CpuAccount[], update: (feed: ViewFeed) => void): void {
    for (const [key, entry] of this.#entries) {
      if (this.#isThrottled(entry)) this.#drop(key, entry)
      else if (entry.memoryAccounts.length > 0) update(entry.feed)
      else this.#shard.host.cpuQuotas.meter(writerCpu, () => update(entry.feed))
    }
  }

  clear(): void {
    this.drops++
    this.#entries.clear()
    this.#anonymous = 0
  }

  /**
   * Drops unused feeds. Each feed keeps recent changes for watchers that lag, and adds their size to the host's total
   * in `retained`. Once that total is over the budget, further feeds drop those changes.
   */
  sweep(nowMs: number, retained: { bytes: number }): void {
    const { memory, ports } = this.#shard.host
    for (const [key, entry] of this.#entries) {
      entry.usedMs = Math.min(entry.usedMs, nowMs)
      // Drop a failed feed too, so that its view runs again. The cause, such as a temporary time limit, may have ended
      // even though the state has not changed.
      if (nowMs - entry.usedMs >= LONG_POLL_MS || entry.feed.hasFailed) {
        this.#drop(key, entry)
        continue
      }
      const { feed } = entry
      memory.feeds.charge(entry.memoryAccounts, feed.bytes)
      retained.bytes += feed.historyBytes
      if (feed.historyBytes > 0 && ports.limits.exceeds('hostBytesMax', retained.bytes)) feed.trim(0)
    }
  }

  /**
   * Charges a feed's growth, or drops the feed if its accounts are over budget. Another watcher with room may then create
   * it again.
   */
  #onResized(key: string, feed: ViewFeed, growth: number): void {
    const entry = this.#entries.get(key)
    if (entry?.feed !== feed) return
    const budget = this.#shard.host.memory.feeds
    const mustDrop = growth > 0 && budget.isOverdrawn(entry.memoryAccounts)
    budget.charge(entry.memoryAccounts, mustDrop ? growth - feed.bytes : growth)
    if (mustDrop) this.#drop(key, entry)
  }

  #isThrottled({ cpuAccounts }: Pick<Entry, 'cpuAccounts'>): boolean {
    return this.#shard.host.cpuQuotas.isExhausted(cpuAccounts)
  }

  #drop(key: string, { isAnonymous }: Entry): void {
    this.drops++
    this.#entries.delete(key)
    this.#anonymous -= Number(isAnonymous)
  }

  #hasRoom(memoryAccounts: readonly MemoryAccount[], isAnonymous: boolean): boolean {
    const { memory, ports } = this.#shard.host
    if (ports.limits.exceeds('entityFeedsMax', this.#entries.size + 1)) return false
    // Anonymous clients may have only half of the feeds, so that they cannot lock out named callers. This is checked
    // here, at the owner, because the clients may come through many servers.
    if (isAnonymous && ports.limits.exceeds('entityFeedsMax', 2 * (this.#anonymous + 1))) return false
    return memory.feeds.hasRoom(memoryAccounts)
  }
}

/** `args` is an encoded list, and an empty one takes one byte. */
function hasArguments({ args }: ViewInvocation): boolean {
  return args.length > 1
}
