/**
 * Decides which values to *offload*: to move from a run's state to the *bucket*, the store for large values, and to
 * replace with a reference (`LargeValue`). Otherwise results that are small enough by themselves could add up to more
 * than a run holds.
 *
 * The run's host asks `nodeToOffload`, writes the value of `offloadOf` to the bucket, and calls `recordOffload` if the
 * value `isStillHeld`. A map that is still running offloads the results that it has so far as a *page*, which links to
 * the previous page.
 */
import { isEqualValue } from '../../entity/equality.js'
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
import type { NodeState } from '../state/node.js'
import { indexOf } from '../state/node-index.js'
import { asKind, feedsCommand, isFinished, nodeAt, nodesOf, type RunState, VALUES_BYTES_MAX } from '../state/run.js'
import { sizeOf } from '../state/sizes.js'
import { childrenOf } from '../state/status.js'

/** A run that holds no more than this has room for the largest result that is not stored apart. */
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

/** Returns the node whose value should be stored next, if any. */
export function nodeToOffload(run: RunState): NodeState | undefined {
  if (isFinished(run.status)) return undefined
  const index = indexOf(run)
  // Such a map cannot complete until its last results are stored, however much room the run has.
  const map = index.find('awaitingLastPage')
  if (map !== undefined) return map
  if (run.bytes + index.total('bytes') <= HELD_BYTES_TARGET) return undefined
  const candidates = nodesOf(run).filter((node) => movableBytesOf(node) >= STORED_BYTES_MIN)
  return candidates.sort((a, b) => movableBytesOf(b) - movableBytesOf(a)).find((node) => mayOffload(run, node))
}

export function offloadOf(run: RunState, node: NodeState): Offload {
  const { execution } = node
  const place = { startedAt: run.startedAt, node: node.number, execution }
  if (node.status === 'completed') return { ...place, value: node.value }
  const { children } = asKind('children', node)
  const results = [...children.results.entries()].filter(([, value]) => value !== undefined)
  const page: ResultPage = { previous: children.lastPage ?? null, results }
  return { ...place, value: page, pageBytes: children.bytes }
}

/** Whether the run still holds what was stored. An operator may have replaced it meanwhile, or restarted its step. */
export function isStillHeld(run: RunState | undefined, offload: Offload): boolean {
  if (run?.startedAt !== offload.startedAt || isFinished(run.status)) return false
  const node = run.nodes[offload.node]
  if (node?.execution !== offload.execution) return false
  if (offload.pageBytes === undefined) return node.status === 'completed' && isEqualValue(node.value, offload.value)
  const { previous } = offload.value as ResultPage
  const children = childrenOf(node)
  return (
    children !== undefined && children.bytes >= offload.pageBytes && isEqualValue(children.lastPage ?? null, previous)
  )
}

export function recordOffload(ctx: RunContext, { node, value, pageBytes }: Offload, stored: LargeValue): void {
  const event = { at: ctx.nowMs, node }
  withEffects(ctx, () => {
    if (pageBytes === undefined) {
      const { name } = nodeAt(requireRun(ctx), node)
      return ctx.emit('offloaded', { ...event, value: stored, bytes: sizeOf(name, stored) })
    }
    const { previous, results } = value as ResultPage
    const items = results.map(([item]) => item)
    const earlierHash = previous === null ? '0' : childrenOf(nodeAt(requireRun(ctx), node))!.pagesHash
    const hashes = earlierHash === undefined ? {} : { pagesHash: addToPagesHash(earlierHash, results) }
    ctx.emit('resultsOffloaded', { ...event, page: stored.$largeValue.key, items, bytes: pageBytes, ...hashes })
  })
}

function movableBytesOf(node: NodeState): number {
  return node.bytes + (childrenOf(node)?.bytes ?? 0)
}

/**
 * A value stays if it goes into a command to an entity, which cannot take a reference, unless its map has already begun
 * to use pages.
 */
function mayOffload(run: RunState, node: NodeState): boolean {
  if (node.status !== 'completed')
    return node.spec.type === 'map' && (childrenOf(node)?.largeBytes !== undefined || !feedsCommand(run, node))
  // A parent may have to look into the result of its child.
  const isForParent = run.parent !== undefined && isEdge(run.result) && run.nodes[run.result.node] === node
  return isAction(node.spec) && !isLargeValue(node.value) && !isForParent && !feedsCommand(run, node)
}
