/**
 * The events of the steps that start child runs.
 *
 * Each function changes the step's state, and reducers/reducers.ts then advances the run.
 */

import type { KeyOrigin, StuckReport } from '../state/child-protocol.js'
import type { RunState } from '../state/run.js'
import type { ChildrenStep } from '../state/step.js'
import type { StepEvent, StepResult } from './action.js'
import {
  type AddedPage,
  addPage,
  type ChildResult,
  closeChild,
  countCompleted,
  keepKeyOrigin,
  openChild,
  storeResult,
} from './children.js'
import { type AttemptFailure, recordError } from './errors.js'
import { storeReport } from './stuck.js'

const REFUSAL_DELAY_MS = { min: 1_000, max: 300_000 }

export interface ChildEvent extends StepEvent {
  readonly item: number
  /** The id of the child run. */
  readonly child: string
}

export interface ChildFailure extends AttemptFailure {
  /** This run has cancelled the child. */
  readonly isExpected?: true
  /** The child may have left effects behind, and has no compensations of its own to undo them. */
  readonly needsUndo?: true
  /** Lets a retry of the item take over the failed child's idempotency keys. */
  readonly keyOrigin?: KeyOrigin
  /** Names the child's steps whose effects a new child would repeat. */
  readonly repeatedSteps?: string
}

export const childEvents = {
  childStarted(step: ChildrenStep, { item }: ChildEvent, run: RunState): void {
    openChild(run, step, item)
  },
  childCompleted(step: ChildrenStep, e: ChildEvent & ChildResult & StepResult): void {
    countCompleted(step, e.item)
    storeResult(step, e.item, e, e.at)
    if (e.spilledBytes !== undefined) step.spilledBytes = e.spilledBytes
  },
  /** The step takes its error from the first child that has failed without being cancelled by this run. */
  childFailed(step: ChildrenStep, e: ChildEvent & ChildFailure, run: RunState): void {
    const children = step.children
    const child = closeChild(children, e.item)
    children.failed.push(child)
    if (e.keyOrigin !== undefined) keepKeyOrigin(children, e.item, e.keyOrigin)
    if (e.needsUndo) children.uncertain = [...new Set(children.uncertain).add(e.item)]
    if (e.repeatedSteps) children.repeatedByRetry ??= `${e.repeatedSteps} of ${step.spec.target}/${e.child}`
    if (!e.isDefinite) step.isUncertain = true
    if (step.error === null && !e.isExpected) recordError(run, step, e)
  },
  /** A child could not be built with the versions that this run requires. It is started again after a delay. */
  childRefused(step: ChildrenStep, { at, item, error }: ChildEvent & { error: string }): void {
    const children = step.children
    const since = children.refusal?.since ?? at
    children.failed.push(closeChild(children, item))
    children.refusal = { error, since }
    // Waiting for as long as the refusals have lasted doubles the delay each time.
    step.dueAt = at + Math.min(Math.max(at - since, REFUSAL_DELAY_MS.min), REFUSAL_DELAY_MS.max)
  },
  /** An operator has retried a step whose child was refused, and so accepts the present versions. */
  unpinned(step: ChildrenStep, _: StepEvent): void {
    step.children.isUnpinned = true
    delete step.children.refusal
    step.dueAt = null
  },
  childStuck(step: ChildrenStep, e: ChildEvent & { report: StuckReport }, run: RunState): void {
    storeReport(run, step, e.item, e.report)
  },
  /** A child is no longer stuck. */
  childResumed(step: ChildrenStep, { item }: ChildEvent, run: RunState): void {
    storeReport(run, step, item, null)
  },
  /** Some results of a map were stored outside the run, in a page with this key, to make room. */
  resultsOffloaded(step: ChildrenStep, e: StepEvent & AddedPage): void {
    addPage(step.children, e)
  },
}
