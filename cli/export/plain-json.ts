import { isBytes } from '../../src/common/base/bytes.js'
import { base64 } from '../input/values.js'

/** Formats a stored value for tools that know nothing of Holdfast. It keeps all content, but not the JavaScript types. */
export function toPlainJson(value: unknown): string {
  return JSON.stringify(value, replace)
}

/** `converted` has been through `toJSON`, which suits a Date but not a Buffer. */
function replace(this: Record<string, unknown>, name: string, converted: unknown): unknown {
  const value = this[name]
  if (value === undefined) return null
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value)
  if (typeof value !== 'object') return value
  if (isBytes(value)) return base64(value)
  if (value instanceof Set) return [...value]
  if (value instanceof Map) return Array.from(value, ([key, entry]) => ({ key, value: entry }))
  return converted
}
