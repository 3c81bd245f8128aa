/** A predicate on the shape of untrusted data. The combinators in this file build validators for decoded messages. */
export type Validator = (value: unknown) => boolean

export const isCount: Validator = (value) => Number.isSafeInteger(value) && (value as number) >= 0

export function exactly(expected: unknown): Validator {
  return (value) => value === expected
}

export function anyOf(...checks: readonly Validator[]): Validator {
  return (value) => checks.some((check) => check(value))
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
  const checks = Object.entries(fields)
  return (value) =>
    (value as object | null | undefined)?.constructor === Object &&
    checks.every(([name, check]) => check((value as Record<string, unknown>)[name])) &&
    Object.keys(value as object).every((name) => Object.hasOwn(fields, name))
}
