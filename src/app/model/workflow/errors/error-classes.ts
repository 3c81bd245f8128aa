/**
 * Lets `instanceof` recognize an error that was stored, and then rebuilt in another process.
 *
 * Only the names of the error's classes are stored, such as `['CardError', 'PaymentError']`. A rebuilt error gets the
 * prototype of the nearest class that this file knows. A user's class cannot be looked up by its name, so this file
 * installs `Error[Symbol.hasInstance]`, which every subclass inherits. For `error instanceof PaymentError`, that hook
 * compares the names of `PaymentError` and its superclasses with the end of the stored list.
 *
 * A list of classes in the workflow's options would avoid the hook, but a class that is missing from it would be a
 * silent mistake. Two classes whose chains of names are equal cannot be told apart.
 */

import { HoldfastError } from '../../../../common/base/errors.js'
import { RejectedError } from '../../entity/calls/outcome.js'
import { NonRetryableError, RetryAfter, SkipBranch } from '../api/task.js'
import { RunOutcomeError } from './run-outcome-error.js'

/** The classes that every process has. */
const KNOWN_CLASSES = new Map<string, { readonly prototype: object }>(
  Object.entries({
    ...{ AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError },
    ...{ HoldfastError, NonRetryableError, RejectedError, RetryAfter, RunOutcomeError, SkipBranch },
  }),
)
/** The property in which a rebuilt error has the names of its classes. All copies of the SDK share it. */
const CLASS_NAMES = Symbol.for('holdfast.errorClasses')
const CLASSES_MAX = 8
const NAME_LENGTH_MAX = 60

/** Returns the names of an error's class and its superclasses, without `Error`. */
export function classNamesOf(error: object): readonly string[] {
  return Reflect.get(error, CLASS_NAMES) ?? namesFrom(Object.getPrototypeOf(error))
}

/** The classes of most errors follow from their names, and so are not stored. */
export function impliedClassNames(errorName: string): readonly string[] {
  return KNOWN_CLASSES.has(errorName) ? [errorName] : []
}

/** Makes a new error an instance of the classes with these names. */
export function setClassNames(error: Error, names: readonly string[]): void {
  const [nearestKnown = Error] = names.flatMap((name) => KNOWN_CLASSES.get(name) ?? [])
  Object.setPrototypeOf(error, nearestKnown.prototype)
  Object.defineProperty(error, CLASS_NAMES, { value: names })
  if (names.every((name) => KNOWN_CLASSES.has(name))) return
  // The error has a user's class, so install the hook, unless that has been done.
  for (const base of [Error, DOMException]) {
    if (Object.hasOwn(base, Symbol.hasInstance)) continue
    Reflect.defineProperty(base, Symbol.hasInstance, { value: hasInstance, configurable: true })
  }
}

/**
 * The hook, whose `this` is the class on the right of `instanceof`. It differs from the ordinary test only for a
 * rebuilt error. If the names match, that error also gets the class's prototype, so that the class's methods work.
 */
function hasInstance(this: { readonly prototype?: object }, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, CLASS_NAMES)) return false
  const { prototype = null } = this
  const wanted = namesFrom(prototype)
  const isMatch = wanted.length > 0 && classNamesOf(value).slice(-wanted.length).join() === wanted.join()
  if (isMatch) Reflect.setPrototypeOf(value, prototype)
  return isMatch
}

/** Returns the class names along a prototype chain, up to but excluding `Error`. */
function namesFrom(first: object | null): string[] {
  const names: string[] = []
  for (let prototype = first; prototype !== null; prototype = Object.getPrototypeOf(prototype)) {
    const name = String(prototype.constructor?.name)
    if (name === 'Error' || name === 'Object' || names.length === CLASSES_MAX) break
    names.push(name.slice(0, NAME_LENGTH_MAX).toWellFormed())
  }
  return names
}
