import type { AppPorts } from '../ports.js'
import type { Shard } from './shard.js'
import type { Activation } from './activation.js'

/** Eviction sorts all entities, so it makes more room than is needed, and waits a little. */
const EVICTION_TARGET_RATIO = 0.95
const EVICT_AFTER_MS = 50
/** An entity that is used in more ticks than this between two sweeps is busy. */
const USES_MAX = 4
/** A sweep packs idle states to make room for others, but only this part of the bound, as that takes time. */
const PACK_PER_SWEEP_RATIO = 1 / 16

/** Bounds the entities in the memory of a host. One that leaves has nothing to save. */
export class MemoryManager {
  /** Exact after a sweep, and estimated until the next. */
  activations = 0
  /** The arguments of watched views, counted in the same way. */
  feedBytes = 0
  #bytes = 0
  #isEvicting = false
  #unpackedBytes = 0
  /** A state was packed for lack of room since the last sweep. */
  #isOverBudget = false
  #justUnpacked = new Set<Activation>()
  readonly #ports: AppPorts
  readonly #shards: ReadonlySet<Shard>

  constructor(ports: AppPorts, shards: ReadonlySet<Shard>) {
    this.#ports = ports
    this.#shards = shards
  }

  grow(activations: number, bytes: number): void {
    const { clock, limits } = this.#ports
    this.activations += activations
    this.#bytes += bytes
    if (this.#isEvicting) return
    this.#isEvicting = limits.exceeds('activationsMax', this.activations) || limits.exceeds('activationBytesMax', this.#bytes)
    if (this.#isEvicting) clock.setTimer(EVICT_AFTER_MS, () => this.#evictOldest())
  }

  /** Its state is in use. Without room it is packed again after this tick, while its objects are cheap to collect. */
  onUnpacked(activation: Activation): void {
    if (this.#justUnpacked.size === 0) this.#ports.clock.defer(() => this.#keepOrPack())
    this.#justUnpacked.add(activation)
  }

  sweep(): void {
    const { clock, limits } = this.#ports
    const nowMs = clock.monotonicMs()
    const retainedInFeeds = { bytes: 0 }
    let bytesToPack = this.#isOverBudget ? PACK_PER_SWEEP_RATIO * limits.unpackedBytesMax : 0
    this.#isOverBudget = false
    this.#unpackedBytes = 0
    this.activations = 0
    this.feedBytes = 0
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
        else activation.pack()
        isWatched ||= activation.isWatched
        // A run that owes no task is finished, or may wait for months.
        const isDormant = activation.usedMs < nowMs && activation.machine?.listing?.busyKey === null
        if (activation.isIdle && (isDormant || limits.exceeds('idleMs', nowMs - activation.usedMs))) shard.evict(activation)
        else this.grow(1, activation.bytes)
      }
      // Or its watchers would wait here while another host has the group.
      if (isWatched) shard.confirmOwnership(() => {})
    }
  }

  #keepOrPack(): void {
    for (const activation of this.#justUnpacked) {
      const isFull = this.#ports.limits.exceeds('unpackedBytesMax', this.#unpackedBytes + activation.bytes)
      this.#isOverBudget ||= isFull
      activation.staysUnpacked = !isFull || ++activation.uses > USES_MAX
      if (activation.staysUnpacked) this.#unpackedBytes += activation.bytes
      else activation.pack()
    }
    this.#justUnpacked = new Set()
  }

  #evictOldest(): void {
    const { limits } = this.#ports
    const all: Activation[] = [...this.#shards].flatMap((shard) => [...shard.activations.values()])
    this.#isEvicting = false
    this.activations = all.length
    this.#bytes = all.reduce((sum, { bytes }) => sum + bytes, 0)
    for (const activation of all.filter(({ isIdle }) => isIdle).sort((a, b) => a.usedMs - b.usedMs || 0)) {
      if (this.activations <= EVICTION_TARGET_RATIO * limits.activationsMax && this.#bytes <= EVICTION_TARGET_RATIO * limits.activationBytesMax)
        return
      activation.shard.evict(activation)
      this.activations--
      this.#bytes -= activation.bytes
    }
  }
}
