import { hash } from 'node:crypto'
import { encodeLargeValue } from '../../../../client/data/values.js'

/** Hashes a value that an access rule has read. A parsed value need not be storable, so it may have methods. */
export function checkedHashOf(value: unknown): string {
  try {
    // Sorting would turn an instance, such as a URL, into a plain object without its private contents.
    encodeLargeValue([value], 'msgpack')
    return hash('sha256', encodeLargeValue([withSortedKeys(value)], 'msgpack'), 'base64url')
  } catch {
    return hash('sha256', jsonOf(value), 'base64url')
  }
}

/** Unlike plain JSON, this shows the items of collections, and takes bigints and cycles. */
function jsonOf(value: unknown): string {
  const positions = new Map<object, number>()
  return JSON.stringify([value], (_, each) => {
    if (typeof each !== 'object' || each === null) return typeof each === 'bigint' ? `${each}n` : each
    if (positions.has(each)) return { sameAs: positions.get(each) }
    positions.set(each, positions.size)
    return each instanceof Map || each instanceof Set || each instanceof URLSearchParams ? [...each] : each
  })
}

export function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Date || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) return value.map(withSortedKeys)
  if (value instanceof Set) return new Set([...value].map(withSortedKeys))
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [withSortedKeys(key), withSortedKeys(each)]))
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, each]) => [key, withSortedKeys(each)]))
}
