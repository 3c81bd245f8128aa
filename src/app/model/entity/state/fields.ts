/** The fields of an entity's state, by which a deploy tells that stored states no longer fit the code (decision 0078). */
import { isRecord } from '../values/equality.js'
import { cloneValue } from '../values/values.js'

/** The names that lead to a field through nested objects. The items of arrays, maps and sets have no path. */
export type FieldPath = readonly string[]

export interface Field {
  readonly path: FieldPath
  /** The type of its initial value. See `kindOf`. */
  readonly kind: string
}

/** Gives the states that were stored earlier the initial value of a field. Only `holdfast dev` creates backfills. */
export interface Backfill {
  readonly path: FieldPath
  /** Also replaces a value of another type. Otherwise only a missing field is filled. */
  readonly replaces?: true
}

/** A field is left out of these lists if the object that contains it is listed. */
export interface FieldChanges {
  readonly added: readonly Field[]
  readonly removed: readonly Field[]
  readonly retyped: readonly (Field & { readonly oldKind: string })[]
}

/** A state with more fields has data in its keys, and only its top level is listed. */
const FIELDS_MAX = 500

export function kindOf(value: unknown): string {
  if (value === null) return 'null'
  if (typeof value !== 'object' || isRecord(value)) return typeof value
  if (Array.isArray(value)) return 'array'
  if (value instanceof Map) return 'Map'
  if (value instanceof Set) return 'Set'
  return value instanceof Date ? 'Date' : 'bytes'
}

export function fieldName({ path }: Pick<Field, 'path'>): string {
  return path.join('.')
}

/**
 * A key that has a digit and is not an identifier, such as `2027-01` or `7`, is data. It may come from the clock, so that
 * unchanged code has another one tomorrow.
 */
export function isDataKey(name: string): boolean {
  return /\d/.test(name) && !/^[\p{ID_Start}_$][\p{ID_Continue}$]*$/u.test(name)
}

/** Lists the fields of an initial state. It takes two of them, because random keys are not fields. */
export function listFields(state: unknown, again: unknown): Field[] {
  const fields = [...fieldsUnder([], state, again)]
  return fields.length <= FIELDS_MAX ? fields : fields.filter(({ path }) => path.length === 1).slice(0, FIELDS_MAX)
}

function* fieldsUnder(parent: FieldPath, value: unknown, again: unknown): Generator<Field> {
  if (!isRecord(value) || !isRecord(again)) return
  const names = namesOf(value)
  const hasRandomKeys = names.join() !== namesOf(again).join()
  if (hasRandomKeys && parent.length > 0) return
  for (const name of names.filter((each) => Object.hasOwn(again, each) && !isDataKey(each))) {
    const path = [...parent, name]
    yield { path, kind: kindOf(value[name]) }
    yield* fieldsUnder(path, value[name], again[name])
  }
}

/** A field that is undefined is left out, because it reads the same in an object that lacks it. */
export function namesOf(object: Readonly<Record<string, unknown>>): string[] {
  return Object.keys(object).filter((name) => object[name] !== undefined)
}

export function diffFields(before: readonly Field[], after: readonly Field[]): FieldChanges {
  const oldKinds = kindsByPath(before)
  const retyped = after.flatMap((field) => {
    const oldKind = oldKinds.get(pathKeyOf(field.path))
    // A field that now starts as null may well hold what it held before.
    return oldKind === undefined || oldKind === field.kind || field.kind === 'null' ? [] : [{ ...field, oldKind }]
  })
  return { added: missingFrom(oldKinds, after), removed: missingFrom(kindsByPath(after), before), retyped }
}

/** Returns all fields of both lists. Of a field that is in both, it takes the newer type. */
export function mergeFields(older: readonly Field[], newer: readonly Field[]): Field[] {
  return [...new Map([...older, ...newer].map((field) => [pathKeyOf(field.path), field])).values()]
}

export function haveSameParent(a: Field, b: Field): boolean {
  return pathKeyOf(a.path.slice(0, -1)) === pathKeyOf(b.path.slice(0, -1))
}

function missingFrom(kinds: ReadonlyMap<string, string>, fields: readonly Field[]): Field[] {
  const hasParent = (path: FieldPath) => path.length === 1 || kinds.get(pathKeyOf(path.slice(0, -1))) === 'object'
  return fields.filter(({ path }) => !kinds.has(pathKeyOf(path)) && hasParent(path))
}

function kindsByPath(fields: readonly Field[]): Map<string, string> {
  return new Map(fields.map(({ path, kind }) => [pathKeyOf(path), kind]))
}

function pathKeyOf(path: FieldPath): string {
  return JSON.stringify(path)
}

/** Copies the fields that the backfills name from `source` to `state`. */
export function applyBackfills(state: unknown, source: unknown, backfills: readonly Backfill[]): void {
  for (const { path, replaces } of backfills) {
    const parent = valueAt(state, path.slice(0, -1))
    const stored = valueAt(state, path)
    const initial = valueAt(source, path)
    if (!isRecord(parent) || initial === undefined) continue
    const isReplaced = replaces && initial !== null && kindOf(stored) !== kindOf(initial)
    if (stored === undefined || isReplaced) parent[path.at(-1)!] = cloneValue(initial)
  }
}

/**
 * Returns the backfills that code with these fields can apply. The last ones may be meant for a newer release, and a host
 * of the older one must not record them as done.
 */
export function applicableBackfills(backfills: readonly Backfill[], fields: readonly Field[]): readonly Backfill[] {
  const kinds = kindsByPath(fields)
  return backfills.slice(0, backfills.findLastIndex(({ path }) => kinds.has(pathKeyOf(path))) + 1)
}

/** Whether a state has the object to which a field belongs, but not the field. */
export function lacksField(state: unknown, { path }: Field): boolean {
  const parent = valueAt(state, path.slice(0, -1))
  return isRecord(parent) && !Object.hasOwn(parent, path.at(-1)!)
}

export function deleteField(state: unknown, { path }: Field): void {
  const parent = valueAt(state, path.slice(0, -1))
  if (isRecord(parent)) delete parent[path.at(-1)!]
}

export function valueAt(state: unknown, path: FieldPath): unknown {
  return path.reduce((value, name) => (isRecord(value) && Object.hasOwn(value, name) ? value[name] : undefined), state)
}
