import type { Ref, StepBuilder, Workflow } from '../../../../src/app/index.js'
import type { Duration } from '../../../../src/common/base/duration.js'

interface LoopOptions {
  readonly delay?: Duration
  readonly maxRounds?: number
}

/** Calls `w.loop` like a release of 0.2.0. Each round returns `{ next }`, the next input, or `{ done }`, the result. */
export function loop<T = unknown>(w: StepBuilder, round: Workflow, first: unknown, options?: LoopOptions): Ref<T> {
  return (w as StepBuilder & { loop(...args: unknown[]): Ref<T> }).loop(round, first, options)
}
