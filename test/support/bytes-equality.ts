import { expect } from 'vitest'

// Loaded before all tests. Vitest compares byte arrays element by element with its general comparison, which is a
// hundred times slower.
expect.addEqualityTesters([
  (a: unknown, b: unknown): boolean | undefined => {
    if (!(a instanceof Uint8Array && b instanceof Uint8Array) || a.constructor !== b.constructor) return undefined
    return Buffer.compare(a, b) === 0
  },
])
