/**
 * Compares decoded values by content. The order of an object's properties does not matter. The order of the items in a
 * map or set does.
 */

import { isBuffer } from '../../../../client/data/buffers.js'
import { bytesEqual } from '../../../../common/base/bytes.js'

export function isEqualValue(a: unknown, b: unknown): boolean {
  return findDifference(a, b) === null
}

/** Returns a JSON Pointer to the first place where two values differ, or null if they are equal. */
export function findDifference(a: unknown, b: unknown): string | null {
  if (Object.is(a, b)) return null
  if (Array.isArray(a) && Array.isArray(b)) return findInArrays(a, b)
  if (isRecord(a) && isRecord(b)) return findInRecords(a, b)
  return isEqualLeaf(a, b) ? null : ''
}

/** Whether a decoded value is a plain object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  return !(value instanceof Date || value instanceof Uint8Array || value instanceof Map || value instanceof Set)
}

function findInArrays(a: readonly unknown[], b: readonly unknown[]): string | null {
  const shared = Math.min(a.length, b.length)
  for (let at = 0; at < shared; at++) {
    const inner = findDifference(a[at], b[at])
    if (inner !== null) return `/${at}${inner}`
  }
  return a.length === b.length ? null : `/${shared}`
}

function findInRecords(a: Record<string, unknown>, b: Record<string, unknown>): string | null {
  for (const name of Object.keys(a)) {
    const inner = Object.hasOwn(b, name) ? findDifference(a[name], b[name]) : ''
    if (inner !== null) return pointerTo(name) + inner
  }
  const added = Object.keys(b).find((name) => !Object.hasOwn(a, name))
  return added === undefined ? null : pointerTo(added)
}

function isEqualLeaf(a: unknown, b: unknown): boolean {
  if (a instanceof Date && b instanceof Date) return Object.is(a.getTime(), b.getTime())
  if (a instanceof Uint8Array && b instanceof Uint8Array) return isBuffer(a) === isBuffer(b) && bytesEqual(a, b)
  if ((a instanceof Map && b instanceof Map) || (a instanceof Set && b instanceof Set))
    return a.size === b.size && isEqualValue([...a], [...b])
  return false
}

/** Returns the JSON Pointer (RFC 6901) of a property. */
function pointerTo(name: string): string {
  return `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`
}
