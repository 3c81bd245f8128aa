import { isRecord } from '../values/equality.js'

/** Estimates the size of a value as JSON. It stops counting at `limit`. */
export function sizeOf(value: unknown, limit: number): number {
  // Formatting a fraction is slow, and most have about this many digits.
  if (typeof value === 'number') return Number.isInteger(value) ? String(value).length : 17
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 2
  if (typeof value !== 'object' || value === null || value instanceof Date) return String(value).length
  // The constants count brackets, quotes, colons and commas.
  let size = 2
  if (isRecord(value)) {
    for (const name in value) {
      if (size >= limit) break
      size += name.length + 4 + sizeOf(value[name], limit - size)
    }
    return size
  }
  for (const part of value as Iterable<unknown>) {
    if (size >= limit) break
    size += 1 + sizeOf(part, limit - size)
  }
  return size
}
