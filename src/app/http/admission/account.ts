/**
 * Counts what one caller, one address or the whole server uses of its quota: connections, watches, memory and the rate
 * of calls. Each open request or socket has a `Ticket`, which charges these accounts and decides what to refuse.
 */
import { TokenBucket } from '../../../common/base/token-bucket.js'
import { MiB, type Quota, type QuotaScope } from './client-limits.js'

const BURST_SECONDS = 10
/** A token is one millisecond's worth of the quota of calls. */
const CALL_RATE = { capacity: BURST_SECONDS * 1_000, tokensPerMs: 1 }
/** An entity's host keeps a feed for up to this long after its last watcher has gone. */
const FEED_LINGER_MS = 20_000

/** What a client holds until it gives it back. */
export type Resource = 'connections' | 'watches' | 'bytes'
export type Holdings = Record<Resource, number>

/** A view with its arguments, which an entity's host keeps up to date. */
export interface Feed {
  readonly entity: string
  readonly view: string
  /** The estimated memory of the arguments. */
  readonly bytes: number
}

/** An entity that ticks for as long as a caller watches it. */
export interface LiveEntity {
  readonly name: string
  readonly ticksPerSecond: number
  /** How long it may go on ticking after the last watch has ended. */
  readonly lingerMs: number
}

interface HeldLiveEntity {
  readonly ticksPerSecond: number
  watches: number
  stopsAtMs: number
}

interface HeldFeed {
  readonly bytes: number
  watches: number
  usedMs: number
}

interface Ranking<Member> {
  readonly atMs: number
  /** The one that holds the most is last. */
  readonly members: Member[]
}

/** What one caller, address or server uses. It only counts: a `Ticket` decides. */
export class Account<Member> {
  readonly scope: QuotaScope
  readonly quota: Quota
  readonly held: Holdings = { connections: 0, watches: 0, bytes: 0 }
  /** The open tickets that are charged to this account. */
  readonly members = new Set<Member>()
  /** The members that could be evicted to free a resource, as of the last time that they were ranked. */
  rankings: Partial<Record<Resource, Ranking<Member>>> = {}
  /** By entity, and then by view. */
  readonly #feeds = new Map<string, Map<string, HeldFeed>>()
  /** By name. */
  readonly #liveEntities = new Map<string, HeldLiveEntity>()
  /** The sum over `#liveEntities`. */
  #ticksPerSecond = 0
  readonly #calls = new TokenBucket(CALL_RATE)

  constructor(scope: QuotaScope, quota: Quota) {
    this.scope = scope
    this.quota = quota
  }

  /** The used part of a limit, which is above 1 if the limit is exceeded. */
  utilization(resource: Resource): number {
    return this.held[resource] / (resource === 'bytes' ? this.quota.memoryMb * MiB : this.quota[resource])
  }

  canPay(calls: number, nowMs: number): boolean {
    this.#calls.refill(nowMs)
    return this.#priceMs(calls) <= this.#calls.tokens
  }

  pay(calls: number, nowMs: number): void {
    this.#calls.refill(nowMs)
    this.#calls.take(this.#priceMs(calls))
  }

  refund(calls: number): void {
    this.#calls.refund(this.#priceMs(calls))
  }

  /** Returns the limit that watching `feed` would exceed, if any. */
  limitOn({ entity, view, bytes }: Feed): 'feedsPerEntity' | 'memoryMb' | null {
    const feeds = this.#feeds.get(entity)
    if (feeds?.has(view)) return null
    if ((feeds?.size ?? 0) >= this.quota.feedsPerEntity) return 'feedsPerEntity'
    return this.held.bytes + bytes > this.quota.memoryMb * MiB ? 'memoryMb' : null
  }

  /** Counts a watch of a feed, until the returned function is called. The feed itself counts until it is swept. */
  watch({ entity, view, bytes }: Feed): (nowMs: number) => void {
    const feeds = this.#feeds.getOrInsertComputed(entity, () => new Map())
    if (!feeds.has(view)) this.held.bytes += bytes
    const feed = feeds.getOrInsert(view, { bytes, watches: 0, usedMs: 0 })
    feed.watches++
    return (nowMs) => {
      feed.watches--
      feed.usedMs = nowMs
    }
  }

  /** One entity is always allowed, so that a low quota cannot lock everybody out of a fast one. */
  hasRoomFor({ name, ticksPerSecond }: LiveEntity): boolean {
    if (this.#liveEntities.size === 0 || this.#liveEntities.has(name)) return true
    return this.#ticksPerSecond + ticksPerSecond <= this.quota.ticksPerSecond
  }

  /** Counts a watch of a live entity, until the returned function is called. Its ticks count until it is swept. */
  keepTicking({ name, ticksPerSecond, lingerMs }: LiveEntity): (nowMs: number) => void {
    if (!this.#liveEntities.has(name)) this.#ticksPerSecond += ticksPerSecond
    const entity = this.#liveEntities.getOrInsert(name, { ticksPerSecond, watches: 0, stopsAtMs: 0 })
    entity.watches++
    return (nowMs) => {
      entity.watches--
      entity.stopsAtMs = nowMs + lingerMs
    }
  }

  /** Forgets the feeds that their hosts have dropped, and the entities that have stopped ticking. */
  sweep(nowMs: number): void {
    // A ranking would keep closed tickets in memory.
    this.rankings = {}
    // The sum is recounted, because subtracting fractions would let it drift.
    this.#ticksPerSecond = 0
    for (const [name, { ticksPerSecond, watches, stopsAtMs }] of this.#liveEntities) {
      if (watches > 0 || nowMs < stopsAtMs) this.#ticksPerSecond += ticksPerSecond
      else this.#liveEntities.delete(name)
    }
    for (const [entity, feeds] of this.#feeds) {
      for (const [view, { watches, usedMs, bytes }] of feeds) {
        if (watches > 0 || nowMs - usedMs < FEED_LINGER_MS) continue
        feeds.delete(view)
        this.held.bytes -= bytes
      }
      if (feeds.size === 0) this.#feeds.delete(entity)
    }
  }

  /** Whether a new account would be no different. */
  isUnused(nowMs: number): boolean {
    this.#calls.refill(nowMs)
    return this.members.size === 0 && this.#feeds.size === 0 && this.#liveEntities.size === 0 && this.#calls.isFull
  }

  /**
   * Converts calls to tokens. The price is capped at half a full bucket, because under a low rate a large input could
   * otherwise never be paid for.
   */
  #priceMs(calls: number): number {
    return 1_000 * Math.min(BURST_SECONDS / 2, calls / this.quota.callsPerSecond)
  }
}
