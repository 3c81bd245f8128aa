const SLOT_BYTES = 8
const OBJECT_BYTES = 56

/**
 * Estimates the memory of a decoded value, as if no part of it were shared, which is what printing it takes. It stops
 * counting above `bytesMax`, and needs no stack, so the value may be hostile.
 */
export function estimateMemoryBytes(value: unknown, bytesMax: number): number {
  const pending = [value]
  let bytes = 0
  while (pending.length > 0 && bytes <= bytesMax) {
    const next = pending.pop()
    if (typeof next === 'string') bytes += next.length
    else if (ArrayBuffer.isView(next)) bytes += OBJECT_BYTES + next.byteLength
    else if (typeof next === 'object' && next !== null) {
      const parts = partsOf(next)
      const slots = Math.max(parts.length, Array.isArray(next) ? next.length : 0)
      bytes += OBJECT_BYTES + SLOT_BYTES * slots
      for (const part of parts) if (typeof part === 'string' || typeof part === 'object') pending.push(part)
    }
  }
  return bytes
}

function partsOf(container: object): readonly unknown[] {
  // An array can have holes, and properties that are not items.
  if (Array.isArray(container)) return Object.values(container)
  if (container instanceof Set) return [...container]
  if (container instanceof Map) return [...container.keys(), ...container.values()]
  return [...Object.keys(container), ...Object.values(container)]
}
