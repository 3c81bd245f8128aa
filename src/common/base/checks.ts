/** A predicate on the shape of untrusted data. The combinators in this file build validators for decoded messages. */
export type Validator = (value: unknown) => boolean

export const isCount: Validator = (value) => Number.isSafeInteger(value) && (value as number) >= 0

export function exactly(expected: unknown): Validator {
  return (value) => value === expected
}

export function anyOf(...checks: readonly Validator[]): Validator {
  // This runs for each optional field of each frame, and `some` would allocate a closure.
  return (value) => {
    for (let at = 0; at < checks.length; at++) if (checks[at]!(value)) return true
    return false
  }
}

export function listOf(check: Validator): Validator {
  return (value) => Array.isArray(value) && value.every((item) => check(item))
}

export function tupleOf(...checks: readonly Validator[]): Validator {
  return (value) =>
    Array.isArray(value) && value.length === checks.length && checks.every((check, index) => check(value[index]))
}

/** Matches a plain object that has only these fields. A missing field is checked as undefined. */
export function objectOf(fields: Readonly<Record<string, Validator>>): Validator {
  const names = Object.keys(fields)
  return (value) =>
    (value as object | null | undefined)?.constructor === Object &&
    names.every((name) => fields[name]!((value as Record<string, unknown>)[name])) &&
    Object.keys(value as object).every((name) => Object.hasOwn(fields, name))
}

export const isString: Validator = (value) => typeof value === 'string'
export const isNumber: Validator = (value) => typeof value === 'number'
export const isBoolean: Validator = (value) => typeof value === 'boolean'

export function optional(check: Validator): Validator {
  return anyOf(exactly(undefined), check)
}

export function orNull(check: Validator): Validator {
  return anyOf(exactly(null), check)
}

export function countUpTo(max: number): Validator {
  return (value) => isCount(value) && (value as number) <= max
}

/** Matches a plain object with any names, whose values all pass. */
export function recordOf(check: Validator): Validator {
  return (value) => isPlain(value) && Object.values(value).every((item) => check(item))
}

/** Like `objectOf`, but allows other fields, which a later release may have stored. */
export function withFields(fields: Readonly<Record<string, Validator>>): Validator {
  const checks = Object.entries(fields)
  return (value) => isPlain(value) && checks.every(([name, check]) => check(value[name]))
}

/** Whether a decoded value has at most so many levels of objects, arrays, maps and sets. */
export function isWithinDepth(value: unknown, depthMax: number): boolean {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return true
  const items = value instanceof Map || value instanceof Set ? [...value] : Object.values(value)
  return depthMax > 0 && items.every((item) => isWithinDepth(item, depthMax - 1))
}

function isPlain(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
