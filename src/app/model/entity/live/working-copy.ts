/**
 * The mutable form of a live state, which the user's `tick` function changes in place many times a second, without
 * proxies. After each tick, `adopt` makes one pass over it, which validates it and takes ownership of new objects.
 */
import { isMap, isPlain, isSet } from '../../../../client/data/encodable.js'
import { DEPTH_MAX, expectStorable, tooDeepError } from '../isolation/freeze.js'
import { createObjectTags } from '../isolation/object-tags.js'
import { changedConstantError, expectUnsharedPart, type SharingScope } from '../isolation/shared-objects.js'
import { isObject, stateError, targetOf } from '../isolation/state-proxy.js'
import { isInvalidValue } from '../values/invalid-values.js'
import { cloneValue } from '../values/values.js'

type Properties = Record<string, unknown>

/** No header, number or date takes more than this when it is encoded. */
const PART_BYTES_MAX = 16
const NUMBER_BYTES_MAX = 9

/**
 * Marks each object with the `WorkingCopy` that it belongs to, and the last pass that has found it. If one pass finds
 * an object twice, that object is in two places.
 */
const marks = createObjectTags<{ readonly holder: WorkingCopy; pass: number }>()

/**
 * A copy of the live state that ticks may change. Between ticks, its objects form a tree: no object is in two places,
 * and none is shared with the rest of the process. A state that is restored from the store is such a tree too. So a
 * tick behaves the same before and after a restart.
 */
export class WorkingCopy {
  readonly root: object
  /** An upper bound of the encoded size, as of the last `adopt`. */
  bytesMax = 0
  /** Whether a NaN or an invalid date has been found in this copy. */
  hasNaN = false
  readonly #scope: SharingScope
  #pass = 1
  /** The value being visited, from whose root an error describes the path to a part that cannot be stored. */
  #source: object
  /** The objects that the current pass has copied. */
  readonly #copied = new Set<object>()

  /** Copies `source`, with the checks of `adopt`. */
  constructor(source: object, scope: SharingScope) {
    this.#scope = scope
    this.#source = source
    this.root = this.#visit(source, 0) as object
    this.#source = this.root
  }

  /**
   * Replaces the objects that a tick has added with copies. An added object may also be a part of something else, such
   * as the entity's ordinary state, an input or a module-level constant. Without the copy, the next tick would change
   * that too.
   *
   * @throws HoldfastError if an object is in two places, cannot be stored, or has been changed for another entity.
   */
  adopt(): void {
    this.#pass++
    this.bytesMax = 0
    if (this.#copied.size > 0) this.#copied.clear()
    this.#visit(this.root, 0)
  }

  #visit(value: unknown, depth: number): unknown {
    if (!isObject(value)) {
      if (Number.isNaN(value)) this.hasNaN = true
      this.bytesMax += typeof value === 'string' ? textBytesMax(value) : NUMBER_BYTES_MAX
      return value
    }
    if (depth > DEPTH_MAX) throw tooDeepError()
    const own = this.#own(value)
    this.bytesMax += PART_BYTES_MAX
    this.#visitChildren(own, depth + 1)
    return own
  }

  #visitChildren(own: object, depth: number): void {
    if (Array.isArray(own)) {
      for (let at = 0; at < own.length; at++) {
        if (own[at] === undefined && !(at in own)) expectStorable(own, this.#source)
        const item = this.#visit(own[at], depth)
        if (isObject(item) && item !== own[at]) own[at] = item
      }
    } else if (Object.getPrototypeOf(own) === Object.prototype) {
      const properties = own as Properties
      for (const name in properties) {
        const inner = properties[name]
        const part = this.#visit(inner, depth)
        this.bytesMax += textBytesMax(name)
        if (isObject(part) && part !== inner) properties[name] = part
      }
    } else if (own instanceof Map) {
      for (const [key, inner] of own) {
        this.#visit(key, depth)
        const part = this.#visit(inner, depth)
        if (isObject(part) && part !== inner) own.set(key, part)
      }
    } else if (own instanceof Set) for (const member of own) this.#visit(member, depth)
    else if (own instanceof Uint8Array) this.bytesMax += own.length
    else if (isInvalidValue(own)) this.hasNaN = true
  }

  /** Returns the object if it belongs to this copy, and otherwise a shallow copy that does. */
  #own(object: object): object {
    const mark = marks.get(object)
    if (mark === undefined) {
      const copy = this.#copyOf(object)
      marks.add(copy, { holder: this, pass: this.#pass })
      return copy
    }
    if (mark.holder !== this) throw changedConstantError('the live state contains')
    if (mark.pass === this.#pass) throw twoPlacesError()
    mark.pass = this.#pass
    return object
  }

  #copyOf(object: object): object {
    // A part of the durable state, behind its proxy.
    if (targetOf(object) !== undefined) return cloneValue(object)
    expectStorable(object, this.#source)
    // A frozen object, such as an input, may be in two places. It cannot change, so two copies of it behave the same.
    if (!Object.isFrozen(object)) {
      if (this.#copied.has(object)) throw twoPlacesError()
      this.#copied.add(object)
      expectUnsharedPart('the live state', object, this.#scope)
    }
    if (Array.isArray(object)) return [...object]
    if (isPlain(object)) return { ...object }
    if (isMap(object)) return new Map(object)
    return isSet(object) ? new Set(object) : cloneValue(object)
  }
}

/** A MessagePack string has a header of 1 to 5 bytes, and at most 3 bytes of UTF-8 for each UTF-16 code unit. */
function textBytesMax({ length }: string): number {
  return (length < 10 ? 1 : 5) + 3 * length
}

function twoPlacesError(): Error {
  const advice = 'store its id in one of them, or a copy from cloneValue()'
  return stateError(`the live state has one object in two places, which a checkpoint cannot preserve; ${advice}`)
}
