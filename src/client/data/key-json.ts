import { Buffer } from 'node:buffer'
import { expectArgument } from '../../common/base/arguments.js'
import { isBytes } from '../../common/base/bytes.js'
import type { Key } from '../../common/base/ids.js'
import { KEYSPACES, splitStoredKey } from '../../common/base/keyspace.js'
import type { TupleElement } from '../../common/base/tuple.js'
import { elementFromJson, notAKey, numberToJson } from '../../common/json/elements.js'
import { decodeKey, isStoredKey, type KeyInput } from './keys.js'

// Converts keys to and from JSON without loss, for status reports, error messages and the command line. A stored key is
// the form that nodes use: a four-byte keyspace id (raw or tuple), followed by the encoded key.

/**
 * A key in JSON: a string, `{"$bytes": base64}`, or an array for a tuple (which may contain `{"$bigint": "12"}`).
 *
 * @diagnostic
 */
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
export function keyToJson(key: KeyInput): JsonKey {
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

function decodeStored(key: Key): KeyInput | null {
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
