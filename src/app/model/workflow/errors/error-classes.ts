/** Lets `instanceof` recognize an error that was stored, and then rebuilt in another process (decision 0124). */
import { HoldfastError } from '../../../../common/base/errors.js'
import { RejectedError } from '../../entity/outcome.js'
import { NonRetryableError, RetryAfter, SkipBranch } from '../api/task.js'

/** The classes that every process has. */
const KNOWN_CLASSES = new Map<string, { readonly prototype: object }>(
  Object.entries({
    ...{ AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError },
    ...{ HoldfastError, NonRetryableError, RejectedError, RetryAfter, SkipBranch },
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
  // A class cannot be looked up by its name. But all subclasses inherit this hook, to which `instanceof` passes them.
  for (const base of [Error, DOMException]) {
    if (Object.hasOwn(base, Symbol.hasInstance)) continue
    Reflect.defineProperty(base, Symbol.hasInstance, { value: hasInstance, configurable: true })
  }
}

/** Works like the ordinary `instanceof`, except for a rebuilt error, which also gets the methods of a class that matches. */
function hasInstance(this: { readonly prototype?: object }, value: unknown): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, CLASS_NAMES)) return false
  const { prototype = null } = this
  const wanted = namesFrom(prototype)
  const isMatch = wanted.length > 0 && classNamesOf(value).slice(-wanted.length).join() === wanted.join()
  if (isMatch) Reflect.setPrototypeOf(value, prototype)
  return isMatch
}

function namesFrom(first: object | null): string[] {
  const names: string[] = []
  for (let prototype = first; prototype !== null; prototype = Object.getPrototypeOf(prototype)) {
    const name = String(prototype.constructor?.name)
    if (name === 'Error' || name === 'Object' || names.length === CLASSES_MAX) break
    names.push(name.slice(0, NAME_LENGTH_MAX).toWellFormed())
  }
  return names
}
