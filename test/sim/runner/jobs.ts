import type { LimitName } from '../../../src/common/base/limits.js'
import type { CoverageTable } from '../../../src/testing/simulator/coverage.js'
import type { CoverageCell } from '../../../src/testing/simulator/plans/directed.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'

/** One simulation to run. It is plain data, because it is sent to a worker process. */
export interface SimJob {
  readonly seed: number
  /** Runs a directed scenario instead: this fault must take effect in this phase, with this seed or one of the next. */
  readonly cell?: CoverageCell
  /** Used instead of a plan generated from the seed. */
  readonly plan?: FaultPlan
  /** For how long faults are injected. The default depends on the seed. */
  readonly faultDurationMs?: number
  /** Run the seed twice, and compare the two runs event by event. Default false. */
  readonly twice?: boolean
  /** The directory for the shrunk plan if the run fails. By default, the plan is not shrunk. */
  readonly shrinkTo?: string
}

/** A summary of a job's `SimulationResult`, small enough to send back from the worker process. */
export interface SimOutcome {
  readonly seed: number
  readonly hash: string
  /** The first violation, or null if the run passed. */
  readonly violation: string | null
  /** A message if this was a directed scenario whose fault never hit its phase, otherwise null. */
  readonly missed: string | null
  /** A human-readable failure report. Empty if the run passed. */
  readonly report: string
  readonly acknowledged: number
  readonly unknown: number
  readonly faults: number
  readonly restarts: number
  readonly leaderChanges: number
  readonly ranges: number
  readonly entries: number
  readonly virtualMs: number
  /** The real time that the run took. */
  readonly durationMs: number
  readonly faultsByKind: Readonly<Record<string, number>>
  readonly coverage: CoverageTable
  readonly limitsHit: Readonly<Partial<Record<LimitName, number>>>
  readonly logCounts: Readonly<Record<string, number>>
  readonly clientCounts: Readonly<Record<string, number>>
}

/** Yields the seeds from `first` on. With `planOf`, yields only those whose plans contain placement faults. */
export function* seedsFrom(first: number, planOf: ((seed: number) => FaultPlan) | null): Generator<number, never> {
  for (let seed = first; ; seed++) {
    if (planOf?.(seed).faults.some(({ kind }) => kind === 'placement') ?? true) yield seed
  }
}
