import type { AppPorts } from '../ports.js'
import type { Group } from './group.js'
import type { Resident } from './resident.js'

/** Eviction sorts all entities, so it makes more room than is needed, and waits a little. */
const KEPT_PART = 0.95
const EVICT_AFTER_MS = 50
/** An entity that is used in more ticks than this between two sweeps is busy. */
const USES_MAX = 4
/** A sweep packs idle states to make room for others, but only this part of the bound, as that takes time. */
const PACKED_PART = 1 / 16

/** Bounds the entities in the memory of a host. One that leaves has nothing to save. */
export class Memory {
  /** Exact after a sweep, and estimated until the next. */
  residents = 0
  /** The arguments of watched views, counted in the same way. */
  feedBytes = 0
  #bytes = 0
  #isEvicting = false
  #unpackedBytes = 0
  /** A state was packed for lack of room since the last sweep. */
  #isCrowded = false
  #justUnpacked = new Set<Resident>()
  readonly #ports: AppPorts
  readonly #groups: ReadonlySet<Group>

  constructor(ports: AppPorts, groups: ReadonlySet<Group>) {
    this.#ports = ports
    this.#groups = groups
  }

  grow(residents: number, bytes: number): void {
    const { clock, limits } = this.#ports
    this.residents += residents
    this.#bytes += bytes
    if (this.#isEvicting) return
    this.#isEvicting = limits.exceeds('residentsMax', this.residents) || limits.exceeds('residentBytesMax', this.#bytes)
    if (this.#isEvicting) clock.setTimer(EVICT_AFTER_MS, () => this.#evictOldest())
  }

  /** Its state is in use. Without room it is packed again after this tick, while its objects are cheap to collect. */
  unpacked(resident: Resident): void {
    if (this.#justUnpacked.size === 0) this.#ports.clock.defer(() => this.#keepOrPack())
    this.#justUnpacked.add(resident)
  }

  sweep(): void {
    const { clock, limits } = this.#ports
    const nowMs = clock.monotonicMs()
    const keptInFeeds = { bytes: 0 }
    let bytesToPack = this.#isCrowded ? PACKED_PART * limits.unpackedBytesMax : 0
    if (this.#isCrowded) this.#ports.onCrowded?.()
    this.#isCrowded = false
    this.#unpackedBytes = 0
    this.residents = 0
    this.feedBytes = 0
    this.#bytes = 0
    for (const group of this.#groups) {
      group.driver?.sweep?.(nowMs)
      let isWatched = false
      for (const resident of group.residents.values()) {
        resident.sweep(nowMs, keptInFeeds)
        resident.uses = 0
        if (resident.staysUnpacked && resident.usedMs < nowMs && bytesToPack > 0) {
          resident.staysUnpacked = false
          bytesToPack -= resident.bytes
        }
        if (resident.staysUnpacked) this.#unpackedBytes += resident.bytes
        else resident.pack()
        isWatched ||= resident.isWatched
        // A run that owes no task is finished, or may wait for months.
        const isDormant = resident.usedMs < nowMs && resident.machine?.listing?.busy === null
        if (resident.isIdle && (isDormant || limits.exceeds('idleMs', nowMs - resident.usedMs))) group.evict(resident)
        else this.grow(1, resident.bytes)
      }
      // Or its watchers would wait here while another host has the group.
      if (isWatched) group.confirm(() => {})
    }
  }

  #keepOrPack(): void {
    for (const resident of this.#justUnpacked) {
      const isFull = this.#ports.limits.exceeds('unpackedBytesMax', this.#unpackedBytes + resident.bytes)
      this.#isCrowded ||= isFull
      resident.staysUnpacked = !isFull || ++resident.uses > USES_MAX
      if (resident.staysUnpacked) this.#unpackedBytes += resident.bytes
      else resident.pack()
    }
    this.#justUnpacked = new Set()
  }

  #evictOldest(): void {
    const { limits } = this.#ports
    const all: Resident[] = [...this.#groups].flatMap((group) => [...group.residents.values()])
    this.#isEvicting = false
    this.residents = all.length
    this.#bytes = all.reduce((sum, { bytes }) => sum + bytes, 0)
    for (const resident of all.filter(({ isIdle }) => isIdle).sort((a, b) => a.usedMs - b.usedMs || 0)) {
      if (this.residents <= KEPT_PART * limits.residentsMax && this.#bytes <= KEPT_PART * limits.residentBytesMax)
        return
      resident.group.evict(resident)
      this.residents--
      this.#bytes -= resident.bytes
    }
  }
}
