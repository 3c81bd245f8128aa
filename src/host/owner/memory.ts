import type { AppPorts } from '../ports.js'
import type { Group } from './group.js'
import type { Resident } from './resident.js'

/** Eviction sorts all entities, so it makes more room than is needed, and waits a little. */
const KEPT_PART = 0.95
const EVICT_AFTER_MS = 50

/** Bounds the entities in the memory of a host. One that leaves has nothing to save. */
export class Memory {
  /** Exact after a sweep, and estimated until the next. */
  residents = 0
  #bytes = 0
  #isEvicting = false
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

  sweep(): void {
    const { clock, limits } = this.#ports
    const nowMs = clock.monotonicMs()
    const keptInFeeds = { bytes: 0 }
    this.residents = 0
    this.#bytes = 0
    for (const group of this.#groups) {
      let isWatched = false
      for (const resident of group.residents.values()) {
        resident.sweep(nowMs, keptInFeeds)
        isWatched ||= resident.isWatched
        if (resident.isIdle && limits.exceeds('idleMs', nowMs - resident.usedMs))
          group.residents.delete(resident.key.id)
        else this.grow(1, resident.bytes)
      }
      // Or its watchers would wait here while another host has the group.
      if (isWatched) group.confirm(() => {})
    }
  }

  #evictOldest(): void {
    const { limits } = this.#ports
    const all: Resident[] = [...this.#groups].flatMap((group) => [...group.residents.values()])
    this.#isEvicting = false
    this.residents = all.length
    this.#bytes = all.reduce((sum, { bytes }) => sum + bytes, 0)
    for (const { group, key, bytes } of all.filter(({ isIdle }) => isIdle).sort((a, b) => a.usedMs - b.usedMs || 0)) {
      if (this.residents <= KEPT_PART * limits.residentsMax && this.#bytes <= KEPT_PART * limits.residentBytesMax)
        return
      group.residents.delete(key.id)
      this.residents--
      this.#bytes -= bytes
    }
  }
}
