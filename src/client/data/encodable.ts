import { isDate, isMap, isSet } from 'node:util/types'
import { isBytes } from '../../common/base/bytes.js'
import { HoldfastError } from '../../common/base/errors.js'
import { limits } from '../../common/base/limits.js'
import { EncodableBuffer, isBuffer } from './buffers.js'
import { MAP_TAG, SET_TAG } from './collections.js'
import { leastBytesOf, ValueTooLargeError } from './value-size.js'

// Encoders silently change some values: JSON turns NaN into null, and class instances come back as plain objects. This
// file rejects such values before they are stored, so that a read returns exactly what was written.
//
// A realm is a JavaScript context with its own built-in classes, such as a `vm` context. `instanceof` fails across
// realms, but these tests work, so other code that prepares values for the codec must use them too.
export { isDate, isMap, isSet }

/** Types that a codec can represent besides null, booleans, finite numbers, strings, arrays and plain objects. */
export interface CodecCapabilities {
  readonly codec: 'msgpack' | 'json'
  /** Whether the codec supports nested undefined, NaN, infinities, 64-bit bigints, bytes, dates, maps and sets. */
  readonly hasExtendedTypes: boolean
  /** Replacement for -0, which the encoders would turn into 0. */
  readonly negativeZero: unknown
  /** Raises the limit on the number of nested values, for a value that need not fit into one row. */
  readonly partsMax?: number
}

/** A proxy that returns an object for this key is encoded as that object. */
export const PROXY_TARGET = Symbol.for('holdfast.proxyTarget')

const ALL_TYPES: CodecCapabilities = { codec: 'msgpack', hasExtendedTypes: true, negativeZero: -0 }
const DEPTH_MAX = 128
/**
 * Every nested value takes at least one byte, so a value with more of them is too large. The limit also bounds the work
 * for a value that references the same object many times.
 */
const PARTS_MAX = limits.valueBytesMax

/**
 * Checks that a value survives encoding unchanged. Returns it, or a copy in which some parts are replaced for the
 * encoder.
 * @throws HoldfastError INVALID_ARGUMENT, naming the first part that would be lost or changed, and where it is.
 * @throws ValueTooLargeError once the parts that it has seen take more than `bytesMax`.
 */
export function toEncodable(value: unknown, capabilities: CodecCapabilities, bytesMax: number): unknown {
  return new EncodableVisitor(capabilities, bytesMax).visit(value)
}

/**
 * Checks that msgpack can hold the part of a value at `path`. The children of that part are not checked.
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function expectStorablePart(part: unknown, path: (string | number)[]): void {
  new EncodableVisitor(ALL_TYPES, Number.POSITIVE_INFINITY, path, false).visit(part)
}

/** Formats the start of a path like a property access. */
export function formatPath(path: readonly (string | number)[]): string {
  return path.slice(0, 10).map(step).join('')
}

/**
 * Whether the value can be passed to msgpack as it is, and may fit into `bytesMax`. Several times faster than
 * `toEncodable`, because it does not look for symbol keys, array holes or extra array properties.
 */
export function isSimple(value: unknown, bytesMax: number): boolean {
  return roomAfter(value, bytesMax, 0) >= 0
}

/** Returns at most how many bytes of `room` a value leaves. That is negative if it is too large, or not simple. */
function roomAfter(value: unknown, room: number, depth: number): number {
  let left = room - 1
  if (typeof value === 'string') {
    left -= leastBytesOf(value, left)
    return left >= 0 && value.isWellFormed() ? left : -1
  }
  if (typeof value === 'number') return Object.is(value, -0) ? -1 : left
  if (value === null || typeof value === 'boolean' || (value === undefined && depth > 0)) return left
  if (typeof value !== 'object' || depth > DEPTH_MAX) return -1
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && left >= 0; at++) left = roomAfter(value[at], left, depth + 1)
    return left
  }
  if (value.constructor !== Object) return value.constructor === Uint8Array ? left - (value as Uint8Array).length : -1
  for (const name in value) {
    if (left < 0) break
    left = roomAfter((value as Record<string, unknown>)[name], left - name.length, depth + 1)
  }
  return left
}

