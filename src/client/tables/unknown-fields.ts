/**
 * Most schemas strip what they do not know, so an update by an old release would erase the fields of a newer one. A field
 * is *unknown* if the schema strips it from the stored row. One that it strips only from the changed row, such as that
 * of another variant of a union, is not.
 */
import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../common/base/errors.js'
import {
  type Field,
  FieldCounts,
  type Fields,
  fieldsIn,
  isFields,
  isStrippedFrom,
  pathTo,
  restoreFields,
  strippedFields,
  textOf,
} from './stripped-fields.js'

/** One value at the stages of an update. */
interface Stages<T> {
  readonly stored: T
  /** What the schema makes of the stored value. It is undefined if the schema strips all of it. */
  readonly known: unknown
  /** The result of the callback. */
  readonly changed: T
  /** What the schema makes of that. */
  readonly parsed: T
}

/**
 * Puts back the unknown fields that an update has left alone. A new or changed value is never put back, because nothing
 * has validated it. `known` is null if the schema refuses the stored row.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the callback has passed on a field that cannot be put back.
 */
export function withUnknownFields(row: Stages<unknown>): unknown {
  const { stored, known, changed, parsed } = row
  if (known === null) {
    expectNoLoss(fieldsIn(stored), changed, parsed, 'the stored row does not fit the schema')
    return parsed
  }
  const merged = merge(row, '')
  expectNoLoss(unknownFieldsIn(stored, known), changed, merged, 'the update has moved it')
  return merged
}

function merge({ stored, known, changed, parsed }: Stages<unknown>, path: string): unknown {
  if (isFields(stored) && isFields(changed) && isFields(parsed))
    return mergeFields({ stored, known, changed, parsed }, path)
  if (Array.isArray(stored) && Array.isArray(changed) && Array.isArray(parsed))
    return mergeItems({ stored, known, changed, parsed })
  if (stored instanceof Map && changed instanceof Map && parsed instanceof Map)
    return mergeEntries({ stored, known, changed, parsed }, path)
  return parsed
}

function mergeFields({ stored, known = {}, changed, parsed }: Stages<Fields>, path: string): Fields {
  if (!isFields(known)) return parsed
  const merged = Object.keys(parsed).map((name) => {
    const stages = { stored: stored[name], known: known[name], changed: changed[name], parsed: parsed[name] }
    return [name, merge(stages, pathTo(path, name))]
  })
  const unknown = Object.entries(stored).filter(
    ([name]) => !Object.hasOwn(known, name) && !Object.hasOwn(parsed, name) && changed[name] !== undefined,
  )
  const replaced = unknown.find(([name, value]) => !isDeepStrictEqual(changed[name], value))
  if (replaced !== undefined) throw lossError(pathTo(path, replaced[0]), 'the update has changed it')
  return Object.fromEntries([...merged, ...unknown])
}

function mergeEntries(maps: Stages<Map<unknown, unknown>>, path: string): Map<unknown, unknown> {
  const { stored, known = new Map(), changed, parsed } = maps
  if (!(known instanceof Map)) return parsed
  const mergeEntry = ([key, value]: [unknown, unknown]): [unknown, unknown] => [
    key,
    merge({ stored: stored.get(key), known: known.get(key), changed: changed.get(key), parsed: value }, path),
  ]
  return new Map(parsed.entries().map(mergeEntry))
}

/**
 * Items have no identity, and may have moved. So a stripped field counts as left alone if a stored item has it as an
 * unknown one, with the same value. But if more items have it than that, one of them may be a client's input or have
 * changed its variant, so only unchanged items keep it.
 */
function mergeItems({ stored, known, changed, parsed }: Stages<readonly unknown[]>): readonly unknown[] {
  if (isDeepStrictEqual(changed, parsed)) return parsed
  const inStored = new FieldCounts(fieldsIn(stored), 'path')
  const inChanged = new FieldCounts(fieldsIn(changed), 'path')
  const unknown = new FieldCounts(unknownFieldsIn(stored, known), 'path')
  const wasKnown = (field: Field) => inStored.of(field) > 0 && unknown.of(field) === 0
  const isLeftAlone = (field: Field) => Math.max(inStored.of(field), inChanged.of(field)) <= unknown.of(field)
  const storedItems = new Set(stored.map(textOf))
  return parsed.map((item, at) => {
    const source = changed[at]
    // Nothing less than the whole item will do, because the schema may have reordered the array.
    if (isStrippedFrom(source, item)) {
      const candidates = strippedFields(source, item).filter((field) => !wasKnown(field))
      if (candidates.every(isLeftAlone) || storedItems.has(textOf(source)))
        return restoreFields(source, item, (field) => !wasKnown(field))
    }
    const keptPaths = new Set(fieldsIn(item).map(({ path }) => path))
    const lost = fieldsIn(source).find((field) => unknown.of(field) > 0 && !keptPaths.has(field.path))
    if (lost === undefined) return item
    // The schema has dropped other items, and has left this one whole.
    if (parsed.length < changed.length && changed.some((each) => isDeepStrictEqual(each, item))) return item
    throw lossError(`${lost.path} of an item`, 'the item is new or the schema changes it')
  })
}

/** The fields that the schema strips from a stored value, and the fields within those. */
function* unknownFieldsIn(stored: unknown, known: unknown): Generator<Field> {
  if (known === undefined) return yield* fieldsIn(stored)
  for (const field of strippedFields(stored, known)) {
    yield field
    yield* fieldsIn(field.value, field.path)
  }
}

/** Finds an unknown field that is stripped in a new place, such as another array, and has left its old one. */
function expectNoLoss(unknown: Iterable<Field>, changed: unknown, result: unknown, reason: string): void {
  const stripped = strippedFields(changed, result).toArray()
  if (stripped.length === 0) return
  const before = new FieldCounts(unknown, 'name')
  const after = new FieldCounts(fieldsIn(result), 'name')
  const lost = stripped.find((field) => after.of(field) < before.of(field))
  if (lost !== undefined) throw lossError(lost.path, reason)
}

function lossError(field: string, reason: string): HoldfastError {
  const problem = `the update would lose the stored field ${field}, because the schema strips that field, and ${reason}`
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `${problem}; add the field to the schema, or leave it out to delete it`,
  )
}
