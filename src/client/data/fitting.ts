import { isDate } from 'node:util/types'
import { isBytes } from '../../common/base/bytes.js'
import { HoldfastError } from '../../common/base/errors.js'
import { limits } from '../../common/base/limits.js'

/** Types that a codec can represent besides null, booleans, finite numbers, strings, arrays and plain objects. */
export interface Forms {
  readonly codec: 'msgpack' | 'json'
  /** Undefined within a value, NaN and the infinities, 64-bit bigints, bytes, dates. */
  readonly hasMore: boolean
  /** Replacement for -0, which the encoders would turn into 0. */
  readonly negativeZero: unknown
}

const DEPTH_MAX = 128
/**
 * Every part takes at least a byte when encoded. A value with more parts is too large; it may contain the same object
 * many times.
 */
const PARTS_MAX = limits.valueBytesMax

/**
 * Checks that a value survives encoding unchanged. Returns it, or a copy in which some parts are replaced for the
 * encoder.
 * @throws HoldfastError INVALID_ARGUMENT, naming the first part that would be lost or changed, and where it is.
 */
export function fitted(value: unknown, forms: Forms): unknown {
  return new Fitting(forms).part(value)
}

/**
 * Whether msgpack needs nothing replaced in the value. Several times faster than `fitted`, as it does not look for
 * symbols, nor for holes and properties of arrays.
 */
export function isSimple(value: unknown, depth = 0): boolean {
  if (typeof value === 'string') return value.isWellFormed()
  if (typeof value === 'number') return !Object.is(value, -0)
  if (typeof value !== 'object') return value === undefined ? depth > 0 : typeof value === 'boolean'
  if (value === null) return true
  if (depth > DEPTH_MAX) return false
  if (Array.isArray(value)) {
    for (const inner of value) if (!isSimple(inner, depth + 1)) return false
    return true
  }
  if (value.constructor !== Object) return false
  for (const name in value) if (!isSimple((value as Record<string, unknown>)[name], depth + 1)) return false
  return true
}

/** UTF-8 can't represent them: they would come back as U+FFFD. */
export function hasLoneSurrogate(text: string): boolean {
  return !text.isWellFormed()
}

class Fitting {
  readonly #forms: Forms
  readonly #path: (string | number)[] = []
  #parts = 0

  constructor(forms: Forms) {
    this.#forms = forms
  }

  part(value: unknown): unknown {
    const { hasMore, negativeZero } = this.#forms
    if (++this.#parts > PARTS_MAX) this.#refuse(`more than ${PARTS_MAX} parts`, 'TOO_LARGE')
    switch (typeof value) {
      case 'boolean':
        return value
      case 'string':
        return this.#text(value)
      case 'number':
        if (Object.is(value, -0)) return negativeZero
        return hasMore || Number.isFinite(value) ? value : this.#refuse(String(value))
      case 'bigint':
        if (!hasMore) this.#refuse('a bigint')
        return isOf64Bits(value) ? value : this.#refuse('a bigint of over 64 bits')
      case 'undefined':
        return hasMore && this.#path.length > 0 ? value : this.#refuse('undefined')
      case 'object':
        return value === null ? null : this.#object(value)
      default:
        return this.#refuse(`a ${typeof value}`)
    }
  }

  #text(text: string): string {
    return hasLoneSurrogate(text) ? this.#refuse('a string with a lone surrogate') : text
  }

  #object(value: object): unknown {
    if (this.#path.length > DEPTH_MAX) this.#refuse(`something nested over ${DEPTH_MAX} deep, or within itself`)
    if (Array.isArray(value)) return this.#array(value)
    if (isPlain(value)) return this.#plain(value)
    // The encoder does not recognise bytes and dates of another realm, so they are copied.
    if (this.#forms.hasMore && isBytes(value)) return value instanceof Uint8Array ? value : new Uint8Array(value)
    if (this.#forms.hasMore && isDate(value) && isOwnKind(value))
      return value instanceof Date ? value : new Date(+value)
    return this.#refuse(`an object of class ${classOf(value)}`)
  }

  #array(value: readonly unknown[]): unknown {
    // The prototype of a plain array, Array.prototype, is an array itself, in every realm; that of a subclass is not.
    if (!Array.isArray(Object.getPrototypeOf(value))) this.#refuse(`an object of class ${classOf(value)}`)
    const { length } = value
    // Indexes come first among the keys, in order.
    const names = Object.keys(value)
    const extra = names.length > length ? names[length] : undefined
    if (extra !== undefined) this.#refuse(`an array with a property ${extra}`)
    if (length > 0 && names[length - 1] !== String(length - 1)) this.#refuse('an array with holes')
    let copy: unknown[] | null = null
    for (let at = 0; at < length; at++) {
      const inner = value[at]
      const fit = this.#inner(at, inner)
      if (Object.is(fit, inner)) continue
      copy ??= [...value]
      copy[at] = fit
    }
    return copy ?? value
  }

  #plain(value: object): object {
    const symbol = Object.getOwnPropertySymbols(value).find((name) =>
      Object.prototype.propertyIsEnumerable.call(value, name),
    )
    if (symbol !== undefined) this.#refuse(`a property named by ${String(symbol)}`)
    let copy: object | null = null
    for (const name of Object.keys(value)) {
      const inner = (value as Record<string, unknown>)[name]
      // msgpackr renames this property when decoding.
      if (name === '__proto__' && this.#forms.hasMore) this.#refuse('a property named __proto__')
      const fit = this.#inner(this.#text(name), inner)
      if (Object.is(fit, inner)) continue
      copy ??= Object.fromEntries(Object.entries(value))
      // An assignment to __proto__ would not create a property.
      Object.defineProperty(copy, name, { value: fit })
    }
    return copy ?? value
  }

  #inner(name: string | number, value: unknown): unknown {
    this.#path.push(name)
    const fit = this.part(value)
    this.#path.pop()
    return fit
  }

  #refuse(what: string, code: 'INVALID_ARGUMENT' | 'TOO_LARGE' = 'INVALID_ARGUMENT'): never {
    const place = this.#path.slice(0, 10).map(step).join('')
    throw new HoldfastError(
      code,
      `codec ${this.#forms.codec} cannot hold ${what}${place === '' ? '' : `, at ${place}`}`,
    )
  }
}

function step(name: string | number): string {
  if (typeof name === 'string' && /^[\w$]+$/.test(name)) return `.${name}`
  return `[${JSON.stringify(name)}]`
}

function isOf64Bits(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value
}

/** Whether this is a plain object, from any realm, not one like `arguments` or `Math`. */
function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  if (prototype !== null && prototype !== Object.prototype && !isObjectPrototype(prototype)) return false
  return Object.prototype.toString.call(value) === '[object Object]'
}

function isObjectPrototype(prototype: object): boolean {
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf')
}

/** Whether this is an instance of a built-in class itself, not of a subclass. */
function isOwnKind(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  return prototype !== null && isObjectPrototype(Object.getPrototypeOf(prototype) ?? prototype)
}

export function classOf(value: object): string {
  const name: unknown = value.constructor?.name
  return typeof name === 'string' && name !== '' && name !== 'Object'
    ? name
    : Object.prototype.toString.call(value).slice('[object '.length, -1)
}
