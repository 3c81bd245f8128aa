/**
 * Computes the causes of runs, of a graph's steps, and of children (decision 0146). Those of a workflow function's steps
 * are computed on its worker, by `StepCauses`.
 *
 * A step's `execution` is hashed too, because a step that an operator restarts is meant to take effect again.
 */
import { assert } from '../../../../common/base/assert.js'
import type { Sender } from '../../entity/context.js'
import { NO_USES, ordinalOf } from '../../entity/lifecycle/use-counts.js'
import type { UseCounts } from '../../entity/rows.js'
import { CHILD_ID_PREFIX, isEdge, type StepInput } from '../graphs/graph.js'
import type { ChildOptions, MapCause } from './child-protocol.js'
import { digest } from './digest.js'
import {
  asKind,
  inputValue,
  keepsRulesOf09,
  mainStepOf,
  type RunEntityState,
  type RunState,
  stepAt,
  undoneBy,
} from './run.js'
import { hashForCause } from './sent-input.js'
import type { ActionStep, ChildrenStep, StepState } from './step.js'

/**
 * Caches, so that nothing is hashed twice. Many steps can take the same large value, and each item of a map needs the
 * hashes of the whole list.
 */
const valueHashes = new WeakMap<StepState, { readonly value: unknown; readonly hash: string }>()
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
  /** The row `keys.salt`, which keeps idempotency keys apart from other clusters' keys. */
  readonly salt: string | undefined
  /** Counts the ids of the shard's erased runs, so that a new run under such an id gets another cause. */
  readonly erasedRuns: UseCounts
}

/** For a run that has no shard, as in a unit test. */
const EMPTY_SEED: CauseSeed = { salt: undefined, erasedRuns: NO_USES }

export function causeSeedOf({ driverData }: Sender): CauseSeed {
  return (driverData as CauseSeed | undefined) ?? EMPTY_SEED
}

interface RunStart extends Pick<RunState, 'fairnessKey'> {
  /** The hash of the input as it was sent. */
  readonly input: string
  readonly owner: string | undefined
  /** For a child with a generated id, what it inherits from its parent's step. */
  readonly inheritedCause: string | undefined
}

/** Returns the cause of the run that is about to start. */
export function runCauseOf(sender: Sender, { predecessor }: RunEntityState, start: RunStart): string {
  const { key } = sender
  const { salt, erasedRuns } = causeSeedOf(sender)
  const { input } = start
  if (start.inheritedCause !== undefined) return digest(start.inheritedCause, input)
  // An id that a user has chosen can be used again, after its run was erased or replaced. The new run must get new
  // keys. So the cause includes two counts: how often a run with this id was erased, and how often one with this id and
  // input was replaced. A child or a scheduled run with a generated id needs neither, because that id is used only
  // once.
  const uses = isReusableId(key.id)
    ? [ordinalOf(erasedRuns, key.id), ordinalOf(predecessor?.inputs ?? NO_USES, input)]
    : []
  const { app, type, number } = key.shard
  return digest(salt, app, type, number, key.id, start.owner, start.fairnessKey, input, ...uses)
}

/** Whether the id was chosen by a user, and not generated for a child or a scheduled run. */
export function isReusableId(id: string): boolean {
  return !id.startsWith(CHILD_ID_PREFIX)
}

/** Returns the cause of a graph's step whose inputs are ready. */
export function graphStepCauseOf(run: RunState, step: ActionStep): string {
  const { inputs, compensates } = step.spec
  const undone = compensates === undefined ? undefined : undoneBy(run, step).cause
  const values = inputs.filter((input) => !('after' in input)).map((input) => hashOfInput(run, input))
  return digest(step.name, undone, ...values)
}

/**
 * Returns the cause of a function's current round. Each restart changes the cause, so that the steps do run again. A
 * graph has no rounds, and gets the cause of its run.
 */
export function roundCauseOf(run: RunState): string {
  return run.function === undefined ? run.cause : digest(run.cause, run.function.round, mainStepOf(run).execution)
}

export function stepKeysOf(run: RunState, step: ActionStep): StepKeys {
  // `keyOrigin` is set if this run repeats a failed child, whose idempotency keys it takes over.
  const keys = { own: idempotencyKeyOf(run, step), issuedAt: (run.keyOrigin ?? run).startedAt }
  return step.spec.compensates === undefined
    ? keys
    : { ...keys, compensates: idempotencyKeyOf(run, undoneBy(run, step)) }
}

