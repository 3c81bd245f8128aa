import { inspect, isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../common/base/errors.js'
import { isPlain } from '../data/encodable.js'

/** One value at the three stages of an update: in the table, after the callback, and after the schema. */
interface Stages<T> {
  readonly stored: T
  readonly changed: T
  readonly parsed: T
}

/** A field of an array's item. Its path, such as `box.grams`, leaves out array indexes. */
interface Field {
  readonly path: string
  readonly value: unknown
}

type Fields = Readonly<Record<string, unknown>>

/**
 * Puts back the stored fields that an update has left alone, and that the schema has stripped. Most schemas strip what
 * they do not know, so an old release would otherwise erase the fields of a newer one. A new or changed value is never
 * put back, because nothing has validated it.
 */
export function withUnknownFields({ stored, changed, parsed }: Stages<unknown>): unknown {
  if (isFields(stored) && isFields(changed) && isFields(parsed)) return mergeFields({ stored, changed, parsed })
  if (Array.isArray(stored) && Array.isArray(changed) && Array.isArray(parsed))
    return mergeItems({ stored, changed, parsed })
  return parsed
}

function mergeFields({ stored, changed, parsed }: Stages<Fields>): Fields {
  const known = Object.keys(parsed).map((name) => [
    name,
    withUnknownFields({ stored: stored[name], changed: changed[name], parsed: parsed[name] }),
  ])
  const unknown = Object.entries(stored).filter(
    ([name, value]) => !Object.hasOwn(parsed, name) && isDeepStrictEqual(changed[name], value),
  )
  return Object.fromEntries([...known, ...unknown])
}

/**
 * Items have no identity, and may have moved. So a stripped field counts as left alone if a stored item has its value.
 * But if more items have it than before, one of them may be a client's input, so only unchanged items keep it.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if such a field cannot be put back.
 */
function mergeItems({ stored, changed, parsed }: Stages<readonly unknown[]>): readonly unknown[] {
  if (isDeepStrictEqual(changed, parsed)) return parsed
  const storedCounts = countFields(stored)
  const changedCounts = countFields(changed)
  const knownPaths = new Set([...fieldsIn(parsed)].map(({ path }) => path))
  const isStored = (field: Field) => storedCounts.has(textOf(field))
  const isLeftAlone = (field: Field) => {
    const text = textOf(field)
    return changedCounts.get(text)! <= (storedCounts.get(text) ?? 0)
  }
  const storedItems = new Set(stored.map(textOf))
  return parsed.map((item, at) => {
    // Nothing less than the whole item will do, because the schema may have reordered the array.
    const stripped = strippedFields(changed[at], item)
    if (stripped !== null && (stripped.every(isLeftAlone) || storedItems.has(textOf(changed[at])))) return changed[at]
    const lost = [...fieldsIn(changed[at])].find((field) => !knownPaths.has(field.path) && isStored(field))
    if (lost === undefined) return item
    // The schema has dropped other items, and has left this one whole.
    if (parsed.length < changed.length && changed.some((each) => isDeepStrictEqual(each, item))) return item
    const problem = `the update would lose the stored field ${lost.path} of an item, because the schema does not know that field, and the item is new or the schema changes it`
    const advice = 'add the field to the schema, or leave it out of the item to delete it'
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  })
}

/** Returns the fields that `part` lacks, or null if it differs from `whole` in any other way. */
function strippedFields(whole: unknown, part: unknown, path = ''): Field[] | null {
  let lists: (Field[] | null)[]
  if (Array.isArray(whole) && Array.isArray(part) && whole.length === part.length) {
    lists = whole.map((item, at) => strippedFields(item, part[at], path))
  } else if (isFields(whole) && isFields(part) && Object.keys(part).every((name) => Object.hasOwn(whole, name))) {
    lists = Object.entries(whole).map(([name, value]) =>
      Object.hasOwn(part, name)
        ? strippedFields(value, part[name], pathTo(path, name))
        : [{ path: pathTo(path, name), value }],
    )
  } else {
    return isDeepStrictEqual(whole, part) ? [] : null
  }
  return lists.every((list) => list !== null) ? lists.flat() : null
}

function countFields(items: readonly unknown[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const field of fieldsIn(items)) {
    const text = textOf(field)
    counts.set(text, (counts.get(text) ?? 0) + 1)
  }
  return counts
}

function* fieldsIn(container: unknown, parent = ''): Generator<Field> {
  if (Array.isArray(container)) for (const item of container) yield* fieldsIn(item, parent)
  if (!isFields(container)) return
  for (const [name, value] of Object.entries(container)) {
    const path = pathTo(parent, name)
    yield { path, value }
    yield* fieldsIn(value, path)
  }
}

function pathTo(parent: string, name: string): string {
  return parent === '' ? name : `${parent}.${name}`
}

function textOf(value: unknown): string {
  return inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true })
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && isPlain(value)
}
