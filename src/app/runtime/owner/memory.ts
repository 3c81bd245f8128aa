/**
 * Decides which entities stay in a host's memory, and in which form.
 *
 * An entity is *dormant* if its type knows that it will not be needed soon.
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
  #bytes = 0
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

  /** Accounts for added entities and bytes, and schedules an eviction if a limit is exceeded. */
  grow(activations: number, bytes: number): void {
    const { clock, limits } = this.#ports
    this.activations += activations
    this.#bytes += bytes
    if (this.#isEvicting) return
    this.#isEvicting =
      limits.exceeds('activationsMax', this.activations) || limits.exceeds('activationBytesMax', this.#bytes)
    if (this.#isEvicting) clock.setTimer(EVICT_AFTER_MS, () => this.#evictOldest())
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
    this.#bytes = 0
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
        const { machine, usedMs } = activation
        const isDormant = usedMs < nowMs && machine !== null && shard.driver?.isDormant?.(machine)
        if (activation.isIdle && (isDormant || limits.exceeds('idleMs', nowMs - usedMs))) shard.evict(activation)
        else this.grow(1, activation.bytes)
      }
      // Detect a lost claim. Otherwise watchers would keep waiting here while another host owns the shard.
      if (isWatched) shard.confirmOwnership(() => {})
    }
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

  #evictOldest(): void {
    const { limits } = this.#ports
    const all: Activation[] = [...this.#shards].flatMap((shard) => [...shard.activations.values()])
    this.#isEvicting = false
    this.activations = all.length
    this.#bytes = all.reduce((sum, { bytes }) => sum + bytes, 0)
    // Recently used entities have a `usedMs` of Infinity. The difference of two is NaN, which `|| 0` turns into a tie.
    for (const activation of all.filter(({ isIdle }) => isIdle).sort((a, b) => a.usedMs - b.usedMs || 0)) {
      if (
        this.activations <= EVICTION_TARGET_RATIO * limits.activationsMax &&
        this.#bytes <= EVICTION_TARGET_RATIO * limits.activationBytesMax
      )
        return
      activation.shard.evict(activation)
      this.activations--
      this.#bytes -= activation.bytes
    }
  }
}
