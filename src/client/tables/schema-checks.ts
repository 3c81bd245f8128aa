/** Finds the two ways in which a schema that suits new rows can be wrong for stored ones. */
import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../common/base/errors.js'
import { ValidationError } from '../../common/base/schema.js'
import { formatRowKey } from './errors.js'
import type { AnyRow, TableLayout } from './layout.js'

type Path = readonly (string | number)[]

/**
 * An update parses a row that has been parsed before. A transform from euros to cents would multiply the price each time.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the schema changes its own output.
 */
export function expectRepeatable(layout: TableLayout, parsed: AnyRow): void {
  const again = tryParse(layout, parsed)
  // A schema that refuses its own output cannot transform it twice.
  if (again instanceof ValidationError) return
  const field = Object.keys(parsed).find((name) => !isDeepStrictEqual(parsed[name], again[name]))
  if (field === undefined) return
  const problem = `the schema of table ${layout.name} would change the field ${field} again with every update`
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    `${problem}; remove its transform, and convert the value before you write it`,
  )
}

/**
 * Reads return rows as they are stored, so a field that the schema has gained would be undefined despite its type.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the row lacks a field that is required or has a default.
 */
export function expectNoMissingField(layout: TableLayout, row: AnyRow): void {
  const parsed = tryParse(layout, row)
  const paths = parsed instanceof ValidationError ? parsed.issues.map(({ path }) => path) : [...definedPaths(parsed)]
  const missing = paths.find((path) => valueAt(row, path) === undefined)
  if (missing === undefined) return
  const problem = `the row ${formatRowKey(layout.keyOf(row))} of table ${layout.name} lacks the field ${missing.join('.')}`
  const advice = 'reads do not apply the schema, so make the field optional, or update all rows before you call migrate'
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

function tryParse(layout: TableLayout, row: AnyRow): AnyRow | ValidationError {
  try {
    return layout.parse(row)
  } catch (error) {
    if (error instanceof ValidationError) return error
    throw error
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
