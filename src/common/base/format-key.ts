import type { Key } from './ids.js'
import { KEYSPACES, splitStoredKey } from './keyspace.js'
import { textFromUtf8 } from './text.js'
import { decodeTuple } from './tuple.js'

/** Formats a stored key for messages: a tuple as JSON, any other key as quoted text. */
export function formatKey(key: Key): string {
  if (key.length < 4) return JSON.stringify(key)
  const { keyspace, bytes } = splitStoredKey(key)
  try {
    if (keyspace === KEYSPACES.tuple)
      return JSON.stringify(decodeTuple(bytes), (_, part) => (typeof part === 'bigint' ? `${part}` : part))
  } catch {
    // The bounds of a span need not be whole tuples.
  }
  return JSON.stringify(textFromUtf8(bytes) ?? bytes)
}
