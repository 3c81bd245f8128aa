/** Evaluates the paths of an index, such as `bids.user`, in a state. */
import { invalidArgument } from '../../../../common/base/arguments.js'
import { isRecord } from '../values/equality.js'
import type { Collection } from './types.js'

const ONE_COLLECTION = 'at most one array, set or map in `on`, and none within a path of `include`'

/** Where following a path has stopped: at its end, or at a collection, to whose items the `rest` applies. */
interface Stop {
  readonly value: unknown
  readonly rest: readonly string[]
}

export function isCollection(value: unknown): value is Collection {
  return Array.isArray(value) || value instanceof Set || value instanceof Map
}

/**
 * Yields the values of the fields. If no field leads to an array, set or map, it yields once. Otherwise it yields once
 * for each item of that collection. For the fields `['status', 'bids.user']`, it might yield `['open', 'ann']` and
 * `['open', 'bob']`.
 */
export function* valuesAt(state: unknown, fields: readonly string[]): Generator<unknown[]> {
  const stops = fields.map((field) => follow(state, field.split('.')))
  const values = stops.map(({ value }) => value)
  const [collection, another] = new Set(values.filter(isCollection))
  if (another !== undefined) throw invalidArgument('the list of fields', fields, ONE_COLLECTION)
  if (collection === undefined) return yield values
  for (const [key, item] of collection.entries()) {
    yield stops.map(({ value, rest }, at) => {
      if (value !== collection) return value
      // A path that ends at a map indexes its keys. A longer one continues in its values.
      return rest.length === 0 && collection instanceof Map ? key : endOf(follow(item, rest), fields[at]!)
    })
  }
}

/** Returns the value at a path that crosses no collection. */
export function valueAt(state: unknown, field: string): unknown {
  return endOf(follow(state, field.split('.')), field)
}

function endOf({ value, rest }: Stop, field: string): unknown {
  if (rest.length > 0) throw invalidArgument('the path', field, ONE_COLLECTION)
  return value
}

function follow(from: unknown, names: readonly string[]): Stop {
  let value = from
  for (const [at, name] of names.entries()) {
    if (isCollection(value)) return { value, rest: names.slice(at) }
    value = isRecord(value) && Object.hasOwn(value, name) ? value[name] : undefined
  }
  return { value, rest: [] }
}
