/**
 * Finds NaN and invalid dates in a state. They come from a missing field or from bad input, and would replace the
 * value from which they were computed.
 */
import { HoldfastError } from '../../../../common/base/errors.js'
import { isRecord } from './equality.js'

export function isInvalidValue(value: unknown): boolean {
  return Number.isNaN(value instanceof Date ? value.getTime() : value)
}

/** Returns a text such as `state.total is NaN`. */
export function describeInvalidValue(place: string, value: unknown): string {
  return `${place} is ${typeof value === 'number' ? 'NaN' : 'an invalid date'}`
}

/** Describes each invalid value inside of `value`, whose name is `place`. */
export function* invalidValuesIn(value: unknown, place: string): Generator<string> {
  if (isInvalidValue(value)) yield describeInvalidValue(place, value)
  if (isRecord(value)) {
    for (const [name, inner] of Object.entries(value)) yield* invalidValuesIn(inner, `${place}.${name}`)
  } else if (Array.isArray(value) || value instanceof Map) {
    for (const [key, inner] of value.entries()) yield* invalidValuesIn(inner, `${place}[${key}]`)
  }
  const hasInvalidKey = (value instanceof Map || value instanceof Set) && value.has(Number.NaN)
  if (hasInvalidKey) yield describeInvalidValue(`a key of ${place}`, Number.NaN)
}

/**
 * Describes an invalid value of `after` if it has more of them than the earlier state had, which `before` returns.
 * Places are not compared, because a stored value may have moved, for example within its array.
 */
export function findNewInvalidValue(after: unknown, place: string, before: () => unknown = () => null): string | null {
  const found = [...invalidValuesIn(after, place)]
  if (found.length === 0) return null
  const earlier = [...invalidValuesIn(before(), place)]
  if (found.length <= earlier.length) return null
  const [added = found[0]!] = new Set(found).difference(new Set(earlier))
  return added
}

/** `problem` comes from `describeInvalidValue`. */
export function invalidValueError(problem: string): HoldfastError {
  const advice = 'if it was computed from a missing field, give that a default with ??. To mean "no value", store null'
  return new HoldfastError('COMMAND_FAILED', `${problem}; ${advice}`)
}
