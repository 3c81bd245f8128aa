import { Buffer } from 'node:buffer'
import { expectArgument, formatArgument } from '../../common/base/arguments.js'
import { isBytes } from '../../common/base/bytes.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import { KEYSPACES, splitStoredKey } from '../../common/base/keyspace.js'
import type { TupleElement } from '../../common/base/tuple.js'
import { type DecodedKey, decodeKey, isStoredKey, type KeyInput } from './keys.js'

// Converts keys to and from JSON without loss, for status reports, error messages and the command line. A stored key is
// the form that nodes use: a four-byte keyspace id (raw or tuple), followed by the encoded key.

/** A key in JSON: a string, `{"$bytes": base64}`, or an array for a tuple (which may contain `{"$bigint": "12"}`). */
export type JsonKey = string | TaggedJson | readonly JsonElement[]
/** An element of a tuple key in JSON. */
export type JsonElement = null | boolean | number | string | TaggedJson | readonly JsonElement[]
/** Tagged objects for values that JSON lacks. `$stored` is a stored key that is neither a string, bytes nor a tuple. */
export type TaggedJson =
  | { readonly $bytes: string }
  | { readonly $bigint: string }
  | { readonly $number: string }
  | { readonly $stored: string }

/** Converts a key to JSON. The inverse of `keyFromJson` for user keys. */
export function keyToJson(key: DecodedKey): JsonKey {
  if (typeof key === 'string') return key
  if (isBytes(key)) return bytesToJson(key)
  return isStoredKey(key) ? key : elementsToJson(key)
}

/** Like `keyToJson`, for a stored key. The lowest raw key becomes '' and the lowest tuple key []. */
export function storedKeyToJson(key: Key): JsonKey {
  const decoded = decodeStored(key)
  return decoded === null ? { $stored: Buffer.from(key, 'latin1').toString('base64') } : keyToJson(decoded)
}

/** A bound of a span; null: unbounded. */
export function boundToJson(bound: Key | null): JsonKey | null {
  return bound === null || bound === '' ? null : storedKeyToJson(bound)
}

/**
 * Converts JSON to a key.
 * @throws HoldfastError INVALID_ARGUMENT, if the JSON does not represent a key.
 */
export function keyFromJson(json: unknown): KeyInput {
  if (typeof json === 'string') return json
  if (Array.isArray(json)) return json.map(elementFromJson)
  if (isStoredKey(json) && Object.keys(json).length === 1) return json
  const element = elementFromJson(json)
  if (isBytes(element)) return element
  throw notAKey(json)
}

export function bytesToJson(bytes: Uint8Array): { readonly $bytes: string } {
  return { $bytes: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64') }
}

/** Returns null if the text is not canonical base64. */
export function bytesFromBase64(text: string): Uint8Array | null {
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : null
}

/**
 * Converts a number to JSON. NaN, the infinities and -0 become `{"$number": text}`. So do integers from 2^53 up to
 * 10^21, which `exactNumber` would reject as plain numbers because parsing might have rounded them.
 */
export function numberToJson(value: number): number | { readonly $number: string } {
  if (Object.is(value, -0)) return { $number: '-0' }
  return Number.isFinite(value) && !maybeRounded(value) ? value : { $number: String(value) }
}

/** Parses the text of a `$number`. Returns null if it is not one. */
export function numberFromText(text: string): number | null {
  const value = Number(text)
  const form = numberToJson(value)
  return typeof form === 'object' && form.$number === text ? value : null
}

/** @throws HoldfastError INVALID_ARGUMENT, for a number that JSON.parse may have rounded from an integer above 2^53. */
export function exactNumber(value: number): number {
  if (!maybeRounded(value)) return value
  const instead = `write it as {"$bigint":"…"}, or as {"$number":"${value}"} if you mean exactly this number`
  throw new HoldfastError('INVALID_ARGUMENT', `${value} is above 2^53, where JSON.parse rounds integers: ${instead}`)
}

/** Numbers from 10^21 on are printed with an exponent, so they can't be mistaken for integers. */
function maybeRounded(value: number): boolean {
  return Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) < 1e21
}

function decodeStored(key: Key): DecodedKey | null {
  if (key.length < 4) return null
  const { bytes, keyspace } = splitStoredKey(key)
  if (keyspace === KEYSPACES.raw) return decodeKey(key)
  if (keyspace !== KEYSPACES.tuple) return null
  return bytes === '' ? [] : decodeKey(key)
}

function elementsToJson(elements: readonly TupleElement[]): readonly JsonElement[] {
  expectArgument('a key that is neither a string nor bytes', elements, 'an array')
  return elements.map(elementToJson)
}

function elementToJson(element: TupleElement): JsonElement {
  if (typeof element === 'bigint') return { $bigint: element.toString() }
  if (typeof element === 'number') return numberToJson(element)
  if (isBytes(element)) return bytesToJson(element)
  if (element === null || typeof element !== 'object') return element
  return elementsToJson(element)
}

function elementFromJson(json: unknown): TupleElement {
  if (json === null || typeof json === 'boolean' || typeof json === 'string') return json
  if (typeof json === 'number') return exactNumber(json)
  if (Array.isArray(json)) return json.map(elementFromJson)
  if (typeof json !== 'object') throw notAKey(json)
  const [[name, text] = [], ...others] = Object.entries(json)
  if (typeof text !== 'string' || others.length > 0) throw notAKey(json)
  if (name === '$bigint' && /^-?\d+$/.test(text)) return BigInt(text)
  const element = name === '$number' ? numberFromText(text) : name === '$bytes' ? bytesFromBase64(text) : null
  if (element === null) throw notAKey(json)
  return element
}

function notAKey(json: unknown): HoldfastError {
  const expected = 'expected a string, {"$bytes": base64} or an array'
  return new HoldfastError('INVALID_ARGUMENT', `${formatArgument(json)} is not a key: ${expected}`)
}
