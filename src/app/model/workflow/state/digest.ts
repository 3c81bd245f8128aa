/** The hashes behind idempotency keys. Callers choose inputs, so a collision must be infeasible and not just unlikely. */
import { hash } from 'node:crypto'
import { encodeLargeValue } from '../../../../client/data/values.js'
import { isLargeValue, type ResultPage } from '../rows/large-values.js'

/** 128 bits in hex. That is shorter than a UUID, which payment providers accept as a key. */
const DIGEST_LENGTH = 32

export function digest(...parts: readonly (string | number | undefined)[]): string {
  return hash('sha256', JSON.stringify(parts)).slice(0, DIGEST_LENGTH)
}

/** Hashes an encoded value. The key of a `LargeValue` ends with this hash. */
export function hashOfBytes(bytes: Uint8Array): string {
  return hash('sha256', bytes, 'base64url').slice(0, DIGEST_LENGTH)
}

export function hashOfValue(value: unknown): string {
  // The encoder accepts undefined only inside another value, so wrap the value in an array, and drop the array's
  // one-byte header.
  return hashOfBytes(encodeLargeValue([value], 'msgpack').subarray(1))
}

/** Hashes a value that a run holds. The result does not depend on whether the value is stored apart. */
export function hashOfHeldValue(value: unknown): string {
  if (!isLargeValue(value)) return hashOfValue(value)
  // A reference's key ends with the hash of the stored value. `item` is set if it refers to one item of a stored list.
  const { key, pagesHash, item = '' } = value.$largeValue
  return `${pagesHash ?? key.at(-1)}${item}`
}

/**
 * Adds some results of a map to the hash of its earlier ones. A sum does not depend on how they are divided into pages,
 * which varies with the order in which children finish (AdHash, by Bellare and Micciancio).
 */
export function addToPagesHash(pagesHash: string, results: ResultPage['results']): string {
  let sum = BigInt(`0x${pagesHash}`)
  for (const [item, value] of results) sum += BigInt(`0x${hash('sha512', `${item} ${hashOfHeldValue(value)}`)}`)
  return sum.toString(16)
}
