/**
 * Decides which entities stay in a host's memory, and in which form.
 *
 * An entity is *dormant* if its type knows that it will not be needed soon. It is *pinned* while it cannot be evicted,
 * because it is busy or watched.
 */

import { expectOptions } from '../../../common/base/arguments.js'
import type { MemoryOptions } from '../../model/app-types.js'
import type { AppLimits } from '../../model/entity/limits.js'
import type { AppPorts } from '../base/ports.js'
import type { Activation, ParentShard } from './activation.js'
import { FeedBudget } from './watch/feed-budget.js'

/** Eviction sorts all entities. To make it rare, it runs after a short delay and evicts to below the limit. */
const EVICTION_TARGET_RATIO = 0.95
const EVICT_AFTER_MS = 50
/**
 * An entity that is used in more iterations of the event loop than this between two sweeps is hot, and stays unpacked
 * despite the budget.
 */
const USES_MAX = 4
/**
 * A sweep packs idle states to free budget for others. Packing takes time, so it frees only this share of the budget.
 */
const PACK_PER_SWEEP_RATIO = 1 / 16

/** One entity counts for at most this share of `pinnedBytesMax`, so that one large fan-out gets nobody refused. */
const PINNED_SHARE_MAX = 1 / 4

/** Validates an app's `memory` option, and returns the limits with it applied. */
export function withMemoryOptions(limits: AppLimits, options: MemoryOptions = {}): AppLimits {
  const count = 'a positive integer or undefined'
  expectOptions(options, {
    maxEntities: count,
    maxBytes: count,
  })
  return {
    ...limits,
    activationsMax: options.maxEntities ?? limits.activationsMax,
    activationBytesMax: options.maxBytes ?? limits.activationBytesMax,
  }
}

/**
 * Bounds the memory that a host's entities use. It packs (encodes) the states of rarely used entities, and evicts idle
 * and least recently used ones. Eviction writes nothing, because an idle entity is fully committed.
 */
export class MemoryManager {
  /** The number of entities in memory. It is exact after a sweep, and an estimate until the next one. */
  activations = 0
  readonly feeds: FeedBudget
  /** The `memoryBytes` of all entities, with the same precision as `activations`. */
  bytes = 0
  /** Whether the busy entities exceeded `pinnedBytesMax` when they were last counted. */
  isFullOfWork = false
  /** The same for the watched entities. */
  isFullOfWatchers = false
  /** The alarms of all shards, as of the start of the last sweep or eviction, less those dropped since. */
  #alarms = 0
  readonly #waitingForRoom: (() => void)[] = []
  #isEvicting = false
  #unpackedBytes = 0
  /** Whether the budget for unpacked states was exceeded since the last sweep. */
  #isOverBudget = false
  #justUnpacked = new Set<Activation>()
  readonly #ports: AppPorts
  readonly #shards: ReadonlySet<ParentShard>

  constructor(ports: AppPorts, shards: ReadonlySet<ParentShard>) {
    this.feeds = new FeedBudget(ports.limits)
    this.#ports = ports
    this.#shards = shards
  }

  /** Counts a new entity. */
  add(activation: Activation): void {
    this.activations++
    this.charge(activation)
  }

  /** Counts the present size of an entity, and schedules an eviction if a limit is exceeded. */
  charge(activation: Activation): void {
    const { memoryBytes } = activation
    this.bytes += memoryBytes - activation.chargedBytes
    activation.chargedBytes = memoryBytes
    this.#maybeEvictSoon()
  }

  /** Removes an idle entity from memory. */
  evict(activation: Activation): void {
    const { shard, key } = activation
    shard.evict(activation)
    this.activations--
    this.bytes -= activation.chargedBytes
    const hasDroppedAlarm = this.#ports.limits.exceeds('alarmsMax', this.#alarms) && shard.maybeDropAlarm(key.id)
    if (hasDroppedAlarm) this.#alarms--
  }

  /** Calls `action` once the host is not full of busy entities. */
  whenRoom(action: () => void): void {
    if (this.isFullOfWork) this.#waitingForRoom.push(action)
    else action()
  }

