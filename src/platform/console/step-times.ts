/** When the steps of a run began, and how long they took, for the console and the CLI. */

import type { StepDescription } from '../../app/model/workflow/api/types.js'

export const OPEN_STATUSES: readonly StepDescription['status'][] = [
  'pending',
  'waiting',
  'running',
  'retrying',
  'stuck',
]

export interface StepTimes {
  readonly startedAt: number
  /** Includes all attempts, and the waits between them. For an open step, it is the time so far. */
  readonly durationMs: number
}

/** Returns undefined if the step has not begun. `untilMs` is the present time, or the end of the run. */
export function stepTimesOf({ status, startedAt, updatedAt }: StepDescription, untilMs: number): StepTimes | undefined {
  // A signal that had come before anything waited for it has no start of its own.
  if (startedAt === undefined) return status === 'triggered' ? { startedAt: updatedAt, durationMs: 0 } : undefined
  const endMs = OPEN_STATUSES.includes(status) ? Math.max(updatedAt, untilMs) : updatedAt
  return { startedAt, durationMs: endMs - startedAt }
}

/** Sorts the steps of a graph by their start, the latest first. Those that have not begun come last. */
export function latestFirst(steps: readonly StepDescription[]): StepDescription[] {
  const startOf = (step: StepDescription) => stepTimesOf(step, 0)?.startedAt ?? 0
  return steps.toReversed().sort((a, b) => startOf(b) - startOf(a))
}
