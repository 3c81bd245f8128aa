/**
 * Turns a stored failure back into an `Error`, so that a `catch` block in another process can treat it like the
 * original.
 */

import { isRecord } from '../../entity/values/equality.js'
import { cloneValue } from '../../entity/values/values.js'
import type { TaskFailure } from '../api/types.js'
import { impliedClassNames, setClassNames } from './error-classes.js'
import { OMITTED_FIELDS } from './error-details.js'

/** The inverse of `describeFailure`. A thrown value that was not an error becomes one, with the same fields. */
export function rebuildError(failure: TaskFailure): Error {
  const { name, message, code, status, stack, cause, value } = failure
  const { classes = impliedClassNames(name), markers = [], fields = isRecord(value) ? value : {} } = failure
  const error = new Error(message, cause && { cause: rebuildThrown(cause) })
  setClassNames(error, classes)
  defineHidden(error, 'name', name)
  error.stack = stack === undefined ? `${name}: ${message}` : `${name}: ${message}\n${stack}`
  if (name === 'SuppressedError') defineSuppressed(error, failure)
  else if (failure.errors !== undefined || failure.omittedErrors !== undefined || classes.includes('AggregateError'))
    defineHidden(error, 'errors', rebuildMembers(failure))
  Object.assign(error, code !== undefined && { code }, status !== undefined && { status }, cloneValue(fields))
  for (const marker of markers) defineHidden(error, Symbol.for(marker), true)
  defineOmittedFields(error, failure.omittedFields ?? [])
  return error
}

/** Defines a property that is not enumerable, like an error's own `message`. */
export function defineHidden(error: Error, key: PropertyKey, value: unknown): void {
  Object.defineProperty(error, key, { value, writable: true, configurable: true })
}

/** Rebuilds a cause or a member. If it was plain data instead of an error, it is returned as that. */
function rebuildThrown(failure: TaskFailure): unknown {
  return 'value' in failure ? cloneValue(failure.value) : rebuildError(failure)
}

/**
 * Rebuilds the `errors` of an `AggregateError`. Empty slots stand for those that were not stored, so the length is
 * right.
 */
function rebuildMembers({ errors = [], omittedErrors = 0 }: TaskFailure): unknown[] {
  const members = errors.map(rebuildThrown)
  members.length += omittedErrors
  return members
}

/** Defines the two errors of a `SuppressedError`. If only one was stored, it is unknown which, so both stay undefined. */
function defineSuppressed(error: Error, { errors = [] }: TaskFailure): void {
  const [later, earlier] = errors
  if (later === undefined || earlier === undefined) return
  defineHidden(error, 'error', rebuildThrown(later))
  defineHidden(error, 'suppressed', rebuildThrown(earlier))
}

/**
 * Defines the fields that could not be stored. Reading one throws, because `error.response?.status === 402` would
 * otherwise silently be false.
 */
function defineOmittedFields(error: Error, names: readonly string[]): void {
  defineHidden(error, OMITTED_FIELDS, names)
  for (const name of names) {
    const get = () => {
      const problem = `the field ${name} of this ${error.name} was not stored, because it is too large or not plain data`
      throw new TypeError(`${problem}; catch the error inside the step, and return or throw the part that you need`)
    }
    Object.defineProperty(error, name, { get, set: (value) => defineHidden(error, name, value), configurable: true })
  }
}
