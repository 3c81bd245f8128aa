/** What the indexes of tables and of entities share: their names, the values that can be keys, and their queries. */
import { expectOptions, formatArgument, invalidArgument } from './arguments.js'
import { HoldfastError } from './errors.js'
import type { Key } from './ids.js'
import { encodeTuple, type TupleElement } from './tuple.js'

export const PAGE_ROWS = 100
/** A table reads a page in one transaction, where each row can cause a conflict. */
const PAGE_ROWS_MAX = 500
const NAME = /^[A-Za-z][\w.-]{0,63}$/

/** A `RowQuery` with its types erased. */
export interface AnyQuery {
  readonly prefix?: readonly unknown[]
  readonly start?: readonly unknown[]
  readonly end?: readonly unknown[]
  readonly reverse?: boolean | undefined
  readonly limit?: number
  readonly cursor?: string | null | undefined
}

export interface BoundedSpan {
  readonly start: Key
  readonly end: Key
}

/** A string with half of a surrogate pair has no UTF-8 form, so it cannot be a key. Cutting an emoji leaves one. */
export class IllFormedTextError extends HoldfastError {
  constructor(field: string, text: string) {
    const problem = `the field ${field} is ${formatArgument(text)}, which has half of a surrogate pair`
    super('INVALID_ARGUMENT', `${problem}; expected whole characters, as toWellFormed() returns them`)
  }
}

/** Validates the name of a table or an index. */
export function expectIdentifier(what: string, name: unknown): void {
  if (typeof name === 'string' && NAME.test(name)) return
  throw invalidArgument(what, name, 'a letter, followed by up to 63 letters, digits, dots, dashes or underscores')
}

export function fieldList(what: string, fields: readonly string[]): readonly string[] {
  if (fields.length > 0 && new Set(fields).size === fields.length) return [...fields]
  throw invalidArgument(what, fields, 'one or more different field names')
}

/** Whether these values of an index's fields have no entry in it. */
export function hasMissingValue(values: readonly unknown[]): boolean {
  return values.some((value) => value === null || value === undefined)
}

/** Converts the values of `fields`, or with `isPrefix` those of the leading fields, to elements of a key. */
export function keyValues(
  fields: readonly string[],
  values: unknown,
  { isPrefix = false, owner = '' } = {},
): TupleElement[] {
  if (!Array.isArray(values) || values.length > fields.length || (values.length < fields.length && !isPrefix))
    throw invalidArgument(
      `the key${owner && ` of ${owner}`}`,
      values,
      `an array with ${isPrefix ? 'leading' : 'the'} values of ${fields.join(', ')}`,
    )
  return fields.slice(0, values.length).map((field, at) => {
    const value: unknown = values[at]
    const element = isDate(value) ? value.getTime() : value
    if (isKeyElement(element)) return element
    if (typeof value === 'string') throw new IllFormedTextError(field, value)
    const subject = owner === '' ? `the field ${field}` : `the field ${field} in a key of ${owner}`
    throw invalidArgument(subject, value, 'a string, number, bigint, boolean, Date, Uint8Array or tuple')
  })
}

/** As for a scan of keys, an explicit undefined is refused where ignoring it would select more rows. */
export function checkQuery(query: AnyQuery): void {
  const bound = (name: string) => (name in Object(query) ? 'an array' : 'an array or undefined')
  expectOptions(query?.cursor === null ? { ...query, cursor: undefined } : query, {
    prefix: bound('prefix'),
    start: bound('start'),
    end: bound('end'),
    reverse: 'true or false or undefined',
    limit: 'limit' in Object(query) ? 'a positive integer' : 'a positive integer or undefined',
    cursor: 'a string or undefined',
  })
}

/** Validates the query of a page, and returns the page's size. */
export function pageLimitOf(query: AnyQuery): number {
  checkQuery(query)
  const { limit = PAGE_ROWS } = query
  if (limit > PAGE_ROWS_MAX) throw invalidArgument('limit', limit, `at most ${PAGE_ROWS_MAX} for a page`)
  return limit
}

/**
 * Returns the keys within all bounds of a query. `spanOf` returns the keys that begin with some values.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a bound outside the prefix, which would select all of its rows or none.
 */
export function querySpan(
  { prefix = [], start = [], end }: AnyQuery,
  spanOf: (values: unknown) => BoundedSpan,
): BoundedSpan {
  const within = spanOf(prefix)
  const boundKeyOf = (name: string, bound: readonly unknown[]): Key => {
    const key = spanOf(bound).start
    if (key >= within.start && key < within.end) return key
    throw invalidArgument(name, bound, `values that begin with the prefix, as in ${name}: [...prefix, value]`)
  }
  const from = start.length === 0 ? within.start : boundKeyOf('start', start)
  const to = end === undefined ? within.end : boundKeyOf('end', end)
  if (from > to) throw invalidArgument('start', start, 'values below end; for descending order use reverse')
  return { start: from, end: to }
}

/** Unlike `instanceof`, this also recognizes a date of another realm. */
function isDate(value: unknown): value is Date {
  return typeof value === 'object' && Object.prototype.toString.call(value) === '[object Date]'
}

export function isKeyElement(value: unknown): value is TupleElement {
  if (typeof value === 'string') return value.isWellFormed()
  if (typeof value === 'number') return !Number.isNaN(value)
  try {
    encodeTuple([value as TupleElement])
    return value !== null
  } catch {
    return false
  }
}
