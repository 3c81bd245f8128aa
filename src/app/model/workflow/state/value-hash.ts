import { withSortedKeys } from '../../entity/values/checked-hash.js'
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
