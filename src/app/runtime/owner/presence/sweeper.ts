/** Runs a sweep twice per second, which ends the presence leases that have not been renewed. */
import type { AppPorts } from '../../base/ports.js'
import { every } from '../../base/timing.js'

const SWEEP_MS = 500

/** Converts a duration to a number of sweeps. After more sweeps than that, at least the duration has passed. */
export function sweepsIn(ms: number): number {
  return Math.ceil(ms / SWEEP_MS)
}

interface Swept {
  /** Returns whether further sweeps are needed. */
  sweep(): boolean
}

/** Ages the leases of one shard's entities. It has a timer only while some entity has leases or present callers. */
export class PresenceSweeper {
  readonly #ports: AppPorts
  readonly #onError: (error: unknown) => void
  readonly #entities = new Set<Swept>()
  #stopTimer: (() => void) | null = null

  constructor(ports: AppPorts, onError: (error: unknown) => void) {
    this.#ports = ports
    this.#onError = onError
  }

  add(entity: Swept): void {
    this.#entities.add(entity)
    this.#stopTimer ??= every(this.#ports.clock, SWEEP_MS, () => this.#sweep())
  }

  stop(): void {
    this.#entities.clear()
    this.#stopTimer?.()
    this.#stopTimer = null
  }

  #sweep(): void {
    // A deployed host that cannot confirm its own assignment refuses all requests, including renewals. That is not the
    // callers' fault, so their leases do not age meanwhile.
    if (this.#ports.assignment?.hasLease() === false) return
    try {
      for (const entity of this.#entities) if (!entity.sweep()) this.#entities.delete(entity)
    } catch (error) {
      this.#onError(error)
    }
    if (this.#entities.size === 0) this.stop()
  }
}
