import { Buffer } from 'node:buffer'
import { formatArgument } from '../../common/base/arguments.js'
import { isBytes } from '../../common/base/bytes.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import { KEYSPACES, splitStoredKey, storedKey } from '../../common/base/keyspace.js'
import { limits } from '../../common/base/limits.js'
import { textFromUtf8, utf8FromText } from '../../common/base/text.js'
import { decodeTuple, encodeTuple, TUPLE_DEPTH_MAX, type TupleElement } from '../../common/base/tuple.js'

// Converts between the keys that users pass and stored keys. A stored key is a binary string (one character per byte)
// that starts with a four-byte keyspace id, which keeps tuples apart from strings and bytes.

/** A key of type `tuple` whose bytes are not a valid tuple. This SDK never creates one, but can read and delete it. */
export interface StoredKey {
  /** The stored bytes of the key, in base64. */
  readonly $stored: string
}

/**
 * A key: a string (stored as UTF-8), bytes, or a tuple. Tuples sort element by element, with types in the order null,
 * false, true, bytes, strings, numbers, tuples. A key must not be empty, and takes at most 4 KiB when stored.
 *
 * Reads return a raw key as a string if it is UTF-8, and else as bytes. A returned key can be passed back as it is.
 */
export type KeyInput = string | Uint8Array | readonly TupleElement[] | StoredKey

/**
 * Strings and bytes have the key type `raw`, and arrays have the key type `tuple`. Keys of different types never
 * collide.
 */
export type KeyType = 'raw' | 'tuple'

/**
 * Encodes a key as it is stored.
 * @throws HoldfastError INVALID_ARGUMENT for something that can't be a key, TOO_LARGE above the limit.
 */
export function encodeKey(key: KeyInput): Key {
  const stored = encodeBound(key)
  if (stored.length === KEYSPACE_BYTES) throw new HoldfastError('INVALID_ARGUMENT', 'the key is empty')
  return stored
}

/** Like `encodeKey`, but also accepts the empty key, which is the lowest key of its type. */
export function encodeBound(key: KeyInput): Key {
  const leastBytes = leastBytesOfKey(key, 0)
  if (leastBytes > MEASURED_BYTES_MAX) throw keyTooLarge(`${leastBytes} bytes or more`)
  const stored = storeKey(key)
  if (stored.length > limits.keyBytesMax) throw keyTooLarge(`${stored.length} bytes`)
  return stored
}

/** A key is encoded up to this size, so that the error for one that is a little too long tells its exact size. */
const MEASURED_BYTES_MAX = 4 * limits.keyBytesMax

/** A lower bound of the stored size of a key or an element. The count ends once it is above `MEASURED_BYTES_MAX`. */
function leastBytesOfKey(part: unknown, depth: number): number {
  if (typeof part === 'string' || isBytes(part)) return part.length
  // The encoder refuses a tuple that is nested deeper.
  if (!Array.isArray(part) || depth > TUPLE_DEPTH_MAX) return 0
  let bytes = part.length
  for (let at = 0; at < part.length && bytes <= MEASURED_BYTES_MAX; at++) bytes += leastBytesOfKey(part[at], depth + 1)
  return bytes
}

function keyTooLarge(size: string): HoldfastError {
  return new HoldfastError('TOO_LARGE', `the key has ${size} when stored; expected at most ${limits.keyBytesMax}`)
}

/** The inverse of `encodeKey`. */
export function decodeKey(key: Key): KeyInput {
  const { bytes, keyspace } = splitStoredKey(key)
  if (keyspace === KEYSPACES.tuple) return tupleOf(bytes) ?? { $stored: Buffer.from(key, 'latin1').toString('base64') }
  return textFromUtf8(bytes) ?? new Uint8Array(Buffer.from(bytes, 'latin1'))
}

export function keyTypeOf(key: KeyInput): KeyType {
  return typeof key === 'string' || isBytes(key) ? 'raw' : 'tuple'
}

/** Returns null if the bytes do not encode a tuple. */
function tupleOf(bytes: string): readonly TupleElement[] | null {
  try {
    return decodeTuple(bytes)
  } catch (error) {
    if (error instanceof HoldfastError) return null
    throw error
  }
}

const KEYSPACE_BYTES = 4

function storeKey(key: KeyInput): Key {
  if (typeof key === 'string') {
    const utf8 = utf8FromText(key)
    if (utf8 !== null) return storedKey(KEYSPACES.raw, utf8)
    throw new HoldfastError('INVALID_ARGUMENT', 'the key has a lone surrogate')
  }
  if (isBytes(key)) {
    return storedKey(KEYSPACES.raw, Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1'))
  }
  if (Array.isArray(key)) return storedKey(KEYSPACES.tuple, encodeTuple(key))
  if (isStoredKey(key)) return storedTuple(key)
  const expected = 'expected a string, a Uint8Array or an array'
  throw new HoldfastError('INVALID_ARGUMENT', `a key cannot be ${formatArgument(key)}; ${expected}`)
}

export function isStoredKey(key: unknown): key is StoredKey {
  return typeof key === 'object' && key !== null && '$stored' in key && typeof key.$stored === 'string'
}

function storedTuple({ $stored }: StoredKey): Key {
  const key = Buffer.from($stored, 'base64').toString('latin1') as Key
  const isTuples = key.length >= KEYSPACE_BYTES && splitStoredKey(key).keyspace === KEYSPACES.tuple
  if (isTuples && Buffer.from(key, 'latin1').toString('base64') === $stored) return key
  const expected = 'expected the base64 of a stored tuple key'
  throw new HoldfastError('INVALID_ARGUMENT', `$stored is ${JSON.stringify($stored.slice(0, 100))}; ${expected}`)
}
