/**
 * Immutable copies with structural sharing. A tick changes plain objects, because a proxy would be too slow. Views,
 * checkpoints and diffs work on a frozen copy instead, whose unchanged parts are those of the copy before it.
 */
import { expectStorablePart, isMap, isPlain, isSet } from '../../../../client/data/encodable.js'
import { isEqualValue, isRecord } from '../equality.js'
import { createObjectTags } from '../isolation/object-tags.js'
import { expectUnsharedPart, type Owner } from '../isolation/shared-objects.js'
import { isObject, stateError } from '../isolation/state-proxy.js'
import { cloneValue, encodeStrictly } from '../values.js'

type Properties = Record<string, unknown>

/** This is below the limit of the codec, which leaves room for a checkpoint or a patch around the value. */
export const DEPTH_MAX = 100
const NO_ITEMS: readonly unknown[] = []
const REFUSED_METHOD = {
  value() {
    throw stateError('it tried to change a read-only map or set; work on a copy')
  },
}
/** `Object.freeze` does not protect the contents of a map or set. */
const READ_ONLY_METHODS = { set: REFUSED_METHOD, add: REFUSED_METHOD, delete: REFUSED_METHOD, clear: REFUSED_METHOD }

/** Marks the frozen copies. The tag is false if a copy contains a date or bytes, which cannot be frozen. */
const immutability = createObjectTags<boolean>()

/**
 * Returns a frozen copy of a value. Parts that equal those of `previous`, an earlier copy, are shared with it. So the
 * result is `previous` itself if nothing has changed.
 *
 * @param what - Names the value if it may contain objects that other entities use, which are then checked for changes.
 * @throws HoldfastError `INVALID_ARGUMENT` if the value cannot be stored.
 */
export function freeze<T>(value: T, previous?: unknown, what?: string): T {
  return new Freezer(value, what).visit(value, previous, 0) as T
}

/** Returns a frozen copy in a form that user code cannot damage. Only its dates and bytes have to be copied again. */
export function lend<T>(frozen: T): T {
  return isObject(frozen) && immutability.get(frozen) !== true ? freeze(frozen) : frozen
}

/** Throws if `part` cannot be stored. Encoding `root` then gives the same error, but with the path to the part. */
export function expectStorable(part: unknown, root: unknown): void {
  try {
    expectStorablePart(part, [''])
  } catch (error) {
    encodeStrictly(root)
    throw error
  }
}

export function tooDeepError(): Error {
  return stateError(`a value is nested over ${DEPTH_MAX} deep, or contains itself`)
}

class Freezer {
  readonly #root: unknown
  readonly #what: string | undefined
  readonly #owner: Owner = Symbol()
  /** The number of dates and byte arrays so far. */
  #leaves = 0

  constructor(root: unknown, what: string | undefined) {
    this.#root = root
    this.#what = what
  }

  visit(value: unknown, previous: unknown, depth: number): unknown {
    if (!isObject(value)) {
      if (typeof value !== 'number' && value !== previous) expectStorable(value, this.#root)
      return value
    }
    const isImmutable = immutability.get(value)
    if (isImmutable === true) return value
    if (depth > DEPTH_MAX) throw tooDeepError()
    if (isImmutable === undefined && this.#what !== undefined) expectUnsharedPart(this.#what, value, this.#owner)
    const leavesBefore = this.#leaves
    const copy = this.#copy(value, previous, depth + 1)
    if (copy === previous || copy instanceof Date || copy instanceof Uint8Array) return copy
    immutability.add(copy, this.#leaves === leavesBefore)
    return Object.freeze(copy)
  }

  #copy(value: object, previous: unknown, depth: number): object {
    if (Array.isArray(value)) return this.#array(value, Array.isArray(previous) ? previous : null, depth)
    if (Object.getPrototypeOf(value) === Object.prototype || isPlain(value))
      return this.#record(value as Properties, isRecord(previous) ? previous : null, depth)
    if (isMap(value)) return this.#map(value, previous instanceof Map ? previous : null, depth)
    if (isSet(value)) return this.#set(value, previous instanceof Set ? previous : null, depth)
    // Only dates and bytes pass this check.
    expectStorable(value, this.#root)
    this.#leaves++
    return isEqualValue(previous, value) ? (previous as object) : cloneValue(value)
  }

  #array(value: readonly unknown[], previous: readonly unknown[] | null, depth: number): readonly unknown[] {
    const items: unknown[] = []
    let isSame = previous?.length === value.length
    for (let at = 0; at < value.length; at++) {
      // This finds a hole, and also ends the visit of a huge sparse array.
      if (value[at] === undefined && !(at in value)) expectStorable(value, this.#root)
      const old = (previous ?? NO_ITEMS)[at]
      const item = this.visit(value[at], old, depth)
      isSame &&= Object.is(item, old)
      items.push(item)
    }
    return isSame ? previous! : items
  }

  #record(value: Properties, previous: Properties | null, depth: number): object {
    if (previous !== null && isSameFlatRecord(value, previous)) return previous
    const names = Object.keys(value)
    const isSameShape = previous !== null && hasSameItems(names, Object.keys(previous))
    if (!isSameShape) expectStorable(value, this.#root)
    const parts: unknown[] = []
    let isSame = isSameShape
    for (const name of names) {
      const old = isSameShape || (previous !== null && Object.hasOwn(previous, name)) ? previous![name] : undefined
      const part = this.visit(value[name], old, depth)
      isSame &&= Object.is(part, old)
      parts.push(part)
    }
    if (isSame) return previous!
    const copy: Properties = {}
    for (let at = 0; at < names.length; at++) copy[names[at]!] = parts[at]
    return copy
  }

  #map(value: Map<unknown, unknown>, previous: Map<unknown, unknown> | null, depth: number): object {
    let isSame = previous !== null && hasSameItems([...value.keys()], [...previous.keys()])
    if (!isSame) this.#expectStorableKeys(value, depth)
    const copy = new Map<unknown, unknown>()
    for (const [key, inner] of value) {
      const old = previous?.get(key)
      const part = this.visit(inner, old, depth)
      isSame &&= Object.is(part, old)
      copy.set(key, part)
    }
    return isSame ? previous! : Object.defineProperties(copy, READ_ONLY_METHODS)
  }

  #set(value: Set<unknown>, previous: Set<unknown> | null, depth: number): object {
    if (previous !== null && hasSameItems([...value], [...previous])) return previous
    this.#expectStorableKeys(value, depth)
    return Object.defineProperties(new Set(value), READ_ONLY_METHODS)
  }

  #expectStorableKeys(collection: Map<unknown, unknown> | Set<unknown>, depth: number): void {
    expectStorable(collection, this.#root)
    for (const key of collection.keys()) this.visit(key, undefined, depth)
  }
}

/** A shortcut for the most common object of a live state: one that has only primitives, and has not changed. */
function isSameFlatRecord(value: Properties, previous: Properties): boolean {
  const names = Object.keys(previous)
  let count = 0
  for (const name in value) {
    if (name !== names[count] || !Object.is(value[name], previous[name])) return false
    count++
  }
  return count === names.length
}

function hasSameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (!Object.is(a[at], b[at])) return false
  return true
}
