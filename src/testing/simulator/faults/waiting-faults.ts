import type { Fault } from '../plans/fault-plan.js'
import type { Scheduler } from '../world/scheduler.js'
import type { AwaitedPhase } from './phases.js'

/** Interval between checks. The shortest phase, a split, lasts for a few milliseconds. */
const POLL_MS = 2

interface WaitingFault {
  readonly fault: Fault
  readonly untilMs: number
}

export interface WaitingFaultsOptions {
  readonly scheduler: Scheduler
  isIn(phase: AwaitedPhase): boolean
  /** Tries to inject the fault, and returns whether it took effect. */
  tryInject(fault: Fault): boolean
}

/**
 * Retries faults that cannot take effect yet. They wait either for a phase (an activity of the cluster, such as an
 * election or a split), or for the cluster to recover from earlier data loss.
 */
export class WaitingFaults {
  readonly #options: WaitingFaultsOptions
  #waiting: WaitingFault[] = []
  #isPollScheduled = false
  /** Caches `isIn` during one poll. It is cleared after every injection attempt, which may change the phase. */
  readonly #phaseCache = new Map<AwaitedPhase, boolean>()

  constructor(options: WaitingFaultsOptions) {
    this.#options = options
  }

  /** Tries the fault until it takes effect, at most until `untilMs`. */
  add(fault: Fault, untilMs: number): void {
    this.#phaseCache.clear()
    if (this.#injectOrExpire({ fault, untilMs })) return
    this.#waiting.push({ fault, untilMs })
    this.#schedulePoll()
  }

  #schedulePoll(): void {
    if (this.#isPollScheduled || this.#waiting.length === 0) return
    this.#isPollScheduled = true
    this.#options.scheduler.schedule(POLL_MS, () => this.#poll())
  }

  #poll(): void {
    this.#isPollScheduled = false
    this.#phaseCache.clear()
    this.#waiting = this.#waiting.filter((waiting) => !this.#injectOrExpire(waiting))
    this.#schedulePoll()
  }

  #injectOrExpire({ fault, untilMs }: WaitingFault): boolean {
    if (this.#options.scheduler.nowMs > untilMs) return true
    if (fault.during !== undefined && !this.#isIn(fault.during)) return false
    const tookEffect = this.#options.tryInject(fault)
    this.#phaseCache.clear()
    return tookEffect
  }

  #isIn(phase: AwaitedPhase): boolean {
    return this.#phaseCache.getOrInsertComputed(phase, () => this.#options.isIn(phase))
  }
}
