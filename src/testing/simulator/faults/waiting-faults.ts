import type { Fault } from '../plans/fault-plan.js'
import type { Scheduler } from '../world/scheduler.js'
import type { Phase } from './phases.js'

/** Interval between checks. The shortest phase, a split, lasts for a few milliseconds. */
const LOOK_EVERY_MS = 2

interface Waiting {
  readonly fault: Fault
  readonly untilMs: number
}

export interface WaitingFaultsOptions {
  readonly scheduler: Scheduler
  isIn(phase: Phase): boolean
  /** Tries to inject the fault, and returns whether it took effect. */
  strike(fault: Fault): boolean
}

/**
 * Retries faults that cannot take effect yet, because they wait for a phase or for the cluster to recover from earlier
 * data loss.
 */
export class WaitingFaults {
  readonly #options: WaitingFaultsOptions
  #waiting: Waiting[] = []
  #willLook = false
  /** Caches `isIn` during one poll. It is cleared after every injection attempt, which may change the phase. */
  readonly #known = new Map<Phase, boolean>()

  constructor(options: WaitingFaultsOptions) {
    this.#options = options
  }

  /** Tries the fault until it takes effect, at most until `untilMs`. */
  add(fault: Fault, untilMs: number): void {
    this.#known.clear()
    if (this.#isOver({ fault, untilMs })) return
    this.#waiting.push({ fault, untilMs })
    this.#lookLater()
  }

  #lookLater(): void {
    if (this.#willLook || this.#waiting.length === 0) return
    this.#willLook = true
    this.#options.scheduler.schedule(LOOK_EVERY_MS, () => this.#look())
  }

  #look(): void {
    this.#willLook = false
    this.#known.clear()
    this.#waiting = this.#waiting.filter((waiting) => !this.#isOver(waiting))
    this.#lookLater()
  }

  #isOver({ fault, untilMs }: Waiting): boolean {
    if (this.#options.scheduler.nowMs > untilMs) return true
    if (fault.during !== undefined && !this.#isIn(fault.during)) return false
    const tookEffect = this.#options.strike(fault)
    this.#known.clear()
    return tookEffect
  }

  #isIn(phase: Phase): boolean {
    const known = this.#known.get(phase) ?? this.#options.isIn(phase)
    this.#known.set(phase, known)
    return known
  }
}