/** UTF-8 cannot represent a lone surrogate, which would be read back as U+FFFD. */
export function hasLoneSurrogate(text: string): boolean {
  return !text.isWellFormed()
}

/** Walks a value and throws at the first part that cannot be stored. It copies only objects that need a replacement. */
class EncodableVisitor {
  readonly #capabilities: CodecCapabilities
  readonly #path: (string | number)[]
  readonly #isDeep: boolean
  readonly #bytesMax: number
  #parts = 0
  /** The visited parts take at least this much in either codec. */
  #leastBytes = 0

  constructor(capabilities: CodecCapabilities, bytesMax: number, path: (string | number)[] = [], isDeep = true) {
    this.#bytesMax = bytesMax
    this.#path = path
    this.#isDeep = isDeep
    this.#capabilities = capabilities
  }

  visit(value: unknown): unknown {
    const { hasExtendedTypes, negativeZero, partsMax = PARTS_MAX } = this.#capabilities
    this.#addBytes(1)
    this.#parts++
    if (this.#parts > partsMax) this.#reject(`more than ${partsMax} parts`, 'TOO_LARGE')
    switch (typeof value) {
      case 'boolean':
        return value
      case 'string':
        return this.#text(value)
      case 'number':
        if (Object.is(value, -0)) return negativeZero
        return hasExtendedTypes || Number.isFinite(value) ? value : this.#reject(String(value))
      case 'bigint':
        if (!hasExtendedTypes) this.#reject('a bigint')
        return fits64Bits(value) ? value : this.#reject('a bigint of over 64 bits')
      case 'undefined':
        return hasExtendedTypes && this.#path.length > 0 ? value : this.#reject('undefined')
      case 'object':
        return value === null ? null : this.#object((value as { [PROXY_TARGET]?: object })[PROXY_TARGET] ?? value)
      default:
        return this.#reject(`a ${typeof value}`)
    }
  }

  #addBytes(bytes: number): void {
    this.#leastBytes += bytes
    if (this.#leastBytes <= this.#bytesMax) return
    throw new ValueTooLargeError({ bytes: this.#leastBytes, bytesMax: this.#bytesMax, isExact: false })
  }

  #text(text: string): string {
    if (this.#isDeep) this.#addBytes(leastBytesOf(text, this.#bytesMax))
    return hasLoneSurrogate(text) ? this.#reject('a string with a lone surrogate') : text
  }

  #object(value: object): unknown {
    if (this.#path.length > DEPTH_MAX) this.#reject(`something nested over ${DEPTH_MAX} deep, or within itself`)
    if (Array.isArray(value)) return this.#array(value)
    if (isPlain(value)) return this.#plain(value)
    if (this.#capabilities.hasExtendedTypes && isBytes(value)) return this.#bytes(value)
    if (this.#capabilities.hasExtendedTypes && isDate(value) && isBuiltInInstance(value)) return this.#date(value)
    if (this.#capabilities.hasExtendedTypes && (isMap(value) || isSet(value)) && isBuiltInInstance(value))
      return this.#collection(value as Map<unknown, unknown> | Set<unknown>)
    return this.#reject(`an object of class ${classOf(value)}`)
  }

  /** The encoder does not recognise bytes and dates of another realm, so they are copied. */
  #bytes(value: Uint8Array): unknown {
    this.#addBytes(value.length)
    if (value.constructor === Uint8Array) return value
    if (isBuffer(value)) return new EncodableBuffer(value)
    return classOf(value) === 'Uint8Array'
      ? new Uint8Array(value)
      : this.#reject(`an object of class ${classOf(value)}`)
  }

  #date(value: Date): Date {
    this.#expectNoProperties(value)
    return value instanceof Date ? value : new Date(+value)
  }

  #expectNoProperties(value: object): void {
    const [extra] = Object.keys(value)
    if (extra !== undefined) this.#reject(`a ${classOf(value)} with a property ${extra}`)
  }

  #collection(value: Map<unknown, unknown> | Set<unknown>): unknown[] {
    this.#expectNoProperties(value)
    const hasValues = isMap(value)
    const items: unknown[] = [hasValues ? MAP_TAG : SET_TAG]
    for (const [key, inner] of value.entries()) {
      // Objects are looked up by identity, which decoding does not preserve.
      if (typeof key === 'object' && key !== null)
        this.#reject(hasValues ? 'a Map with an object as a key' : 'a Set with an object as a member')
      items.push(this.#visitChild(String(key), key))
      if (hasValues) items.push(this.#visitChild(String(key), inner))
    }
    return items
  }

  #array(value: readonly unknown[]): unknown {
    // The prototype of a plain array, Array.prototype, is an array itself, in every realm; that of a subclass is not.
    if (!Array.isArray(Object.getPrototypeOf(value))) this.#reject(`an object of class ${classOf(value)}`)
    const { length } = value
    let copy: unknown[] | null = null
    for (let index = 0; index < length; index++) {
      const inner = value[index]
      if (inner === undefined && !Object.hasOwn(value, index)) this.#reject('an array with holes')
      const encodable = this.#visitChild(index, inner)
      if (Object.is(encodable, inner)) continue
      copy ??= [...value]
      copy[index] = encodable
    }
    // `Object.keys` lists the indexes first, so a key beyond `length` is an extra property. The list takes several times
    // the memory of the array, so it is made once the array is known to fit.
    const extra = Object.keys(value)[length]
    if (extra !== undefined) this.#reject(`an array with a property ${extra}`)
    return copy ?? value
  }

  #plain(value: object): object {
    // Raw JSON does not round-trip: msgpack would decode it as an ordinary object, and json as its parsed value.
    if (Object.getPrototypeOf(value) === null && isRawJSON(value)) this.#reject('the result of JSON.rawJSON')
    const symbol = Object.getOwnPropertySymbols(value).find((name) =>
      Object.prototype.propertyIsEnumerable.call(value, name),
    )
    if (symbol !== undefined) this.#reject(`a property named by ${String(symbol)}`)
    let copy: object | null = null
    for (const name of Object.keys(value)) {
      const inner = (value as Record<string, unknown>)[name]
      // msgpackr renames this property when decoding.
      if (name === '__proto__' && this.#capabilities.hasExtendedTypes) this.#reject('a property named __proto__')
      const encodable = this.#visitChild(this.#text(name), inner)
      if (Object.is(encodable, inner)) continue
      copy ??= Object.fromEntries(Object.entries(value))
      // An assignment to __proto__ would not create a property.
      Object.defineProperty(copy, name, { value: encodable })
    }
    return copy ?? value
  }

  #visitChild(name: string | number, value: unknown): unknown {
    if (!this.#isDeep) return value
    this.#path.push(name)
    const encodable = this.visit(value)
    this.#path.pop()
    return encodable
  }

  #reject(what: string, code: 'INVALID_ARGUMENT' | 'TOO_LARGE' = 'INVALID_ARGUMENT'): never {
    const place = formatPath(this.#path)
    throw new HoldfastError(
      code,
      `codec ${this.#capabilities.codec} cannot hold ${what}${place === '' ? '' : `, at ${place}`}`,
    )
  }
}

function isRawJSON(value: object): boolean {
  return (JSON as { isRawJSON?(value: unknown): boolean }).isRawJSON?.(value) === true
}

function step(name: string | number): string {
  if (typeof name === 'string' && /^[\w$]+$/.test(name)) return `.${name}`
  return `[${JSON.stringify(name)}]`
}

function fits64Bits(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value
}

/** Whether this is a plain object, from any realm, not one like `arguments` or `Math`. */
export function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  if (prototype !== null && prototype !== Object.prototype && !isObjectPrototype(prototype)) return false
  return Object.prototype.toString.call(value) === '[object Object]'
}

function isObjectPrototype(prototype: object): boolean {
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf')
}

/** Whether this is an instance of a built-in class itself, not of a subclass. */
function isBuiltInInstance(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  return prototype !== null && isObjectPrototype(Object.getPrototypeOf(prototype) ?? prototype)
}

export function classOf(value: object): string {
  const name: unknown = value.constructor?.name
  return typeof name === 'string' && name !== '' && name !== 'Object'
    ? name
    : Object.prototype.toString.call(value).slice('[object '.length, -1)
}
