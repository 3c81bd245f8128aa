import { assert } from './assert.js'
import type { Span } from './descriptor.js'
import type { Key } from './ids.js'

/**
 * A key space is a namespace of keys, whose four-byte id is the prefix of each stored key. `meta` holds the cluster's
 * metadata, `raw` the users' string and byte keys, and `tuple` their tuple keys. Ids below 16 are internal. The ids are
 * stored on disk, so they must never change.
 */
export const KEYSPACES = { meta: 1, raw: 16, tuple: 17 } as const

const ID_BYTES = 4
const FIRST_DATA_KEYSPACE = 16

const prefixes = new Map(Object.values(KEYSPACES).map((id) => [id as number, bigEndian(id)]))

/** The stored form of `bytes` (a binary string) in a key space. Sorts by key space first, then by byte order. */
export function storedKey(keyspace: number, bytes: string): Key {
  return (prefix(keyspace) + bytes) as Key
}

/** The inverse of `storedKey`. A stored key has at least the four bytes of its key space. */
export function splitStoredKey(key: Key): { keyspace: number; bytes: string } {
  assert(key.length >= ID_BYTES, 'a stored key begins with its key space', key.length)
  let keyspace = 0
  for (let offset = 0; offset < ID_BYTES; offset += 1) keyspace = keyspace * 256 + key.charCodeAt(offset)
  return { keyspace, bytes: key.slice(ID_BYTES) }
}

/** Every stored key of one key space. */
export function keyspaceSpan(keyspace: number): Span {
  return { start: storedKey(keyspace, ''), end: storedKey(keyspace + 1, '') }
}

/** The span of the meta range: all internal key spaces. */
export const META_SPAN: Span = { start: '' as Key, end: storedKey(FIRST_DATA_KEYSPACE, '') }

/** The key in the meta range that stores all users and roles. */
export const POLICY_KEY = storedKey(KEYSPACES.meta, 'u')

/** The span that the data ranges divide among themselves. */
export const DATA_SPAN: Span = { start: storedKey(FIRST_DATA_KEYSPACE, ''), end: null }

function prefix(keyspace: number): string {
  const known = prefixes.get(keyspace)
  if (known !== undefined) return known
  assert(Number.isInteger(keyspace) && keyspace >= 0 && keyspace < 2 ** 32, 'a key space id has 32 bits', keyspace)
  return bigEndian(keyspace)
}

function bigEndian(id: number): string {
  return String.fromCharCode((id >>> 24) & 0xff, (id >>> 16) & 0xff, (id >>> 8) & 0xff, id & 0xff)
}
