/**
 * The bookkeeping of the steps that start child runs. A list can be long, so the operations that run for each child do
 * not visit all items.
 *
 * Items are started in order. `next` is the first that was never started, and each earlier one is in `open`, in
 * `failed`, or completed. A retry starts the failed ones again.
 *
 * A *compensating map* undoes another map, with one child for each item that the other has completed. The uncertain
 * items are deferred until all others are undone.
 */

import { encode } from '../../entity/values/values.js'
import { CHILD_ID_PREFIX, CHILDREN_MAX } from '../graphs/graph.js'
import { isLargeValue, itemAt, type LargeValue, lengthOf, type ValueKey } from '../rows/large-values.js'
import type { ChildTag, KeyOrigin } from '../state/child-protocol.js'
import { digest } from '../state/digest.js'
import { actionAt, asKind, inputValue, inputValues, isStopping, type RunState, stepAt, undoneBy } from '../state/run.js'
import { awaitsLastPage, setStatus, touch } from '../state/status.js'
import {
  type Child,
  type Children,
  type ChildrenStep,
  noChildren,
  type SizedValue,
  type StepState,
} from '../state/step.js'
import { awaitDecision, recordError } from './errors.js'

/**
 * The lengths of the hashes in a child's id. Two parents could generate the same id by chance. That cannot mix up their
 * results, because the child rejects the start from the second parent.
 */
const ID_LENGTHS = { parent: 12, step: 16 }

/** A result that has been checked against the run's size limit. */
export interface ChildResult extends SizedValue {
  /**
   * The status in which this result leaves a `child` step. It is missing for an item of a map, which does not end its
   * step.
   */
  readonly ends?: 'completed' | 'skipped'
  /**
   * Set if this result makes the results of a map too large for a message. They must then be stored apart in
   * `ResultPage`s.
   */
  readonly needsPages?: true
}

export interface AddedPage {
  readonly page: ValueKey
  readonly items: readonly number[]
  readonly bytes: number
  /** The hash of the results in this page and all earlier ones. */
  readonly pagesHash: string
}

/** Returns how the generated ids of a run's children begin. An earlier run with the same id has had another prefix. */
export function childIdPrefixOf({ cause }: RunState): string {
  return CHILD_ID_PREFIX + digest('children', cause).slice(0, ID_LENGTHS.parent)
}

/** Derives a child's id from the causes of the run and the step, so that a repeated start gets the same id. */
export function generatedChildId(run: RunState, stepNumber: number, [item, attempt]: Child): string {
  const step = digest('id', run.cause, actionAt(run, stepNumber).cause, attempt).slice(0, ID_LENGTHS.step)
  return `${childIdPrefixOf(run)}${step}.${item}`
}

/** Whether `generatedChildId` has made this id. Those of scheduled runs have the same prefix. */
export function isGeneratedChildId(id: string): boolean {
  return id.startsWith(CHILD_ID_PREFIX) && /^[\da-f]+\.\d+$/.test(id.slice(CHILD_ID_PREFIX.length))
}

/** Returns the id that the workflow's code has chosen for a child, or else the generated one. */
export function childId(run: RunState, stepNumber: number, child: Child): string {
  return run.nodes[stepNumber]?.spec.childId ?? generatedChildId(run, stepNumber, child)
}

/** Returns what a child sends back with each message, so that the run can find its step. */
export function childTag(run: RunState, { number, spec }: ChildrenStep, child: Child): ChildTag {
  return spec.childId === undefined ? number : { node: number, generatedId: generatedChildId(run, number, child) }
}

/** Prepares a step that has become ready, or is being retried. */
export function prepareChildren(run: RunState, step: ChildrenStep): void {
  const { type, compensates } = step.spec
  const { children } = step
  delete children.repeatedByRetry
  if (type !== 'map') return
  const items = itemsOf(run, step)
  const length = lengthOf(items)
  if (length !== undefined && length <= CHILDREN_MAX) {
    children.total = compensates === undefined ? length : undoneMapOf(run, step).next
    if (compensates !== undefined) children.deferred ??= [...uncertainItemsToUndo(run, step)]
    return skipUncompletedItems(run, step)
  }
  const problem = length === undefined ? `a value of type ${typeof items}` : `${length} items`
  const error = `w.map was given ${problem}; expected an array of at most ${CHILDREN_MAX} items (nest maps for more)`
  recordError(run, step, { error, isDefinite: true })
}

