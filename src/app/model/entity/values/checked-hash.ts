import { hash } from 'node:crypto'
import { encodeLargeValue } from '../../../../client/data/values.js'

/** Hashes a value that an access rule has read. A parsed value need not be storable, so it may have methods. */
export function checkedHashOf(value: unknown): string {
  try {
    return hash('sha256', encodeLargeValue([withSortedKeys(value)], 'msgpack'), 'base64url')
  } catch {
    const json = JSON.stringify([value], (_, each) => (typeof each === 'bigint' ? `${each}n` : each))
    return hash('sha256', json, 'base64url')
  }
}

export function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Date || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) return value.map(withSortedKeys)
  if (value instanceof Set) return new Set([...value].map(withSortedKeys))
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [withSortedKeys(key), withSortedKeys(each)]))
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, each]) => [key, withSortedKeys(each)]))
}
