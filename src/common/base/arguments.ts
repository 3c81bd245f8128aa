import { bestEffort } from './best-effort.js'
import { HoldfastError } from './errors.js'
import { isTemporalInstant } from './instant.js'
import { classTagOf, isTemporalDuration } from './parse-duration.js'

const isString = (value: unknown) => typeof value === 'string'
const isStrings = (value: unknown) => Array.isArray(value) && value.every(isString)

const isObject = (value: unknown) => typeof value === 'object' && value !== null && !Array.isArray(value)

/** Returns undefined if `valueOf` throws, as that of a `Temporal` object does, so that the error names the argument. */
const primitiveOf = (value: unknown) => bestEffort(() => value?.valueOf())

/** Type checks for arguments of the public API, keyed by the description that error messages use. */
const kinds = {
  'a string': isString,
  'a number': (value: unknown) => Number.isFinite(value),
  'a whole number': (value: unknown) => Number.isSafeInteger(value) && (value as number) >= 0,
  'a positive integer': (value: unknown) => Number.isSafeInteger(value) && (value as number) >= 1,
  'true or false': (value: unknown) => typeof value === 'boolean',
  'a string or an object': (value: unknown) => isString(value) || isObject(value),
  'a string or a number': (value: unknown) => isString(value) || Number.isFinite(value),
  'a string or a function': (value: unknown) => isString(value) || typeof value === 'function',
  'a string or null': (value: unknown) => isString(value) || value === null,
  // Checks only the type. `durationMs` parses the value and checks its bounds.
  'a duration': (value: unknown): boolean => isString(value) || typeof value === 'number' || isTemporalDuration(value),
  "a duration or 'forever'": (value: unknown) => isString(value) || Number.isFinite(value) || isTemporalDuration(value),
  'a duration or a Date': (value: unknown) =>
    isString(value) || isTemporalDuration(value) || isTemporalInstant(value) || typeof primitiveOf(value) === 'number',
  'a number or a Date': (value: unknown) => isTemporalInstant(value) || Number.isFinite(primitiveOf(value)),
  'an array': (value: unknown) => Array.isArray(value),
  'an array of strings': isStrings,
  'a string or an array': (value: unknown) => isString(value) || Array.isArray(value),
  'host:port or an array of these': (value: unknown) => isString(value) || isStrings(value),
  'an object': isObject,
  'an object or an array': (value: unknown) => isObject(value) || Array.isArray(value),
  'a function': (value: unknown) => typeof value === 'function',
  'a function or an object': (value: unknown) => typeof value === 'function' || isObject(value),
  'an object with debug, info, warn and error methods': (value: unknown) =>
    ['debug', 'info', 'warn', 'error'].every((level) => typeof Object(value)[level] === 'function'),
  // Duck-typed: test runners such as Jest supply an AbortSignal class of their own.
  'an AbortSignal': (value: unknown) => typeof (value as AbortSignal | null)?.addEventListener === 'function',
}

type Kind = keyof typeof kinds
/** The expected type of an argument. The suffix 'or undefined' also allows undefined. */
export type ExpectedType = Kind | `${Kind} or undefined`

/** The test for each `ExpectedType`. */
const CHECKS = new Map<string, (value: unknown) => boolean>()
for (const [kind, isOfKind] of Object.entries(kinds)) {
  CHECKS.set(kind, isOfKind)
  CHECKS.set(`${kind} or undefined`, (value) => value === undefined || isOfKind(value))
}

/** Error messages truncate an invalid value to this many characters. */
const FORMATTED_LENGTH_MAX = 100

/**
 * Validates the type of one argument.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`, naming the argument, its value and the expected type.
 */
export function expectArgument(name: string, value: unknown, expected: ExpectedType): void {
  if (!CHECKS.get(expected)!(value)) throw invalidArgument(name, value, expected)
}

/** Validates the type of each option. Unknown names are rejected, so that a typo is never silently ignored. */
export function expectOptions(options: unknown, expected: Readonly<Record<string, ExpectedType>>): void {
  if (!canBeOptions(options)) throw invalidArgument('the options', options, 'an object with named options')
  const values = options as Readonly<Record<string, unknown>>
  const names = Object.keys(expected)
  expectOptionNames(options, names)
  for (const name of names) expectArgument(name, values[name], expected[name]!)
}

/** Checks only the names. A call whose options are validated in several parts begins with this, so that it lists all. */
export function expectOptionNames(options: object, names: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown === undefined) return
  const message = `there is no option ${JSON.stringify(unknown)}; expected ${names.join(', ')}`
  throw new HoldfastError('INVALID_ARGUMENT', message)
}

/** A time, duration, collection or byte array in place of the options is misplaced data, although it may have no unknown field. */
export function canBeOptions(value: unknown): value is object {
  if (!isObject(value)) return false
  const tag = classTagOf(value)
  if (typeof tag === 'string' && tag.startsWith('Temporal.')) return false
  return !(value instanceof Date || value instanceof Map || value instanceof Set || ArrayBuffer.isView(value))
}

/** Common values for the `advice` parameter of {@link expectNoExtraArguments}. */
export const ONE_VALUE = 'it takes one value, so pass an object with several fields'
export const ONE_ID = 'it takes one id, so join several parts into one string'
export const ONE_OPTIONS_OBJECT = 'put all settings into its one options object'

/**
 * Rejects the arguments that follow a call's last parameter, because they would be dropped. The compiler does so too, but
 * `holdfast dev` and most test runners do not check types. What `map` and `forEach` pass to a callback is allowed.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`, naming the first such argument.
 */
export function expectNoExtraArguments(call: string, extra: readonly unknown[], advice: string): void {
  if (extra.length === 0) return
  const dropped = extra.find((value) => value !== undefined)
  if (dropped === undefined || isKeyAndCollection(extra)) return
  throw new HoldfastError('INVALID_ARGUMENT', `${call} got the extra argument ${formatArgument(dropped)}; ${advice}`)
}

function isKeyAndCollection([key, collection, ...others]: readonly unknown[]): boolean {
  if (others.length > 0) return false
  if (Array.isArray(collection)) return typeof key === 'number' && key in collection
  return (collection instanceof Map || collection instanceof Set) && collection.has(key)
}

/** Creates the error "NAME is VALUE; expected EXPECTED". */
export function invalidArgument(name: string, value: unknown, expected: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `${name} is ${formatArgument(value)}; expected ${expected}`)
}

/** Like {@link invalidArgument}, for a well-formed value that names something that does not exist. */
export function notFound(name: string, value: unknown, expected: string): HoldfastError {
  return new HoldfastError('NOT_FOUND', `${name} is ${formatArgument(value)}; expected ${expected}`)
}

/** Formats any value for an error message, truncated. */
export function formatArgument(value: unknown): string {
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'bigint') return `${value}n`
  const text = typeof value === 'object' || typeof value === 'string' ? jsonOf(value) : String(value)
  return text.length > FORMATTED_LENGTH_MAX ? `${text.slice(0, FORMATTED_LENGTH_MAX)}…` : text
}

function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? 'an object'
  } catch {
    return 'an object'
  }
}
