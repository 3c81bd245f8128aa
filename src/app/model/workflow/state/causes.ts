/**
 * A *cause* is a hash that identifies a run or a step by what it is for (decision 0146). It contains no time, revision or
 * step number, so work that is repeated after a restore has the same cause. Idempotency keys and child ids derive from it.
 *
 * The steps of a workflow function get their causes from its execution; see `StepCauses`.
 */
import { assert } from '../../../../common/base/assert.js'
import type { Sender } from '../../entity/context.js'
import type { UseCounts } from '../../entity/rows.js'
import { CHILD_ID_PREFIX, isEdge, type NodeInput } from '../graphs/graph.js'
import { digest, hashOfHeldValue } from './digest.js'
import type { ActionNode, ChildrenNode, NodeState } from './node.js'
import { functionNodeOf, inputValue, nodeAt, type RunEntityState, type RunState, undoneBy } from './run.js'
import { NO_USES, ordinalOf } from './use-counts.js'

/** Many steps can take one large value, and a map has many items, so each is hashed once. */
const valueHashes = new WeakMap<NodeState, { readonly value: unknown; readonly hash: string }>()
const occurrencesByList = new WeakMap<readonly unknown[], readonly number[]>()

/** The idempotency keys that the handler of a step gets. */
export interface StepKeys {
  readonly own: string
  /** The key of the step that this one undoes. */
  readonly compensates?: string
  /** A cluster time before which no entity has been called with these keys. */
  readonly issuedAt: number
}

/** What the causes of new runs depend on besides their starts. The driver of the shard provides it with each call. */
export interface CauseSeed {
  /** The row `keys.salt`, which keeps idempotency keys apart from those of other clusters. */
  readonly salt: string | undefined
  /** See `StoredShardSummary.erasedRuns`. */
  readonly erasedRuns: UseCounts
}

/** For a run that has no shard, as in a unit test. */
const EMPTY_SEED: CauseSeed = { salt: undefined, erasedRuns: NO_USES }

export function causeSeedOf({ driverData }: Sender): CauseSeed {
  return (driverData as CauseSeed | undefined) ?? EMPTY_SEED
}

interface RunStart extends Pick<RunState, 'input' | 'fairnessKey'> {
  readonly owner: string | undefined
  /** See `ChildOptions.inheritedCause`. */
  readonly inheritedCause: string | undefined
}

/** Returns the cause of the run that is about to start. */
export function runCauseOf(sender: Sender, { predecessor }: RunEntityState, start: RunStart): string {
  const { key } = sender
  const { salt, erasedRuns } = causeSeedOf(sender)
  const input = hashOfHeldValue(start.input)
  if (start.inheritedCause !== undefined) return digest(start.inheritedCause, input)
  // The id of a scheduled run contains the time of its occurrence, and so is used once.
  const uses = isReusableId(key.id)
    ? [ordinalOf(erasedRuns, key.id), ordinalOf(predecessor?.inputs ?? NO_USES, input)]
    : []
  return digest(salt, ...key.shard, key.id, start.owner, start.fairnessKey, input, ...uses)
}

export function isReusableId(id: string): boolean {
  return !id.startsWith(CHILD_ID_PREFIX)
}

/** Returns the cause of a graph's step whose inputs are ready. */
export function graphStepCauseOf(run: RunState, node: ActionNode): string {
  const { inputs, compensates } = node.spec
  const undone = compensates === undefined ? undefined : undoneBy(run, node).cause
  const values = inputs.filter((input) => !('after' in input)).map((input) => hashOfInput(run, input))
  return digest(node.name, undone, ...values)
}

/** Returns the cause of a function's current round. Each restart changes it, so that steps do run again. */
export function roundCauseOf(run: RunState): string {
  return run.function === undefined ? run.cause : digest(run.cause, run.function.round, functionNodeOf(run).execution)
}

export function stepKeysOf(run: RunState, node: ActionNode): StepKeys {
  const keys = { own: idempotencyKeyOf(run, node), issuedAt: (run.keyOrigin ?? run).startedAt }
  return node.spec.compensates === undefined
    ? keys
    : { ...keys, compensates: idempotencyKeyOf(run, undoneBy(run, node)) }
}

function idempotencyKeyOf(run: RunState, { cause, execution }: ActionNode): string {
  assert(cause !== undefined, 'a step that has started has a cause')
  return digest('key', (run.keyOrigin ?? run).cause, cause, execution)
}

/** Returns what the child that is about to start for an item inherits. The child adds its input. */
export function childCauseOf(run: RunState, node: ChildrenNode, item: number): string {
  const { spec, children, execution } = node
  // An item's first attempt does not depend on how often the map was retried for other items.
  const attempt = item < children.next ? node.jobNumber : 1
  if (spec.type !== 'map' || spec.compensates !== undefined || children.isOverridden)
    return digest('child', run.cause, node.cause, execution, attempt, item)
  // After a restore, a query may list other items, or the same ones in another order.
  const list = inputValue(run, spec.inputs[0]!)
  const position = Array.isArray(list) ? occurrencesIn(list)[item] : `index ${item}`
  return digest('item', roundCauseOf(run), node.name, execution, attempt, position)
}

/** Returns for each item how many equal ones precede it. */
function occurrencesIn(list: readonly unknown[]): readonly number[] {
  const known = occurrencesByList.get(list)
  if (known !== undefined) return known
  const counts = new Map<string, number>()
  const occurrences = Array.from(list, hashOfHeldValue).map((hash) => {
    const count = counts.get(hash) ?? 0
    counts.set(hash, count + 1)
    return count
  })
  occurrencesByList.set(list, occurrences)
  return occurrences
}

function hashOfInput(run: RunState, input: NodeInput): string {
  if (!isEdge(input)) return hashOfHeldValue(input.value)
  const source = nodeAt(run, input.node)
  const known = valueHashes.get(source)
  if (known !== undefined && known.value === source.value) return known.hash
  const hash = hashOfHeldValue(source.value)
  valueHashes.set(source, { value: source.value, hash })
  return hash
}

/** Must be called when a value moves to the bucket, or it would stay in memory. */
export function forgetValueHash(node: NodeState): void {
  valueHashes.delete(node)
}
