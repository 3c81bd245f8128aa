/** Decides which entities stay in a host's memory, and whether their states are kept decoded. */

import { expectOptions } from '../../../common/base/arguments.js'
import { assert } from '../../../common/base/assert.js'
import type { MemoryOptions } from '../../model/app-types.js'
import type { AppLimits } from '../../model/entity/limits.js'
import type { AppPorts } from '../base/ports.js'
import type { Activation, ParentShard } from './activation.js'
import { FeedBudget } from './watch/feed-budget.js'

/** Eviction sorts all entities. To make it rare, it runs after a short delay and evicts to below the limit. */
const EVICTION_TARGET_RATIO = 0.95
const EVICT_AFTER_MS = 50
/**
 * Once the budget for unpacked states is used up, an entity is hot if more than this many iterations of the event loop
 * use its state between two sweeps. A hot entity stays unpacked despite the budget.
 */
const USES_MAX = 4
/**
 * If the budget was exceeded, a sweep packs states that were not used since the previous sweep, to make room for
 * others. Packing takes time, so it frees only this share of the budget.
 */
const PACK_PER_SWEEP_RATIO = 1 / 16

/** One entity counts for at most this share of `pinnedBytesMax`, so that one large fan-out causes no refusals. */
const PINNED_SHARE_MAX = 1 / 4

/**
 * The states that eviction tells apart. An entity is in the first one whose condition holds.
 *
 * | State | Condition | A sweep evicts it | A host that is over its limits |
 * |---|---|---|---|
 * | watched | It has watchers or leases. | Never | Keeps it, and may refuse watches of further entities. |
 * | busy | It has work in progress, such as an uncommitted change. | Never | Keeps it, and may refuse starts and put off timers. |
 * | dormant | Its driver does not expect to need it soon, like a sleeping run. | If unused since the previous sweep | Evicts it first. |
 * | idle | Otherwise | If unused for `idleMs` | Evicts it next. |
 *
 * Watched and busy entities are *pinned*. `Activation.isIdle` holds for the other two states.
 */
type EvictionState = 'watched' | 'busy' | 'dormant' | 'idle'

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
 * Bounds the memory that a host's entities use, in two independent ways:
 *
 * - It evicts entities, according to their `EvictionState`. That writes nothing, because only an entity that is fully
 *   committed can be evicted.
 * - It packs (encodes) the states that do not fit into `unpackedBytesMax`. Any entity can be packed, even a pinned one,
 *   and its next use unpacks it.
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
  /** How many alarms all shards had when the last sweep or eviction began, minus those that were dropped since. */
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

  /** Removes a dormant or idle entity from memory. */
  evict(activation: Activation): void {
    assert(!activation.isWatched, 'a watched entity is never evicted, or its watchers would miss changes')
    assert(activation.isSettled, 'a busy entity is never evicted, or its next load would miss its work in progress')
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

  /** Runs the periodic maintenance of every entity, packs or evicts unused ones, and recomputes the totals. */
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
        if (activation.staysUnpacked && !wasUsedSinceLastSweep(activation, nowMs) && bytesToPack > 0) {
          activation.staysUnpacked = false
          bytesToPack -= activation.bytes
        }
        if (activation.staysUnpacked) this.#unpackedBytes += activation.bytes
        else activation.machine?.pack()
        isWatched ||= activation.isWatched
        const isUnneeded = !wasUsedSinceLastSweep(activation, nowMs) && isDormant(activation)
        activation.chargedBytes = activation.memoryBytes
        this.activations++
        this.bytes += activation.chargedBytes
        const unusedForMs = nowMs - activation.usedMs
        if (activation.isIdle && (isUnneeded || limits.exceeds('idleMs', unusedForMs))) this.evict(activation)
      }
      // Detect a lost claim. Otherwise watchers would keep waiting here while another host owns the shard.
      if (isWatched) shard.confirmOwnership(() => {})
    }
    // Only `#evictOldest` clears `isFullOfWatchers`, and it is normally caused by a load. But refused watches load
    // nothing, so the host would go on refusing them after its watchers have left.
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
    for (const activation of inEvictionOrder(all)) {
      const hasRoom =
        this.activations <= EVICTION_TARGET_RATIO * limits.activationsMax &&
        this.bytes <= EVICTION_TARGET_RATIO * limits.activationBytesMax
      if (hasRoom) break
      // The earlier evictions have called into drivers, so this entity's state is read again.
      if (activation.isIdle) this.evict(activation)
    }
    this.#countPinned(all.filter(({ isIdle }) => !isIdle))
  }

  /**
   * Decides whether the host is full of busy or of watched entities. `pinnedBytesMax` applies to each kind only if the
   * host is still over its limit after an eviction. Until then, one kind may use the room that the other leaves.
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

function evictionStateOf(activation: Activation): EvictionState {
  if (activation.isWatched) return 'watched'
  if (!activation.isSettled) return 'busy'
  return isDormant(activation) ? 'dormant' : 'idle'
}

function isDormant({ machine, shard }: Activation): boolean {
  return machine !== null && shard.driver?.isDormant?.(machine) === true
}

/** `Activation.sweep` has just set `usedMs` to `sweepMs` if the entity was used. */
function wasUsedSinceLastSweep({ usedMs }: Activation, sweepMs: number): boolean {
  return usedMs >= sweepMs
}

/**
 * Returns the entities that can be evicted: the dormant ones and then the idle ones, each least recently used first. So
 * a stream of runs that only wait does not displace the entities that visitors use.
 */
function inEvictionOrder(all: readonly Activation[]): Activation[] {
  // Recently used entities have a `usedMs` of Infinity. The difference of two is NaN, which `|| 0` turns into a tie.
  const inState = (state: EvictionState) =>
    all.filter((activation) => evictionStateOf(activation) === state).sort((a, b) => a.usedMs - b.usedMs || 0)
  return [...inState('dormant'), ...inState('idle')]
}
