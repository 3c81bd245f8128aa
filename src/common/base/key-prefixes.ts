/**
 * Shortens the keys at which ranges are split. A boundary outlives the row that it was taken from, and is shown to
 * operators and sent to clients, so it must not be a copy of a key such as an e-mail address (decision 0013).
 */
import { isBytes } from './bytes.js'
import { HoldfastError } from './errors.js'
import type { Key } from './ids.js'
import { KEYSPACES, splitStoredKey, storedKey } from './keyspace.js'
import { decodeTuple, encodeTuple, type TupleElement } from './tuple.js'

/** The work grows with the square of this length. Keys that agree on so many bytes are not shortened. */
const PREFIX_BYTES_MAX = 256

/**
 * Yields the beginnings of a key in ascending order, without the key itself. Each is a well-formed key: those of
 * `['to', 7]` are `['t']` and `['to']`. If the key does not divide a key group, neither do they.
 */
export function* keyPrefixes(key: Key): Generator<Key> {
  const { keyspace, bytes } = splitStoredKey(key)
  const prefixes = keyspace === KEYSPACES.tuple ? encodedTuplePrefixes(bytes) : rawPrefixes(bytes)
  for (const prefix of prefixes) {
    if (prefix === bytes || prefix.length > PREFIX_BYTES_MAX) return
    yield storedKey(keyspace, prefix)
  }
}

/** Returns the shortest beginning of `key` that sorts after `above`, or else the key. */
export function shortenKey(key: Key, { above }: { readonly above: Key }): Key {
  for (const prefix of keyPrefixes(key)) if (prefix > above) return prefix
  return key
}

function* rawPrefixes(bytes: string): Generator<string> {
  for (let length = 1; length < bytes.length; length++) {
    const isInsideCharacter = (bytes.charCodeAt(length) & 0xc0) === 0x80
    if (!isInsideCharacter) yield bytes.slice(0, length)
  }
}

function* encodedTuplePrefixes(bytes: string): Generator<string> {
  try {
    for (const prefix of tuplePrefixes(decodeTuple(bytes))) yield encodeTuple(prefix)
  } catch (error) {
    // A gRPC client can store bytes that encode no tuple.
    if (!(error instanceof HoldfastError)) throw error
  }
}

function* tuplePrefixes(tuple: readonly TupleElement[]): Generator<TupleElement[]> {
  for (const [at, element] of tuple.entries()) {
    for (const prefix of elementPrefixes(element)) yield [...tuple.slice(0, at), prefix]
  }
}

function* elementPrefixes(element: TupleElement): Generator<TupleElement> {
  if (Array.isArray(element)) yield* tuplePrefixes(element)
  else if (isBytes(element)) for (let end = 1; end <= element.length; end++) yield element.subarray(0, end)
  else if (typeof element === 'string') yield* textPrefixes(element)
  else yield element
}

function* textPrefixes(text: string): Generator<string> {
  let prefix = ''
  for (const character of text) {
    prefix += character
    yield prefix
  }
}
