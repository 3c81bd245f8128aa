/**
 * Adds the fields that new code expects to a restored live state (decision 0078).
 *
 * Comparing the restored state with a fresh one would not show what is new. A missing key may have been deleted by a
 * tick, and a list that starts empty says nothing about its items. So we keep a *baseline*: what the old code's
 * `live.initialState` returned. We call the new code's function with the same argument and the same random numbers, so
 * only a change of the code can change the result. If the baseline is `{ x: 0 }` and that result is
 * `{ x: 0, speed: 1 }`, then `speed` is new.
 *
 * New code may use the numbers differently, and so get other random keys. Further results, with other numbers, tell such
 * keys from fields. These *samples* can only keep a key from being added.
 *
 * A new field gets only the value that `initialState` gives that very field. The items of a collection have no such
 * counterpart: that all sampled runners start with `team: 0` says nothing about the runner that a tick has added. So a
 * new field of items is an error, until a migration has set it.
 */

import { stateError } from '../isolation/state-proxy.js'
import { kindOf, namesOf } from '../state/fields.js'
import { isEqualValue, isRecord } from '../values/equality.js'
import { cloneValue } from '../values/values.js'

type Properties = Record<string, unknown>

/** A difference counts only if this many results agree on it, because `initialState` may use randomness. */
const SAMPLES = 8

/** All values at one place of a state. There are several if the place is inside a collection. */
interface Place {
  /** Such as `runners[].speed`. It is empty for the state itself. */
  readonly name: string
  readonly restored: readonly unknown[]
  /** The values in the baseline. */
  readonly before: readonly unknown[]
  /** The values in each sample. */
  readonly after: readonly (readonly unknown[])[]
}

type Change =
  | {
      readonly type: 'added'
      readonly name: string
      readonly objects: readonly Properties[]
      readonly field: string
      readonly value: unknown
    }
  | { readonly type: 'removed' }
  | { readonly type: 'unconvertible'; readonly problem: string }

/** The results of `live.initialState`. */
interface Results {
  /** The baseline. */
  readonly before: unknown
  /** What the present code returns for the argument and the random numbers of the baseline. */
  readonly after: unknown
  /** Calls the present code with new random numbers. */
  readonly sample: () => unknown
}

/**
 * Adds to `restored` the fields that the present code returns and the baseline lacks.
 *
 * @param options.fillsItems - Until the upgrade from 0.8.0 is finalized, all items get a value on which the samples agree.
 * @returns Whether the fields have changed, so that the baseline must be replaced.
 * @throws HoldfastError `COMMAND_FAILED` if the right values cannot be known.
 */
export function addNewFields(
  restored: object,
  { before, after, sample }: Results,
  options: { readonly fillsItems: boolean },
): boolean {
  const changesIn = (samples: readonly unknown[]) => [
    ...findChanges({ name: '', restored: [restored], before: [before], after: samples.map((each) => [each]) }),
  ]
  if (changesIn([after]).length === 0) return false
  const changes = changesIn([after, ...Array.from({ length: SAMPLES - 1 }, sample)])
  for (const change of changes) {
    if (change.type === 'unconvertible') throw unconvertibleError(change.problem)
    if (change.type !== 'added') continue
    if (!options.fillsItems && isInCollection(change.name) && change.objects.length > 0)
      throw unconvertibleError(`the new live field ${change.name} is in the items of a collection`)
    for (const object of change.objects) object[change.field] = cloneValue(change.value)
  }
  return changes.length > 0
}

function unconvertibleError(problem: string): Error {
  const advice = 'convert the live state in live.migrations, under a higher version than the one that stored it'
  return stateError(`${problem}; ${advice}`)
}

function isInCollection(name: string): boolean {
  return name.includes('[]')
}

function* findChanges(place: Place): Generator<Change> {
  const { name, restored, before } = place
  const after = place.after.flat()
  if (restored.length === 0 || before.length === 0 || after.length === 0) return
  const oldKind = commonKind(before)
  const kind = commonKind(after)
  const isRetyped = oldKind !== undefined && kind !== undefined && oldKind !== kind && kind !== 'null'
  if (isRetyped && oldKind !== 'null' && restored.some((value) => kindOf(value) === oldKind)) {
    const what = name === '' ? 'the live state' : `the live field ${name}`
    return yield { type: 'unconvertible', problem: `${what} has changed from ${oldKind} to ${kind}` }
  }
  yield* findChanges(inside(place, `${name}[]`, itemsOf))
  yield* findChangesInObjects(place)
}