  /**
   * Called when a state is used. If there is no budget for it, the state is packed again after this iteration of the
   * event loop, while its objects are still young and cheap to garbage collect.
   */
  onUnpacked(activation: Activation): void {
    if (this.#justUnpacked.size === 0) this.#ports.clock.defer(() => this.#keepOrPack())
    this.#justUnpacked.add(activation)
  }

  /** Runs the periodic maintenance of every entity, packs or evicts idle ones, and recomputes the totals. */
  sweep(): void {
    const { clock, limits } = this.#ports
    const nowMs = clock.monotonicMs()
    const retainedInFeeds = { bytes: 0 }
    let bytesToPack = this.#isOverBudget ? PACK_PER_SWEEP_RATIO * limits.unpackedBytesMax : 0
    this.#isOverBudget = false
    this.#unpackedBytes = 0
    this.activations = 0
    this.feeds.reset()
    this.bytes = 0
    this.#countAlarms()
    for (const shard of this.#shards) {
      shard.driver?.sweep?.(nowMs)
      let isWatched = false
      for (const activation of shard.activations.values()) {
        activation.sweep(nowMs, retainedInFeeds)
        activation.uses = 0
        if (activation.staysUnpacked && activation.usedMs < nowMs && bytesToPack > 0) {
          activation.staysUnpacked = false
          bytesToPack -= activation.bytes
        }
        if (activation.staysUnpacked) this.#unpackedBytes += activation.bytes
        else activation.machine?.pack()
        isWatched ||= activation.isWatched
        const { usedMs } = activation
        const isUnneeded = usedMs < nowMs && isDormant(activation)
        activation.chargedBytes = activation.memoryBytes
        this.activations++
        this.bytes += activation.chargedBytes
        if (activation.isIdle && (isUnneeded || limits.exceeds('idleMs', nowMs - usedMs))) this.evict(activation)
      }
      // Detect a lost claim. Otherwise watchers would keep waiting here while another host owns the shard.
      if (isWatched) shard.confirmOwnership(() => {})
    }
    // Watchers may have left. Refused watches load nothing, and so would not cause the eviction that notices this.
    if (this.isFullOfWatchers && !this.#isEvicting) this.#evictOldest()
    else this.#maybeEvictSoon()
  }

  #keepOrPack(): void {
    for (const activation of this.#justUnpacked) {
      const isFull = this.#ports.limits.exceeds('unpackedBytesMax', this.#unpackedBytes + activation.bytes)
      this.#isOverBudget ||= isFull
      if (isFull) activation.uses++
      activation.staysUnpacked = !isFull || activation.uses > USES_MAX
      if (activation.staysUnpacked) this.#unpackedBytes += activation.bytes
      else activation.machine?.pack()
    }
    this.#justUnpacked = new Set()
  }

  #maybeEvictSoon(): void {
    if (this.#isEvicting) return
    const { clock, limits } = this.#ports
    this.#isEvicting =
      limits.exceeds('activationsMax', this.activations) || limits.exceeds('activationBytesMax', this.bytes)
    if (this.#isEvicting) clock.setTimer(EVICT_AFTER_MS, () => this.#evictOldest())
  }

  #evictOldest(): void {
    const { limits } = this.#ports
    const all: Activation[] = [...this.#shards].flatMap((shard) => [...shard.activations.values()])
    this.#isEvicting = false
    this.activations = all.length
    this.bytes = all.reduce((sum, { chargedBytes }) => sum + chargedBytes, 0)
    this.#countAlarms()
    for (const activation of inEvictionOrder(all.filter(({ isIdle }) => isIdle))) {
      const hasRoom =
        this.activations <= EVICTION_TARGET_RATIO * limits.activationsMax &&
        this.bytes <= EVICTION_TARGET_RATIO * limits.activationBytesMax
      if (hasRoom) break
      this.evict(activation)
    }
    this.#countPinned(all.filter(({ isIdle }) => !isIdle))
  }

  /**
   * Decides whether the host is full. That is so only while eviction cannot keep it within its limit, so the two kinds
   * of pinned entities may use each other's room.
   */
  #countPinned(pinned: readonly Activation[]): void {
    const { clock, limits } = this.#ports
    const isOverLimit = this.bytes > EVICTION_TARGET_RATIO * limits.activationBytesMax
    const bytes = { busy: 0, watched: 0 }
    for (const { isWatched, chargedBytes } of isOverLimit ? pinned : [])
      bytes[isWatched ? 'watched' : 'busy'] += Math.min(chargedBytes, PINNED_SHARE_MAX * limits.pinnedBytesMax)
    this.isFullOfWatchers = limits.exceeds('pinnedBytesMax', bytes.watched)
    this.isFullOfWork = limits.exceeds('pinnedBytesMax', bytes.busy)
    if (this.isFullOfWork) {
      this.#isEvicting = true
      clock.setTimer(EVICT_AFTER_MS, () => this.#evictOldest())
    } else for (const action of this.#waitingForRoom.splice(0)) action()
  }

  #countAlarms(): void {
    this.#alarms = [...this.#shards].reduce((sum, { alarms }) => sum + alarms, 0)
  }
}

function isDormant({ machine, shard }: Activation): boolean {
  return machine !== null && shard.driver?.isDormant?.(machine) === true
}

/** Dormant entities go first, so that a stream of runs that only wait displaces no entity that visitors use. */
function inEvictionOrder(idle: readonly Activation[]): Activation[] {
  // Recently used entities have a `usedMs` of Infinity. The difference of two is NaN, which `|| 0` turns into a tie.
  const byUse = idle.toSorted((a, b) => a.usedMs - b.usedMs || 0)
  return [...byUse.filter(isDormant), ...byUse.filter((activation) => !isDormant(activation))]
}
