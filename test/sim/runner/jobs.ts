import type { LimitName } from '../../../src/common/base/limits.js'
import type { CoverageTable } from '../../../src/testing/simulator/coverage.js'
import type { CoverageCell } from '../../../src/testing/simulator/plans/directed.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'

/** A seed to be run. Plain data, as it is sent to a worker process. */
export interface Job {
  readonly seed: number
  /** Runs a directed scenario instead: this fault must take effect in this phase, with this seed or one of the next. */
  readonly cell?: CoverageCell
  /** Used instead of a plan generated from the seed. */
  readonly plan?: FaultPlan
  /** Length of the faulty part, in milliseconds. Default: depends on the seed. */
  readonly faultDurationMs?: number
  /** Run the seed twice, and compare the two runs event by event. Default false. */
  readonly twice?: boolean
  /** Directory for reduced plans of failed runs. Default: plans are not reduced. */
  readonly shrinkTo?: string
}

/** The result of a job, without its large parts. */
export interface Outcome {
  readonly seed: number
  readonly hash: string
  /** The violation; null: there was none. */
  readonly violation: string | null
  /** For a scenario: the message that its fault did not occur in its phase. */
  readonly missed: string | null
  /** A description of the failure for people. */
  readonly report: string
  readonly acknowledged: number
  readonly unknown: number
  readonly faults: number
  readonly restarts: number
  readonly leaderChanges: number
  readonly ranges: number
  readonly entries: number
  readonly virtualMs: number
  /** Duration in milliseconds. */
  readonly tookMs: number
  readonly faultsByKind: Readonly<Record<string, number>>
  readonly coverage: CoverageTable
  readonly limitsHit: Readonly<Partial<Record<LimitName, number>>>
  readonly happened: Readonly<Record<string, number>>
  readonly met: Readonly<Record<string, number>>
}

/** The seeds from `first` on; with `planOf`, only those in whose plans nodes join and leave. */
export function* seedsFrom(first: number, planOf: ((seed: number) => FaultPlan) | null): Generator<number, never> {
  for (let seed = first; ; seed++) {
    if (planOf?.(seed).faults.some(({ kind }) => kind === 'placement') ?? true) yield seed
  }
}
