/**
 * The events of the steps that start child runs.
 *
 * Each function changes the step's state, and reducers/reducers.ts then advances the run.
 */

import type { KeyOrigin, StuckReport } from '../state/child-protocol.js'
import type { ChildrenNode } from '../state/node.js'
import type { RunState } from '../state/run.js'
import type { NodeEvent, StepResult } from './action.js'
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

export interface ChildEvent extends NodeEvent {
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
  childStarted(node: ChildrenNode, { item }: ChildEvent, run: RunState): void {
    openChild(run, node, item)
  },
  childCompleted(node: ChildrenNode, e: ChildEvent & ChildResult & StepResult): void {
    countCompleted(node, e.item)
    storeResult(node, e.item, e, e.at)
    if (e.spilledBytes !== undefined) node.spilledBytes = e.spilledBytes
  },
  /** The step takes its error from the first child that has failed without being cancelled by this run. */
  childFailed(node: ChildrenNode, e: ChildEvent & ChildFailure, run: RunState): void {
    const children = node.children
    const child = closeChild(children, e.item)
    children.failed.push(child)
    if (e.keyOrigin !== undefined) keepKeyOrigin(children, e.item, e.keyOrigin)
    if (e.needsUndo) children.uncertain = [...new Set(children.uncertain).add(e.item)]
    if (e.repeatedSteps) children.repeatedByRetry ??= `${e.repeatedSteps} of ${node.spec.target}/${e.child}`
    if (!e.isDefinite) node.isUncertain = true
    if (node.error === null && !e.isExpected) recordError(run, node, e)
  },
  /** A child could not be built with the versions that this run requires. It is started again after a delay. */
  childRefused(node: ChildrenNode, { at, item, error }: ChildEvent & { error: string }): void {
    const children = node.children
    const since = children.refusal?.since ?? at
    children.failed.push(closeChild(children, item))
    children.refusal = { error, since }
    // Waiting for as long as the refusals have lasted doubles the delay each time.
    node.dueAt = at + Math.min(Math.max(at - since, REFUSAL_DELAY_MS.min), REFUSAL_DELAY_MS.max)
  },
  /** An operator has retried a step whose child was refused, and so accepts the present versions. */
  unpinned(node: ChildrenNode, _: NodeEvent): void {
    node.children.isUnpinned = true
    delete node.children.refusal
    node.dueAt = null
  },
  childStuck(node: ChildrenNode, e: ChildEvent & { report: StuckReport }, run: RunState): void {
    storeReport(run, node, e.item, e.report)
  },
  /** A child is no longer stuck. */
  childResumed(node: ChildrenNode, { item }: ChildEvent, run: RunState): void {
    storeReport(run, node, item, null)
  },
  /** Some results of a map were stored outside the run, in a page with this key, to make room. */
  resultsOffloaded(node: ChildrenNode, e: NodeEvent & AddedPage): void {
    addPage(node.children, e)
  },
}