function idempotencyKeyOf(run: RunState, { cause, execution }: ActionStep): string {
  assert(cause !== undefined, 'a step that has started has a cause')
  return digest('key', (run.keyOrigin ?? run).cause, cause, execution)
}

/** Returns what the child that is about to start for an item inherits. The child adds its input. */
export function childCauseOf(
  run: RunState,
  step: ChildrenStep,
  item: number,
): Pick<ChildOptions, 'inheritedCause' | 'mapCause' | 'ignoresOrder'> {
  const order = keepsRulesOf09(run) && ({ ignoresOrder: true } as const)
  const { spec, children, execution } = step
  // `jobNumber` rises with each retry of the map. An item that starts for the first time uses 1 instead, so that its
  // cause does not depend on how often other items have failed.
  const attempt = item < children.next ? step.jobNumber : 1
  const map = spec.type === 'map' ? mapWithListOf(run, step) : undefined
  if (map === undefined || map.children.isOverridden)
    return { inheritedCause: digest('child', run.cause, step.cause, execution, attempt, item), ...order }
  const mapCause = {
    roundCause: map.roundCause ?? step.leftBehind?.roundCause ?? roundCauseOf(run),
    name:
      map === step ? mapNameOf(map) : digest('undo', mapNameOf(map), spec.target, earlierCompensationsOf(run, step)),
    execution,
    attempt,
    earlierOccurrences: map.spec.earlierOccurrences?.[item] ?? 0,
  }
  const list = inputValue(run, map.spec.inputs[0]!)
  if (!Array.isArray(list)) return { mapCause, ...order }
  return {
    inheritedCause: itemCauseOf(mapCause, occurrencesIn(list, (each) => hashForCause(run, each))[item]!),
    ...order,
  }
}

/** A compensating map uses the list of the map that it undoes. */
function mapWithListOf(run: RunState, step: ChildrenStep): ChildrenStep {
  return step.spec.compensates === undefined ? step : asKind('children', undoneBy(run, step))
}

/** Counts the compensations that were declared before this one, and undo the same map with the same workflow. */
function earlierCompensationsOf(run: RunState, { spec, number }: ChildrenStep): number {
  let count = 0
  for (let earlier = spec.compensates! + 1; earlier < number; earlier++) {
    // Other steps may have left the state, but a compensation stays as long as its map.
    const other = run.nodes[earlier]?.spec
    if (other?.target === spec.target && other.compensates === spec.compensates) count++
  }
  return count
}

/**
 * A function's maps of one workflow count as one long list, so that an item keeps its cause if it moves to another of
 * them, as between the pages of a query. They therefore share a name, without the number of `bill#2`.
 */
function mapNameOf({ spec, leftBehind, name }: ChildrenStep): string {
  if (spec.earlierOccurrences !== undefined) return spec.target
  return leftBehind?.name ?? name
}

/**
 * The list of a map may come from a query. After a restore, that query may return other items, or another order. So an
 * item is identified by its value, which the child adds, and not by its index. `occurrence` tells equal items apart.
 */
export function itemCauseOf(mapCause: MapCause, occurrence: number): string {
  const { roundCause, name, execution, attempt, earlierOccurrences } = mapCause
  return digest('item', roundCause, name, execution, attempt, earlierOccurrences + occurrence)
}

/** Returns for each item how many equal ones precede it: `[a, b, a]` gives 0, 0 and 1. */
export function occurrencesIn<Item>(list: readonly Item[], hashOf: (item: Item) => string): readonly number[] {
  return occurrencesByList.getOrInsertComputed(list, () => {
    const counts = new Map<string, number>()
    return Array.from(list, hashOf).map((hash) => {
      const count = counts.get(hash) ?? 0
      counts.set(hash, count + 1)
      return count
    })
  })
}

function hashOfInput(run: RunState, input: StepInput): string {
  if (!isEdge(input)) return hashForCause(run, input.value)
  const source = stepAt(run, input.node)
  const known = valueHashes.get(source)
  if (known !== undefined && known.value === source.value) return known.hash
  const hash = hashForCause(run, source.value)
  valueHashes.set(source, { value: source.value, hash })
  return hash
}

/** Must be called when a step's value is moved out of the run's state. Otherwise the cache would keep it in memory. */
export function forgetValueHash(step: StepState): void {
  valueHashes.delete(step)
}
