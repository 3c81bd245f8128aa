import type { Span } from '../base/descriptor.js'
import { HoldfastError } from '../base/errors.js'
import type { Key } from '../base/ids.js'
import { limits } from '../base/limits.js'
import type { CheckContext } from './operation.js'

/** Stored keys begin with four bytes of keyspace. */
const KEYSPACE_BYTES = 4
/** Keyspaces below this one are internal: clients may read them, but not write. */
const FIRST_CLIENT_KEYSPACE = 16

/** Rejects a request. Like all checks in this file, it is shared by the operations of the client protocol. */
export function invalid(message: string): never {
  throw new HoldfastError('INVALID_ARGUMENT', message)
}

export function tooLarge(message: string): never {
  throw new HoldfastError('TOO_LARGE', message)
}

export function checkKey(key: Key): void {
  if (key.length > limits.keyBytesMax) {
    tooLarge(`a key has ${key.length} bytes, expected at most ${limits.keyBytesMax} with its keyspace`)
  }
  if (key.length === KEYSPACE_BYTES) invalid('a key is empty, expected at least one byte after its keyspace')
  if (key.length < KEYSPACE_BYTES) {
    invalid(`a key has ${key.length} bytes, expected ${KEYSPACE_BYTES} of keyspace and at least one more`)
  }
}

/** Bounds of spans may be empty, and one byte longer than keys, so that a span can end right after the longest key. */
export function checkBound(name: string, bound: Key): void {
  if (bound.length > limits.keyBytesMax + 1) {
    tooLarge(`${name} has ${bound.length} bytes, expected at most ${limits.keyBytesMax + 1}`)
  }
}

export function checkSpan({ start, end }: Span, formatKey: CheckContext['formatKey']): void {
  checkBound('start', start)
  if (end !== null) checkBound('end', end)
  if (end !== null && start >= end) {
    invalid(`the span is reversed or empty: it starts at ${formatKey(start)} and ends at ${formatKey(end)}`)
  }
}

/** Checks a key that is about to be written. Keys in internal keyspaces are rejected. */
export function checkWritable(key: Key): void {
  checkKey(key)
  // The keyspace id is big endian. If any of its first three bytes is set, it is at least 256, and so not internal.
  if (key.charCodeAt(0) !== 0 || key.charCodeAt(1) !== 0 || key.charCodeAt(2) !== 0) return
  const keyspace = key.charCodeAt(3)
  if (keyspace >= FIRST_CLIENT_KEYSPACE) return
  const message = `keyspace ${keyspace} is reserved for internal use, expected ${FIRST_CLIENT_KEYSPACE} or above`
  throw new HoldfastError('PERMISSION_DENIED', message)
}

export function checkValue(
  what: string,
  key: Key,
  value: Uint8Array,
  { limits: configured, formatKey }: CheckContext,
): void {
  if (!configured.exceeds('valueBytesMax', value.length)) return
  tooLarge(`${what} ${formatKey(key)} has ${value.length} bytes, expected at most ${configured.valueBytesMax}`)
}

/** Checks that `count` is an integer from 1 to `max`. */
export function checkCount(what: string, count: number, max: number): void {
  if (Number.isSafeInteger(count) && count >= 1 && count <= max) return
  invalid(`${what} is ${count}, expected an integer from 1 to ${max}`)
}

/** Formats a key for a node's error messages: the first 32 bytes, in hex. */
export function keyToHex(key: Key): string {
  const hex = Buffer.from(key.slice(0, 32), 'latin1').toString('hex')
  return `0x${hex}${key.length > 32 ? '…' : ''}`
}
