/**
 * Decides which values to offload from a run's state to the bucket. Otherwise results that are small enough by
 * themselves could add up to more than a run holds.
 *
 * The run's host asks `stepToOffload`, writes the value of `offloadOf` to the bucket, and calls `recordOffload` if the
 * value `isStillHeld`. A map that is still running offloads the results that it has so far as a page, which links to
 * the previous page.
 */
import { isEqualValue } from '../../entity/values/equality.js'
import { withEffects } from '../effects/effects.js'
import { isAction, isEdge } from '../graphs/graph.js'
import { type RunContext, requireRun } from '../reducers/context.js'
import {
  INLINE_BYTES_MAX,
  isLargeValue,
  type LargeValue,
  type ResultPage,
  STORED_BYTES_MIN,
} from '../rows/large-values.js'
import { addToPagesHash } from '../state/digest.js'
import { allSteps, asKind, feedsCommand, isFinished, type RunState, stepAt, VALUES_BYTES_MAX } from '../state/run.js'
import { sizeOf } from '../state/sizes.js'
import { childrenOf } from '../state/status.js'
import type { StepState } from '../state/step.js'
import { indexOf } from '../state/step-index.js'

/** Up to this size, a run still has room for one more result of `INLINE_BYTES_MAX`. */
const HELD_BYTES_TARGET = VALUES_BYTES_MAX - INLINE_BYTES_MAX - 64 * 1024

/** A value to store: the result of a step, or the `ResultPage` with the results that a map holds now. */
export interface Offload {
  readonly startedAt: number
  readonly node: number
  readonly execution: number
  readonly value: unknown
  /** For a page, how much its results count toward the run's limit. */
  readonly pageBytes?: number
}

/** Returns the step whose value should be stored next, if any. */
export function stepToOffload(run: RunState): StepState | undefined {
  if (isFinished(run.status)) return undefined
  const index = indexOf(run)
  // Such a map cannot complete until its last results are stored, however much room the run has.
  const map = index.find('awaitingLastPage')
  if (map !== undefined) return map
  if (run.bytes + index.total('bytes') <= HELD_BYTES_TARGET) return undefined
  const candidates = allSteps(run).filter((step) => movableBytesOf(step) >= STORED_BYTES_MIN)
  return candidates.sort((a, b) => movableBytesOf(b) - movableBytesOf(a)).find((step) => mayOffload(run, step))
}

export function offloadOf(run: RunState, step: StepState): Offload {
  const { execution } = step
  const place = { startedAt: run.startedAt, node: step.number, execution }
  if (step.status === 'completed') return { ...place, value: step.value }
  const { children } = asKind('children', step)
  const results = [...children.results.entries()].filter(([, value]) => value !== undefined)
  const page: ResultPage = { previous: children.lastPage ?? null, results }
  return { ...place, value: page, pageBytes: children.bytes }
}

/** Whether the run still holds what was stored. An operator may have replaced it meanwhile, or restarted its step. */
export function isStillHeld(run: RunState | undefined, offload: Offload): boolean {
  if (run?.startedAt !== offload.startedAt || isFinished(run.status)) return false
  const step = run.nodes[offload.node]
  if (step?.execution !== offload.execution) return false
  if (offload.pageBytes === undefined) return step.status === 'completed' && isEqualValue(step.value, offload.value)
  const { previous } = offload.value as ResultPage
  const children = childrenOf(step)
  return (
    children !== undefined && children.bytes >= offload.pageBytes && isEqualValue(children.lastPage ?? null, previous)
  )
}

export function recordOffload(ctx: RunContext, { node, value, pageBytes }: Offload, stored: LargeValue): void {
  const event = { at: ctx.nowMs, node }
  withEffects(ctx, () => {
    if (pageBytes === undefined) {
      const { name } = stepAt(requireRun(ctx), node)
      return ctx.emit('offloaded', { ...event, value: stored, bytes: sizeOf(name, stored) })
    }
    const { previous, results } = value as ResultPage
    const items = results.map(([item]) => item)
    const earlierHash = previous === null ? '0' : childrenOf(stepAt(requireRun(ctx), node))!.pagesHash!
    const pagesHash = addToPagesHash(earlierHash, results)
    ctx.emit('resultsOffloaded', { ...event, page: stored.$largeValue.key, items, bytes: pageBytes, pagesHash })
  })
}

function movableBytesOf(step: StepState): number {
  return step.bytes + (childrenOf(step)?.bytes ?? 0)
}

/**
 * A value stays if it goes into a command to an entity, which cannot take a reference, unless its map has already begun
 * to use pages.
 */
function mayOffload(run: RunState, step: StepState): boolean {
  if (step.status !== 'completed')
    return step.spec.type === 'map' && (childrenOf(step)?.largeBytes !== undefined || !feedsCommand(run, step))
  // A parent may have to look into the result of its child.
  const isForParent = run.parent !== undefined && isEdge(run.result) && run.nodes[run.result.node] === step
  return isAction(step.spec) && !isLargeValue(step.value) && !isForParent && !feedsCommand(run, step)
}