/** Makes a compensating map that has ended run again for the given items, and for no others. */
export function reopenItems(run: RunState, step: ChildrenStep, items: readonly number[]): void {
  const total = undoneMapOf(run, step).next
  const completed = Math.max(0, step.children.completed - items.length)
  const failed = items.map((item): Child => [item, step.jobNumber])
  step.children = { ...noChildren(), total, next: total, completed, failed, deferred: [] }
}

/** Returns the item that a running step may start now, or null. */
export function nextItem(run: RunState, step: ChildrenStep): number | null {
  const { open, failed, next, total } = step.children
  // `dueAt` is set while the step backs off, because a child could not start with the required versions of the code.
  if (step.error !== null || step.dueAt !== null || isStopping(run, step)) return null
  if (open.length >= (step.spec.concurrency ?? 1)) return null
  // The items that are being retried go first.
  const [retriedItem] = failed[0] ?? []
  if (retriedItem !== undefined) return retriedItem
  return next < total ? next : null
}

export function childInput(run: RunState, step: ChildrenStep, item: number): unknown {
  if (step.spec.type === 'map') return itemAt(itemsOf(run, step), item)
  return inputValues(run, step)[0]
}

/** Records that the child for an item from `nextItem` has been started. */
export function openChild(run: RunState, step: ChildrenStep, item: number): void {
  const children = step.children
  children.open.push([item, step.jobNumber])
  const isRetry = item < children.next
  if (isRetry) {
    children.failed.shift()
    return
  }
  children.next++
  if (collectsResults(step)) children.results.push(undefined)
  skipUncompletedItems(run, step)
}

export function closeChild(children: Children, item: number): Child {
  children.toStop = children.toStop.filter(([each]) => each !== item)
  if (children.toRetry) children.toRetry = children.toRetry.filter(([each]) => each !== item)
  forgetStuck(children, (each) => each === item)
  const position = children.open.findIndex(([each]) => each === item)
  const [child] = children.open.splice(position, 1)
  return child!
}

export function forgetStuck(children: Children, matches: (item: number) => boolean): void {
  if (children.stuck === undefined) return
  children.stuck = children.stuck.filter(([item]) => !matches(item))
  if (children.stuck.length === 0) delete children.stuck
}

/**
 * Call this when the child of an item has failed and left effects behind. Only the first such child is remembered.
 * Every retry of the item takes over its idempotency keys, so that other systems can recognize the repeated calls.
 */
export function keepKeyOrigin(children: Children, item: number, origin: KeyOrigin): void {
  children.keyOrigins ??= []
  if (children.keyOrigins.every(([each]) => each !== item)) children.keyOrigins.push([item, origin])
}

export function keyOriginOf({ keyOrigins }: Children, item: number): KeyOrigin | undefined {
  const [, origin] = keyOrigins?.find(([each]) => each === item) ?? []
  return origin
}

export function storeResult(step: ChildrenStep, item: number, result: ChildResult, at: number): void {
  const children = step.children
  if (result.ends !== undefined) finishChildren(step, result, at)
  else if (collectsResults(step)) {
    children.results[item] = result.value
    children.bytes += result.bytes
    if (result.needsPages) children.largeBytes = (children.largeBytes ?? 0) + largeBytesOf(result.value)
  }
}

/** The size of a value that is stored apart, or 0 for any other. */
export function largeBytesOf(value: unknown): number {
  return isLargeValue(value) ? value.$largeValue.bytes : 0
}

/** Forgets the results that were stored in a page. `bytes` is their size. */
export function addPage(children: Children, { page, items, bytes, pagesHash }: AddedPage): void {
  for (const item of items) children.results[item] = undefined
  children.bytes -= bytes
  children.largeBytes = (children.largeBytes ?? 0) + bytes
  children.lastPage = page
  children.pagesHash = pagesHash
}

