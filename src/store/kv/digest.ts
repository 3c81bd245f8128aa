import type { StateRecord } from './types.js'

/** Keeps the sum well within the integers that a double represents exactly. */
const MODULUS = 2 ** 48

/**
 * Adds records to a range's digest: the running sum of the checksums of everything written to it, which replicas
 * compare to detect divergence. `digestOf` returns a record's checksum, at most 2^32 - 1.
 */
export function addToDigest(
  digest: number,
  records: readonly StateRecord[],
  digestOf: (record: StateRecord) => number,
): number {
  return records.reduce((sum, record) => (sum + digestOf(record)) % MODULUS, digest)
}
