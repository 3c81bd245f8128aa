/** Encodes, decodes and copies the values that an app stores or sends. The encoding is MessagePack. */

import { decodeValue, encodeTrusted, encodeValue } from '../../../../client/data/values.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { AppLimits } from '../limits.js'

/** Encodes a value as MessagePack without validation. Use it for data that has been validated already. */
export const encode = encodeTrusted

/**
 * Encodes a value as MessagePack.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if decoding would not return the same value.
 */
export function encodeStrictly(value: unknown): Uint8Array {
  return encodeValue(value, 'msgpack')
}

export function decode<T>(bytes: Uint8Array): T {
  return decodeValue(bytes, 'msgpack') as T
}

/**
 * Returns a deep copy of a storable value. Use it for parts of an entity's state, which are proxies that
 * `structuredClone` cannot copy.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the value cannot be stored.
 * @example
 * ```ts
 * const before = cloneValue(ctx.state)
 * ```
 */
export function cloneValue<T>(value: T): T {
  return value === undefined ? value : decode(encodeStrictly(value))
}

export const NO_ARGUMENTS = new Uint8Array(encode([]))

/** Decodes an argument list. The common empty list, which takes one byte, bypasses the decoder. */
export function decodeArguments(bytes: Uint8Array): unknown[] {
  return bytes.length === 1 ? [] : decode(bytes)
}

/**
 * Encodes a value produced by user code, and enforces the row size limit. `what` names the value in errors.
 * `exemptBytes` of the result do not count toward the limit.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `TOO_LARGE`.
 */
export function encodeChecked(
  what: string,
  value: unknown,
  limits: AppLimits,
  encoder = encodeStrictly,
  exemptBytes = 0,
): Uint8Array {
  let bytes: Uint8Array
  try {
    bytes = encoder(value)
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    const advice = 'use plain objects, arrays, maps, sets, strings, numbers, dates and bytes'
    throw new HoldfastError(error.code, `${what} can't be stored: ${error.message}; ${advice}`)
  }
  if (!limits.exceeds('rowBytesMax', bytes.length - exemptBytes)) return bytes
  const advice = `expected at most ${limits.rowBytesMax}: keep less in it, or spread it over several entities`
  throw new HoldfastError('TOO_LARGE', `${what} would take ${bytes.length} bytes; ${advice}`)
}

/** Returns the result of a user's function, or throws `COMMAND_FAILED` if the result is a promise. */
export function expectSynchronous(what: string, result: unknown): unknown {
  if (typeof (result as PromiseLike<unknown> | null)?.then !== 'function') return result
  // Prevent an unhandled rejection from terminating the process.
  void (result as PromiseLike<unknown>).then(undefined, () => {})
  const advice = 'it must be synchronous: wait outside of the entity, and pass the result to a command'
  throw new HoldfastError('COMMAND_FAILED', `${what} returned a promise; ${advice}`)
}
