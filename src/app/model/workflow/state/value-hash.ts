import { encodeRunValue } from '../rows/large-values.js'
import { hashOfBytes } from './digest.js'

/**
 * 11 characters are 66 bits. That is enough, because a hash is only compared with one other, and not with a whole set.
 */
const HASH_LENGTH = 11

/**
 * Hashes the arguments of a step, whatever the order of their objects' keys. A replay compares the hash with the one in
 * the journal, so the hash of a value must never change between releases.
 */
export function hashOf(value: unknown): string {
  const encoded = encodeRunValue('an argument', [withSortedKeys(value)], Number.POSITIVE_INFINITY)
  return hashOfBytes(encoded).slice(0, HASH_LENGTH)
}

/** Hashes a value for `CheckedHashes`. A graph's parsed input is not stored, so it may be an object with methods. */
export function checkedHashOf(value: unknown): string {
  try {
    return hashOf([value])
  } catch {
    return hashOf([JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? `${each}n` : each))])
  }
}

function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Date || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) return value.map(withSortedKeys)
  if (value instanceof Set) return new Set([...value].map(withSortedKeys))
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [withSortedKeys(key), withSortedKeys(each)]))
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, each]) => [key, withSortedKeys(each)]))
}