function* findChangesInObjects(place: Place): Generator<Change> {
  const before = place.before.filter(isRecord)
  const samples = place.after.map((values) => values.filter(isRecord))
  const after = samples.flat()
  if (before.length === 0 || after.length === 0) return
  const names = allKeys(after)
  // If the samples disagree on the keys, those are generated ids and not fields. The object is then treated as a
  // collection.
  const hasRandomKeys = samples.some((objects) => objects.length > 0 && allKeys(objects).length < names.length)
  if (hasRandomKeys) return yield* findChanges(inside(place, `${place.name}[]`, valuesOf))

  const added = onlyIn(after, before)
  const removed = onlyIn(before, after)
  if (removed.length > 0) yield { type: 'removed' }
  for (const field of added) yield* findValueOf(field, place, removed)
  for (const field of names) yield* findChanges(inside(place, pathOf(place, field), (value) => valuesOf(value, field)))

  // An object whose values are all objects may be a map from ids, such as `players: { ann: {…} }`. If a tick has added
  // `bob`, no sample has that key. So `bob` needs the same new fields as the entries that the samples do have.
  if (!after.flatMap((object) => valuesOf(object)).every(isRecord)) return
  const entries = inside(place, `${place.name}[]`, valuesOf)
  const sampledKeys = new Set([...names, ...allKeys(before)])
  const addedByTicks = place.restored
    .filter(isRecord)
    .flatMap((object) => namesOf(object).flatMap((key) => (sampledKeys.has(key) ? [] : [object[key]])))
  yield* findChanges({ ...entries, restored: addedByTicks })
}

/**
 * Decides which value a new field gets in the restored state. In two cases that cannot be known:
 *
 * - Another field has gone. If `hp` was renamed to `health`, the new field needs the old one's value, not the initial
 *   one.
 * - The field is in the items of a collection, and starts with different values in different items.
 */
function* findValueOf(field: string, place: Place, removed: readonly string[]): Generator<Change> {
  const name = pathOf(place, field)
  const objects = place.restored.filter(isRecord).filter((object) => valuesOf(object, field).length === 0)
  const values = place.after.flatMap((sample) => sample.flatMap((value) => valuesOf(value, field)))
  if (objects.length > 0 && removed.length > 0)
    yield { type: 'unconvertible', problem: `the new live field ${name} may replace ${pathOf(place, removed[0]!)}` }
  else if (objects.length > 0 && isInCollection(name) && !values.every((value) => isEqualValue(value, values[0])))
    yield { type: 'unconvertible', problem: `the new live field ${name} starts with another value in each item` }
  else yield { type: 'added', name, objects, field, value: values[0] }
}

/** Returns the place one level down, whose values `partsOf` takes from each value of this place. */
function inside({ restored, before, after }: Place, name: string, partsOf: (value: unknown) => unknown[]): Place {
  const parts = (values: readonly unknown[]) => values.flatMap((value) => partsOf(value))
  return { name, restored: parts(restored), before: parts(before), after: after.map(parts) }
}

function itemsOf(value: unknown): unknown[] {
  return Array.isArray(value) || value instanceof Map ? [...value.values()] : []
}

/** Returns the values of an object, or only the value of `field`. */
function valuesOf(value: unknown, field?: string): unknown[] {
  if (!isRecord(value)) return []
  if (field !== undefined && !Object.hasOwn(value, field)) return []
  const names = field === undefined ? Object.keys(value) : [field]
  return names.map((name) => value[name]).filter((each) => each !== undefined)
}

function pathOf({ name }: Place, field: string): string {
  return name === '' ? field : `${name}.${field}`
}

function allKeys(objects: readonly Properties[]): string[] {
  return [...new Set(objects.flatMap(namesOf))]
}

/** Returns the fields that all of `objects` have, and none of `others`. */
function onlyIn(objects: readonly Properties[], others: readonly Properties[]): string[] {
  const excluded = new Set(allKeys(others))
  const isInAll = (name: string) => objects.every((object) => valuesOf(object, name).length > 0)
  return allKeys(objects).filter((name) => !excluded.has(name) && isInAll(name))
}

function commonKind(values: readonly unknown[]): string | undefined {
  const kinds = new Set(values.map(kindOf))
  return kinds.size === 1 ? [...kinds][0] : undefined
}
