/**
 * Decides whether a large value of a workflow run is still needed, or is garbage.
 *
 * Such values are stored in a bucket, under a key that names the run that made them and all its ancestors:
 * `[workflow, id, startedAt, round]` for the root, then `[workflow, id, round]` for each descendant, and last a hash.
 * The root's input has `'input'` and its hash in place of `startedAt` and `round`.
 */
import type { Holdfast } from '../../../../client/types.js'
import type { Version } from '../../../../common/base/ids.js'
import { versionMs } from '../../../../common/base/version.js'
import { appLimits } from '../../../model/entity/limits.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import { type EntityKey, type EntityTypeRow, shardNumber } from '../../../model/entity/rows.js'
import { isEqualValue } from '../../../model/entity/values/equality.js'
import { genericWorkflow } from '../../../model/workflow/definitions/definition.js'
import { isEdge } from '../../../model/workflow/graphs/graph.js'
import { isLargeValue, parseValueKey, type ValueKey } from '../../../model/workflow/rows/large-values.js'
import { RunFormatError } from '../../../model/workflow/rows/run-format.js'
import { allSteps, type RunEntityState, type RunState } from '../../../model/workflow/state/run.js'
import { uploadHashOf } from '../../../model/workflow/state/sent-input.js'
import { isSettled } from '../../../model/workflow/state/status.js'
import { readTail } from '../../base/log.js'
import type { ValueStorage } from './storage.js'

/** An input is stored before its run exists. The start follows within the timeout of a call, which is at most ten minutes. */
export const START_WITHIN_MS = 15 * 60_000
/** The number of elements with which a key names its root, and each descendant. */
const ROOT_ELEMENTS = 4
const CHILD_ELEMENTS = 3

export interface LivenessDeps {
  readonly db: Holdfast
  readonly app: string
  readonly entityTypes: ReadonlyMap<string, EntityTypeRow>
}

/**
 * The innermost run in a value's key that still exists decides, because it has made the value, or may have received it
 * from an erased child. If a run is stored in a format that this release cannot read, the value is kept.
 */
export async function isNeeded(deps: LivenessDeps, key: ValueKey): Promise<boolean> {
  try {
    return await isNeededByOwner(deps, key)
  } catch (error) {
    if (error instanceof RunFormatError) return true
    throw error
  }
}

async function isNeededByOwner(deps: LivenessDeps, key: ValueKey): Promise<boolean> {
  // Go through the descendants from the innermost outward. Each has `workflow, id, round` at `at`.
  for (let at = key.length - 1 - CHILD_ELEMENTS; at >= ROOT_ELEMENTS; at -= CHILD_ELEMENTS) {
    const child = await readRunIfPresent(deps, key[at] as string, key[at + 1] as string)
    // If the user's code chooses a child's id, an unrelated run may have that id by now. It then has another parent.
    if (child === undefined || !isEqualValue(child.parentScope, key.slice(0, at))) continue
    // With a chosen id, even a run of the same parent may be a successor of the one that made the value. So such a run
    // can keep the value, but if it does not need it, its ancestors are asked too. A `tag` that is an object marks a
    // chosen id.
    if (!hasDropped(child, key[at + 2] as number)) return true
    if (typeof child.parent?.tag !== 'object') return false
  }
  const scope = parseValueKey(key)
  const root = await readRunIfPresent(deps, scope.workflow, scope.id)
  if (scope.kind === 'input')
    return root !== undefined && uploadHashOf(root) === scope.hash && (!isUpload(key) || refersTo(root, key))
  if (root === undefined || root.startedAt !== scope.startedAt) return false
  return !hasDropped(root, scope.round)
}

/** Whether this is an input as it was sent. It may have a secret that the run's schema has hashed or stripped. */
function isUpload(key: ValueKey): boolean {
  const scope = parseValueKey(key)
  return scope.kind === 'input' && key.length === ROOT_ELEMENTS + 1 && scope.hash === key.at(-1)
}

/** Whether the run's input, or a constant in its graph, is stored under this key. */
function refersTo(run: RunState, key: ValueKey): boolean {
  const inputs = [run.result, ...allSteps(run).flatMap(({ spec }) => spec.inputs)]
  const values = [run.input, ...inputs.map((input) => !isEdge(input) && input.value)]
  return values.some((value) => isLargeValue(value) && isEqualValue(value.$largeValue.key, key))
}

/** Yields each value in a workflow's bucket, whether a run needs it, and whether none does or will. The keys are those within the bucket. */
export async function* examineValues(deps: LivenessDeps, storage: ValueStorage, workflow: string, nowMs: number) {
  let last = { scope: '', isNeeded: true }
  for await (const entry of storage.bucketOf(workflow).scan({ keysOnly: true })) {
    const key = [workflow, ...(entry.key as ValueKey)]
    const scope = JSON.stringify(isUpload(key) ? key : key.slice(0, -1))
    // Keys that differ only in their hash are adjacent, and get the same answer, apart from an upload.
    if (scope !== last.scope) last = { scope, isNeeded: await isNeeded(deps, key) }
    const mayBeStarting =
      parseValueKey(key).kind === 'input' && nowMs - versionMs(entry.version as Version) < START_WITHIN_MS
    yield {
      key: entry.key,
      version: entry.version,
      isNeeded: last.isNeeded,
      isGarbage: !last.isNeeded && !mayBeStarting,
    }
  }
}

/**
 * Whether the run is done with the values of `round`. The values of the previous round may be the current round's
 * input. A round also counts as current while children that it has left behind are open.
 */
function hasDropped(run: RunState, round: number): boolean {
  const openRounds = allSteps(run).flatMap((step) =>
    step.leftBehind && !isSettled(step) ? [step.leftBehind.round] : [],
  )
  if (openRounds.includes(round) || openRounds.includes(round + 1)) return false
  return round < (run.function?.round ?? 0) - 1
}

export async function readRunIfPresent({ db, app, entityTypes }: LivenessDeps, workflow: string, id: string) {
  const shards = entityTypes.get(workflow)?.shards
  if (shards === undefined) return undefined
  const key: EntityKey = { shard: { app, type: workflow, number: shardNumber(id, shards) }, id }
  const { tail } = await readTail(db, key)
  return (new EntityMachine(genericWorkflow(workflow), key, tail, appLimits).state as RunEntityState).run
}
