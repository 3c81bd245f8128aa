import type { LimitName } from '../../../src/common/base/limits.js'
import type { Fault, FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'

export interface ShrinkOptions {
  readonly plan: FaultPlan
  /** The virtual time in milliseconds at which the plan failed. Later faults are dropped first. */
  readonly failedAtMs: number
  /** Runs a plan and returns whether it fails in the same way (see `kindOfViolation`). */
  fails(plan: FaultPlan): Promise<boolean>
  /** Maximum number of runs. Default 150. */
  readonly triesMax?: number
  /** Called before each run. Shrinking stops once it returns true. */
  isOutOfTime?(): boolean
}

/** The smallest failing plan that was found, and the number of runs that it took. */
export interface ShrinkResult {
  readonly plan: FaultPlan
  readonly tries: number
}

/**
 * Looks for a smaller plan that fails in the same way: with fewer faults (delta debugging, Zeller and Hildebrandt
 * 2002), fewer clients and ranges, a shorter run, a healthy network and correct clocks. The given plan must fail.
 */
export async function shrinkPlan(options: ShrinkOptions): Promise<ShrinkResult> {
  const shrinker = new Shrinker(options)
  await shrinker.run()
  return { plan: shrinker.best, tries: shrinker.tries }
}

/**
 * Reduces a violation to its first line, with numbers and values masked. Two runs with the same result count as failing
 * in the same way.
 */
export function kindOfViolation(violation: string): string {
  const [first = ''] = violation.split('\n', 1)
  return first.replace(/\b(?:\d[\w./]*|null|true|false)/g, '#').slice(0, KIND_LENGTH_MAX)
}

const TRIES_MAX = 150
const KIND_LENGTH_MAX = 80
/** Maximum duration of a generated fault. */
const FAULT_MS_MAX = 4_000
/** Faults are not shortened below this duration, which is short enough for a readable trace. */
const SHORTEST_MS = 50

class Shrinker {
  best: FaultPlan
  tries = 0
  readonly #options: ShrinkOptions

  constructor(options: ShrinkOptions) {
    this.#options = options
    this.best = options.plan
  }

  async run(): Promise<void> {
    await this.#endWhereItFailed()
    let before: FaultPlan
    do {
      before = this.best
      await this.#dropFaults()
      await this.#shrinkRepeatedly(fewerClients)
      await this.#shrinkRepeatedly(fewerRanges)
      await this.#tryEdit({ quality: healthyLink })
      await this.#tryEdit({ rare: {} })
      await this.#shrinkRepeatedly(fewerCallers)
      await this.#dropLimits()
      await this.#tryEdit({ clockOffsetsMs: this.best.clockOffsetsMs.map(() => 0) })
      await this.#shorten()
    } while (this.best !== before)
  }

  async #endWhereItFailed(): Promise<void> {
    const { plan, failedAtMs } = this.#options
    await this.#tryEdit({ faults: plan.faults.filter(({ atMs }) => atMs <= failedAtMs) })
    // Leave time for the longest fault, because the injector skips waiting faults that would outlast `healedMs`.
    await this.#tryEdit({ healedMs: Math.min(plan.healedMs, Math.ceil(failedAtMs) + FAULT_MS_MAX) })
  }

  /** Tries to remove halves, then quarters, and so on down to single faults. */
  async #dropFaults(): Promise<void> {
    for (let size = this.best.faults.length; size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let index = 0; index < this.best.faults.length;) {
        const { faults } = this.best
        const dropped = await this.#tryPlan({
          ...this.best,
          faults: [...faults.slice(0, index), ...faults.slice(index + size)],
        })
        if (!dropped) index += size
      }
    }
  }

  /** Tries to remove each of the plan's limit overrides. */
  async #dropLimits(): Promise<void> {
    for (const name of Object.keys(this.best.limits ?? {}) as LimitName[]) {
      const { [name]: _, ...limits } = this.best.limits ?? {}
      await this.#tryPlan({ ...this.best, limits })
    }
  }

  /** Tries to reduce the targets and the duration of each fault, and then the whole run. */
  async #shorten(): Promise<void> {
    for (let index = 0; index < this.best.faults.length; index++) {
      for (const edit of [withoutPhase, fewerTargets, shorterFault]) {
        await this.#shrinkRepeatedly((plan) => {
          const smaller = edit(plan.faults[index]!)
          return smaller === null ? null : { ...plan, faults: plan.faults.with(index, smaller) }
        })
      }
    }
    await this.#shrinkRepeatedly(shorterRun)
  }

  async #tryEdit(edit: Partial<FaultPlan>): Promise<void> {
    const plan = { ...this.best, ...edit }
    if (JSON.stringify(plan) !== JSON.stringify(this.best)) await this.#tryPlan(plan)
  }

  async #shrinkRepeatedly(edit: (plan: FaultPlan) => FaultPlan | null): Promise<void> {
    for (;;) {
      const plan = edit(this.best)
      if (plan === null || !(await this.#tryPlan(plan))) return
    }
  }

  /** Runs the candidate, and makes it the best plan if it fails in the same way. Returns whether it did. */
  async #tryPlan(plan: FaultPlan): Promise<boolean> {
    const { triesMax = TRIES_MAX, isOutOfTime } = this.#options
    if (this.tries >= triesMax || isOutOfTime?.() === true) return false
    this.tries++
    if (!(await this.#options.fails(plan))) return false
    this.best = plan
    return true
  }
}

function fewerClients(plan: FaultPlan): FaultPlan | null {
  return plan.clients === 1 ? null : { ...plan, clients: plan.clients >> 1 }
}

function fewerCallers(plan: FaultPlan): FaultPlan | null {
  return (plan.callers ?? 1) === 1 ? null : { ...plan, callers: 1 }
}

function fewerRanges(plan: FaultPlan): FaultPlan | null {
  return plan.ranges === 1 ? null : { ...plan, ranges: plan.ranges >> 1 }
}

/** Stops the fault from waiting for a phase, so that the fault that triggers the phase can be removed too. */
function withoutPhase(fault: Fault): Fault | null {
  const { during, waitMs: _, ...rest } = fault
  return during === undefined ? null : rest
}

function fewerTargets(fault: Fault): Fault | null {
  if (!('targets' in fault) || fault.targets.length === 1) return null
  return { ...fault, targets: fault.targets.slice(0, fault.targets.length >> 1) }
}

function shorterFault(fault: Fault): Fault | null {
  return fault.forMs <= SHORTEST_MS ? null : { ...fault, forMs: Math.floor(fault.forMs / 2) }
}

/** Heals the cluster earlier: at half the time, but not before the last fault has ended. */
function shorterRun(plan: FaultPlan): FaultPlan | null {
  const lastEndsMs = Math.max(SHORTEST_MS, ...plan.faults.map(({ atMs, forMs, waitMs = 0 }) => atMs + waitMs + forMs))
  return lastEndsMs >= plan.healedMs ? null : { ...plan, healedMs: Math.max(lastEndsMs, plan.healedMs >> 1) }
}
