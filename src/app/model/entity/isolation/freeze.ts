/**
 * Immutable copies with structural sharing. Reducers, and the ticks of a live state, change their state in place.
 * Watched views, checkpoints and diffs work on a frozen copy instead. Its unchanged parts are the very objects of the
 * copy before it, so a comparison can skip them by identity.
 */
import { expectStorablePart, isMap, isPlain, isSet } from '../../../../client/data/encodable.js'
import { hasSameItems } from '../patch/apply-edit.js'
import { freezeShallowly } from '../patch/read-only.js'
import { isEqualValue, isRecord } from '../values/equality.js'
import { cloneValue, encodeStrictly } from '../values/values.js'
import { createObjectTags } from './object-tags.js'
import { expectUnsharedPart, type SharingScope } from './shared-objects.js'
import { isObject, stateError } from './state-proxy.js'

type Properties = Record<string, unknown>

/** This is below the limit of the codec, which leaves room for a checkpoint or a patch around the value. */
export const DEPTH_MAX = 100
const NO_ITEMS: readonly unknown[] = []

/** Marks the frozen copies. The tag is false if a copy contains bytes, which cannot be frozen. */
const immutability = createObjectTags<boolean>()

/**
 * Returns a frozen copy of a value. `previous` is an earlier copy. Any part that has not changed is shared with it. So
 * the result is `previous` itself if nothing has changed.
 *
 * @param what - Pass this for a value from user code, to name it in errors. The copy then fails if the value contains a
 * shared object, such as a module-level constant, that has been changed since it was last seen.
 * @throws HoldfastError `INVALID_ARGUMENT` if the value cannot be stored.
 */
export function freeze<T>(value: T, previous?: unknown, what?: string): T {
  return new Freezer(value, what).visit(value, previous, 0) as T
}

/** Makes a result of `freeze` safe to give to user code. Bytes cannot be frozen, so any that it contains are copied. */
export function lend<T>(frozen: T): T {
  return isObject(frozen) && immutability.get(frozen) !== true ? freeze(frozen) : frozen
}

/**
 * Throws if `part`, which is somewhere inside `root`, cannot be stored. The first check does not know the path to the
 * part. So if it fails, all of `root` is encoded, which throws the same error with the path.
 */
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

/** Recognizes the errors that the engine throws for a change to a frozen object. */
export function isWriteError(error: unknown): error is TypeError {
  return error instanceof TypeError && /read.?only|not extensible|delete property/.test(error.message)
}

class Freezer {
  readonly #root: unknown
  readonly #what: string | undefined
  readonly #scope: SharingScope = Symbol()
  /** The number of byte arrays so far. If it rises while a container is copied, that container holds bytes. */
  #byteArrays = 0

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
    if (isImmutable === undefined && this.#what !== undefined) expectUnsharedPart(this.#what, value, this.#scope)
    const byteArraysBefore = this.#byteArrays
    const copy = this.#copy(value, previous, depth + 1)
    if (copy === previous || copy instanceof Uint8Array) return copy
    immutability.add(copy, this.#byteArrays === byteArraysBefore)
    return freezeShallowly(copy)
  }

  #copy(value: object, previous: unknown, depth: number): object {
    if (Array.isArray(value)) return this.#array(value, Array.isArray(previous) ? previous : null, depth)
    if (Object.getPrototypeOf(value) === Object.prototype || isPlain(value))
      return this.#record(value as Properties, isRecord(previous) ? previous : null, depth)
    if (isMap(value)) return this.#map(value, previous instanceof Map ? previous : null, depth)
    if (isSet(value)) return this.#set(value, previous instanceof Set ? previous : null, depth)
    // Only dates and bytes pass this check.
    expectStorable(value, this.#root)
    if (ArrayBuffer.isView(value)) this.#byteArrays++
    return isEqualValue(previous, value) ? (previous as object) : cloneValue(value)
  }

  #array(value: readonly unknown[], previous: readonly unknown[] | null, depth: number): readonly unknown[] {
    const items: unknown[] = []
    // V8 reads the items of a frozen array slowly, but copies them quickly.
    const oldItems = previous === null ? NO_ITEMS : [...previous]
    const isOldImmutable = previous !== null && immutability.get(previous) === true
    let isSame = previous?.length === value.length
    for (let at = 0; at < value.length; at++) {
      // A hole in an array cannot be stored. Throwing at the first one also keeps this loop from running through a huge
      // sparse array such as `new Array(1e9)`.
      if (value[at] === undefined && !(at in value)) expectStorable(value, this.#root)
      const old = oldItems[at]
      const item = isOldImmutable && Object.is(value[at], old) ? old : this.visit(value[at], old, depth)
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
    return isSame ? previous! : copy
  }

  #set(value: Set<unknown>, previous: Set<unknown> | null, depth: number): object {
    if (previous !== null && hasSameItems([...value], [...previous])) return previous
    this.#expectStorableKeys(value, depth)
    return new Set(value)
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