/** Ends a running step once it has no open child, and will start no more. */
export function advanceChildren(run: RunState, step: ChildrenStep, at: number): void {
  const { open, failed, next, total, deferred } = step.children
  if (step.status !== 'running' || open.length > 0) return
  touch(step)
  const isExhausted = next >= total && failed.length === 0
  if (step.error !== null) {
    step.failures++
    setStatus(step, 'stuck', at)
  } else if (isExhausted && deferred?.length) {
    // A compensating map has undone all the completed items. Only the deferred ones are left, whose effect is unknown.
    // They are put into `failed`, the queue of the items to start again. With `onUnknown: 'run'` they start at once.
    // Otherwise the step waits for an operator's retry.
    if (step.spec.onUnknown !== 'run') awaitDecision(run, step, at, { items: deferred })
    for (const item of deferred.splice(0)) failed.push([item, step.jobNumber])
  } else if (isExhausted) {
    if (!awaitsLastPage(step)) finishChildren(step, collectedResults(step), at)
  } else if (isStopping(run, step)) setStatus(step, 'cancelled', at)
}

/** Lists the completed items of a step that has no open child. */
export function completedItems({ next, failed }: Children): number[] {
  const failedItems = new Set(failed.map(([item]) => item))
  return Array.from({ length: next }, (_, item) => item).filter((item) => !failedItems.has(item))
}

/** Lists the items that a compensating map has to deal with although they have not completed. */
export function uncertainItemsToUndo(run: RunState, step: ChildrenStep): readonly number[] {
  return step.spec.onUnknown === 'skip' ? [] : (undoneMapOf(run, step).uncertain ?? [])
}

/** Sets the value of a step, which replaces its intermediate results. */
export function finishChildren(step: ChildrenStep, result: ChildResult, at: number): void {
  setStatus(step, result.ends ?? 'completed', at, result)
  step.children.results = []
  step.children.bytes = 0
  delete step.children.largeBytes
  delete step.children.lastPage
  delete step.children.pagesHash
}

function collectedResults(step: ChildrenStep): SizedValue {
  const { results, bytes, lastPage, pagesHash, largeBytes, total } = step.children
  // A size of 0 would mean that the step has no value, but a map of no items has one.
  if (lastPage === undefined) return { value: collectsResults(step) ? results : undefined, bytes: Math.max(bytes, 1) }
  const value: LargeValue = {
    $largeValue: {
      key: [...lastPage],
      bytes: largeBytes!,
      length: total,
      isPaged: true,
      pagesHash: pagesHash!,
    },
  }
  return { value, bytes: encode(value).length }
}

function collectsResults({ spec }: ChildrenStep): boolean {
  return spec.type === 'map' && spec.collect !== false
}

/** A map that compensates another map uses that map's list. */
function itemsOf(run: RunState, { spec }: ChildrenStep): unknown {
  const { inputs } = spec.compensates === undefined ? spec : stepAt(run, spec.compensates).spec
  return inputValue(run, inputs[0]!)
}

/**
 * Makes a compensating map skip the items that have failed in the map that it undoes. Such an item has either undone
 * its own work, or is in `deferred` and is dealt with at the end.
 */
function skipUncompletedItems(run: RunState, { spec, children }: ChildrenStep): void {
  if (spec.type !== 'map' || spec.compensates === undefined) return
  const { failed } = asKind('children', run.nodes[spec.compensates]).children
  while (failed.some(([item]) => item === children.next)) children.next++
}

export function countCompleted({ children, dueAt }: ChildrenStep, item: number): void {
  // A completed child shows that a host has the required versions again, even if the reply to its start has not arrived.
  // But if `dueAt` is set, another item has been refused since.
  if (dueAt === null) delete children.refusal
  children.lastCompleted = closeChild(children, item)
  children.completed++
  if (children.keyOrigins) children.keyOrigins = children.keyOrigins.filter(([each]) => each !== item)
  if (children.uncertain) children.uncertain = children.uncertain.filter((each) => each !== item)
}

/** Returns the children of the map that `step` compensates. */
export function undoneMapOf(run: RunState, step: ChildrenStep): Children {
  return asKind('children', undoneBy(run, step)).children
}

/** Makes a step tell its open children, if it has any, to stop. */
export function stopChildren(step: StepState): void {
  if (step.kind === 'children') step.children.toStop = [...step.children.open]
  touch(step)
}
