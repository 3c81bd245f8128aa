/**
 * What a workflow function can do in one *turn*, in which it receives the outcome of one step, and runs until it has to
 * wait again.
 *
 * The function's worker collects these actions and reports them to the run, which applies them and stores them in its
 * *journal*. A *wait* is a step that does no work, such as a sleep. A *race* is `ctx.race`, which cancels the steps of
 * the branches that lose.
 */

import type { NodeSpec } from '../graphs/graph.js'
import type { SizedValue } from '../state/node.js'
import type { Ending } from '../state/run.js'

/**
 * A step that a turn asks for. If it is a compensation, `spec.compensates` is the index of the step that it undoes,
 * among the steps of the same turn.
 */
export interface NewStep {
  readonly name: string
  readonly spec: NodeSpec
  /** What the step counts toward the run's size limit. */
  readonly bytes: number
  /** The hash from which the step's idempotency key derives. A wait has none. */
  readonly cause?: string
  /** A hash of the step's arguments, which a replay compares with the one in the journal. */
  readonly hash?: string
  /** The step is cancelled before it starts, because its branch had already lost its race. */
  readonly isRefused?: true
}

/** A wait that the function has ended by itself: a condition that holds, or a wait that it has cancelled. */
export interface ClosedWait {
  readonly name: string
  readonly status: 'triggered' | 'cancelled'
}

export interface PublishedValue extends SizedValue {
  readonly name: string
}

export interface UpdateAnswer {
  readonly update: string
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
}

/** What the function has done in one turn. */
export interface TurnActions {
  readonly steps: NewStep[]
  /** The names for which `ctx.patched` first returned true in this turn. */
  readonly patches: string[]
  /** The steps that have lost a race. The function still receives their outcomes. */
  cancels?: string[]
  closes?: ClosedWait[]
  answers?: UpdateAnswer[]
  /** The updates whose handlers have thrown, by the names of the steps that received them. */
  rejects?: string[]
  published?: PublishedValue[]
  warnings?: string[]
  ending?: Ending
  /** The function has ended, but needs further turns for its handlers, or for the losers of its races. */
  isCleaningUp?: true
}
