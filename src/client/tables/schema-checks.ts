/** Finds the two ways in which a schema that suits new rows can be wrong for stored ones. */
import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../common/base/errors.js'
import { type Schema, ValidationError } from '../../common/base/schema.js'
import { mayTransform, partsOf } from '../../common/base/schema-parts.js'
import { formatRowKey } from './errors.js'
import { type AnyRow, copyOf, type TableLayout } from './layout.js'
import { isFields } from './stripped-fields.js'

type Path = readonly (string | number)[]

/** A schema that stamps the time differs from its own output only if the clock ticks between the two parses. */
const COMPARISONS_MAX = 5

/**
 * An update parses a row that has been parsed before. A transform from euros to cents would multiply the price each time.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the schema changes its own output.
 */
export function expectRepeatable(layout: TableLayout, { changed, parsed }: { changed: unknown; parsed: AnyRow }): void {
  let field = fieldChangedAgain(layout, parsed)
  for (let count = 1; field !== undefined && count < COMPARISONS_MAX; count++)
    field = fieldChangedAgain(layout, layout.parse(changed))
  if (field === undefined) return
  const problem = `the schema of table ${layout.name} would change the field ${field} again with every update`
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${problem}; remove its transform, and convert the value before you write it`,
  )
}

function fieldChangedAgain(layout: TableLayout, parsed: AnyRow): string | undefined {
  const again = tryParse(layout, parsed)
  // A schema that refuses its own output cannot transform it twice.
  if (again === null || again instanceof ValidationError) return undefined
  return Object.keys(parsed).find((name) => !isDeepStrictEqual(parsed[name], again[name]))
}

/**
 * Reads return rows as they are stored, so a field that the schema has gained would be undefined despite its type.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the row lacks a field that is required or has a default.
 */
export function expectNoMissingField(layout: TableLayout, row: AnyRow): void {
  const parsed = tryParse(layout, row)
  if (parsed === null) return
  const paths =
    parsed instanceof ValidationError
      ? parsed.issues.map(({ path }) => path).filter((path) => !mayRemove(layout.schema!, row, path))
      : [...definedPaths(parsed)]
  const missing = paths.find((path) => valueAt(row, path) === undefined)
  if (missing === undefined) return
  const problem = `the row ${formatRowKey(layout.primaryKeyOf(row))} of table ${layout.name} lacks the field ${missing.join('.')}`
  const advice = 'reads do not apply the schema, so make the field optional, or update all rows before you call migrate'
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

/**
 * Returns what the schema makes of a stored row, or null if it refuses the row. An update may be adding a field that has
 * become required, so missing fields are taken from its result, `changed`.
 */
export function parseStoredRow(
  layout: TableLayout,
  { stored, changed }: { stored: AnyRow; changed: AnyRow },
): AnyRow | null {
  const parsed = tryParse(layout, copyOf(stored))
  if (!(parsed instanceof ValidationError)) return parsed
  const completed = copyOf(stored)
  for (const { path } of parsed.issues) {
    const parent = valueAt(completed, path.slice(0, -1))
    if (isFields(parent) && valueAt(stored, path) === undefined)
      Reflect.set(parent, path.at(-1)!, valueAt(changed, path))
  }
  const again = tryParse(layout, completed)
  return again instanceof ValidationError ? null : again
}

/** Whether a transform may have removed the field at `path` from a stored value, as one that renames it does. */
function mayRemove(schema: Schema, stored: unknown, path: Path): boolean {
  const parts = partsOf(schema)
  if (parts.kind === 'opaque') return mayTransform(schema)
  if (parts.kind === 'wrapper') return mayRemove(parts.inner, stored, path)
  const [name, ...rest] = path
  if (name === undefined || !Object.hasOwn(Object(stored), name)) return false
  const inner = parts.kind === 'array' ? parts.item : parts.fields[name]
  return inner !== undefined && mayRemove(inner, Object(stored)[name], rest)
}

/** Returns null if the schema throws, as a transform may when it gets its own output. */
function tryParse(layout: TableLayout, row: AnyRow): AnyRow | ValidationError | null {
  try {
    return layout.parse(row)
  } catch (error) {
    return error instanceof ValidationError ? error : null
  }
}

function* definedPaths(value: unknown, path: Path = []): Generator<Path> {
  if (value !== undefined) yield path
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return
  for (const [name, inner] of Object.entries(value)) yield* definedPaths(inner, [...path, name])
}

function valueAt(row: AnyRow, path: Path): unknown {
  return path.reduce<unknown>((value, name) => (value instanceof Map ? value.get(name) : Object(value)[name]), row)
}
