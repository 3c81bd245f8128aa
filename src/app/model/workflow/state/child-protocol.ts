/**
 * The messages between a child run and its parent, which can be any entity (decision 0120).
 *
 * The parent sends `startChild`, and possibly `cancel` or `terminate`. The commit that finishes the child sends the
 * command `childEnded` to the parent. If the child cannot tell whether that message has arrived, it sends it again. So
 * the parent may get it twice, and must ignore it unless `ctx.caller` names a child that it is still waiting for.
 *
 * A task of the child, or of one of its descendants, may succeed when its result can no longer be used, for example
 * after a timeout. The child then sends `childSucceededLate`, even if it has ended, because the effect may need
 * undoing.
 *
 * Whenever a child becomes stuck, stops being so, or is stuck for another reason, it sends `childStuck` with a
 * `StuckReport` or null. Messages arrive in order. If a report may have been lost, the child sends its current
 * condition, and not the old report. So the parent can trust the last report that it has received. The parent may send
 * `retryForParent`, which the child always answers with a report.
 *
 * A child is not deleted until its parent has received `childEnded`. So if `startChild` is answered with
 * OUTCOME_UNKNOWN while the parent still waits, the child does not exist, and the start can be sent again.
 */

import { command, defineCommands } from '../../entity/calls/typed-commands.js'
import type { Priority } from '../../limit/types.js'
import type { IdReuse, Labels, StepError, StuckCause } from '../api/types.js'
import type { VersionPins } from '../graphs/versions.js'
import type { ValueKey } from '../rows/large-values.js'

/** What a child stores about its parent. */
export interface ParentLink {
  readonly type: string
  readonly id: string
  /** The number of the child's ancestors. */
  readonly depth: number
  /** Returned with every message to the parent. It is null if the parent is the scheduler. */
  readonly tag: ChildTag | null
}

export type ChildOutcome =
  /** `isSkipped` is set if the step that the workflow returns was skipped. */
  | { readonly status: 'completed'; readonly value: unknown; readonly isSkipped?: true }
  /** The child has completed, but its result is too large for a message. */
  | { readonly status: 'completed'; readonly error: StepError }
  /**
   * The child has ended without a result.
   * - `isUndone`: each of its steps has definitely failed, or was compensated.
   * - `needsUndo`: it may have left effects behind and has no compensations, so the parent has to undo its work.
   */
  | {
      readonly status: 'failed' | 'cancelled' | 'terminated'
      readonly error: StepError
      readonly isUndone: boolean
      readonly needsUndo?: true
      /** Set along with `needsUndo`, if the child is a graph. */
      readonly keyOrigin?: KeyOrigin
      /** Names the steps whose effects a new child would repeat, if there are any. */
      readonly repeatedSteps?: string
    }

/** Tells a parent that its child is stuck. */
export interface StuckReport {
  /** What would help: a `retry` without a name, an operator's decision about the step itself, or a host. */
  readonly repair: 'retry' | 'decision' | 'host'
  /** Whether the child is stopping, and if so, whether only compensations remain in it and below it. */
  readonly phase: 'working' | 'stopping' | 'undoing'
  readonly cause: StuckCause
}

/** Tells a parent that a task has succeeded, but that its result was not used. */
export interface LateResultNotice {
  /** The run that has the task, as `workflow/id`. */
  readonly run: string
  /** Identifies the result, so that the parent can ignore a repeated notice. */
  readonly resultId: string
  /** A compensation below the parent is responsible for the effect, so the parent must not undo it too. */
  readonly isHandled: boolean
}

/** The run whose idempotency keys another run takes over. Keys derive from a run's cause. */
export interface KeyOrigin {
  readonly cause: string
  readonly startedAt: number
}

/**
 * What a run gives its child as the tag: the number of the step that starts the child. If the workflow's code has
 * chosen the child's id, several runs may have that id in turn. The tag then also has the id that would have been
 * generated, which tells this child from the others.
 */
export type ChildTag = number | { readonly node: number; readonly generatedId: string }

/** What the cause of a map's item depends on, apart from the content of the list. */
export interface MapCause {
  readonly roundCause: string
  readonly name: string
  readonly execution: number
  readonly attempt: number
  /** How many equal items the earlier maps with this name had. */
  readonly earlierOccurrences: number
}

export interface ChildOptions {
  readonly reuseId?: IdReuse
  /** What the child derives its cause from. It is missing if the child's id was chosen, by its parent or a schedule. */
  readonly inheritedCause?: string | undefined
  /**
   * Replaces `inheritedCause` for an item of a list that is stored apart. The parent cannot read that list, so the
   * child's host derives the cause when it loads the item.
   */
  readonly mapCause?: MapCause
  /** The parent counts equal items whatever the order of their properties, so the child's cause may ignore that too. */
  readonly ignoresOrder?: true
  /** The versions of the code that the child must be built with. Without this, it uses the newest code. */
  readonly pins?: VersionPins
  /**
   * Set if this child repeats a failed one whose effects were not undone. It gets the same idempotency keys, so that
   * other systems can recognize the repeated calls.
   */
  readonly keyOrigin?: KeyOrigin | undefined
  readonly priority?: Priority
  readonly owner?: string
  readonly labels?: Labels
  /** The ids of the limits that the child's ancestors hold while they wait for it. The child must not wait for those. */
  readonly ancestorLimits?: readonly string[]
  /**
   * The key prefix of the parent's large values, below which the child stores its own. Without it, the child has a
   * prefix of its own.
   */
  readonly parentScope?: ValueKey | undefined
  /** The parent's `RunState.format`. */
  readonly format?: number
}

export interface StartChild extends Pick<ParentLink, 'depth' | 'tag'> {
  readonly input: unknown
  readonly fairnessKey: string
  readonly options?: ChildOptions
}

export interface ToChild {
  /** Given if the workflow's code has chosen the child's id, which may therefore belong to another run. */
  readonly tag?: ChildTag
}

/** What a parent sends to its child. The numbers are the positions of the fields in the message's arguments. */
export const childCommands = defineCommands({
  startChild: command<StartChild>({ input: 0, fairnessKey: 1, depth: 2, tag: 3, options: 4 }),
  cancel: command<ToChild>({ tag: 0 }),
  terminate: command<ToChild>({ tag: 0 }),
  retryForParent: command<ToChild>({ tag: 0 }),
})

type ToParent<Fields> = Readonly<Fields> & Pick<ParentLink, 'tag'>

/** What a child sends to its parent. */
export const parentCommands = defineCommands({
  childEnded: command<ToParent<{ outcome: ChildOutcome }>>({ outcome: 0, tag: 1 }),
  childStuck: command<ToParent<{ report: StuckReport | null }>>({ report: 0, tag: 1 }),
  childSucceededLate: command<ToParent<{ notice: LateResultNotice }>>({ notice: 0, tag: 1 }),
  /** The child has begun to write output. `startedAt` tells it from other runs with its id, if that id was chosen. */
  childWrote: command<ToParent<{ startedAt?: number }>>({ tag: 0, startedAt: 1 }),
})
