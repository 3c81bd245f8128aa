/**
 * Makes the value of a watched view read-only. The next change is applied to that value, so a modification by user code
 * would corrupt all later ones. This file imports nothing, so that browsers can use it.
 */

function refuseChange(): never {
  throw new TypeError('cannot change a read-only map, set or date; work on a copy')
}

function refusing(methods: readonly string[]): PropertyDescriptorMap {
  return Object.fromEntries(methods.map((name) => [name, { value: refuseChange }]))
}

function getOrRefuse(this: Map<unknown, unknown>, key: unknown): unknown {
  return this.has(key) ? this.get(key) : refuseChange()
}

const SET_METHODS = refusing(['add', 'delete', 'clear'])
const MAP_METHODS = {
  ...refusing(['set', 'delete', 'clear']),
  getOrInsert: { value: getOrRefuse },
  getOrInsertComputed: { value: getOrRefuse },
}
const DATE_FIELDS = ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds', 'Milliseconds']
const DATE_METHODS = refusing(['setTime', 'setYear', ...DATE_FIELDS.flatMap((name) => [`set${name}`, `setUTC${name}`])])

/** Like `Object.freeze`, but it also protects the contents of a map, set or date. */
export function freezeShallowly<T extends object>(value: T): T {
  if (value instanceof Map) Object.defineProperties(value, MAP_METHODS)
  else if (value instanceof Set) Object.defineProperties(value, SET_METHODS)
  else if (value instanceof Date) Object.defineProperties(value, DATE_METHODS)
  return Object.freeze(value)
}

/**
 * Returns a form of a value through which user code cannot change it. That is normally the value itself, frozen at every
 * depth, and parts that an earlier call has frozen are skipped. Bytes cannot be frozen, so they and the containers around
 * them are copied.
 */
export function readOnly<T>(value: T): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value
  // A Buffer's own `slice` would not copy it.
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value) as T
  const parts = partsOf(value)
  const safeParts = parts.map(readOnly)
  const hasCopies = safeParts.some((part, at) => !Object.is(part, parts[at]))
  return freezeShallowly(hasCopies ? containerLike(value, keysOf(value), safeParts) : value) as T
}

/** Returns the items of an array, the members of a set, or the values of a map or object, in a new array. */
export function partsOf(container: object): unknown[] {
  if (container instanceof Map) return [...container.values()]
  return Array.isArray(container) || container instanceof Set ? [...container] : Object.values(container)
}

/** Returns the keys of a map or object, in the order of `partsOf`. An array or set has none. */
export function keysOf(container: object): unknown[] | null {
  if (container instanceof Map) return [...container.keys()]
  return Array.isArray(container) || container instanceof Set ? null : Object.keys(container)
}

/** Builds a container of the same type as `model`. It is the inverse of `keysOf` and `partsOf`. */
export function containerLike(model: object, keys: readonly unknown[] | null, parts: unknown[]): object {
  if (keys === null) return model instanceof Set ? new Set(parts) : parts
  const entries = keys.map((key, at) => [key, parts[at]] as const)
  return model instanceof Map ? new Map(entries) : Object.fromEntries(entries)
}
