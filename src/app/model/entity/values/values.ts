/** Encodes, decodes and copies the values that an app stores or sends. The encoding is MessagePack. */

import { ENCODED_BYTES_MAX, ValueTooLargeError } from '../../../../client/data/value-size.js'
import { decodeValue, encodeTrusted, encodeValue } from '../../../../client/data/values.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { AppLimits } from '../limits.js'

/** Encodes a value as MessagePack without validation. Use it for data that has been validated already. */
export const encode = encodeTrusted

/**
 * Encodes a value as MessagePack.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if decoding would not return the same value, or `TOO_LARGE`.
 */
export function encodeStrictly(value: unknown, bytesMax = ENCODED_BYTES_MAX): Uint8Array {
  return encodeValue(value, 'msgpack', bytesMax)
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
  try {
    return encoder(value, limits.rowBytesMax + exemptBytes)
  } catch (error) {
    if (!(error instanceof ValueTooLargeError)) throw notStorable(what, error)
    limits.onHit('rowBytesMax')
    const advice = `expected at most ${limits.rowBytesMax}: keep less in it, or spread it over several entities`
    throw new HoldfastError('TOO_LARGE', `${what} would take ${error.size}; ${advice}`)
  }
}

/** The limit of one kind of value. */
export interface SizeLimit {
  readonly bytesMax: number
  /** Returns the error for a larger value. `size` is a text such as `70 bytes`. */
  tooLarge(size: string): Error
}

/** Like `encodeChecked`, for a value with a limit of its own. */
export function encodeWithin(what: string, value: unknown, limit: SizeLimit, encoder = encodeStrictly): Uint8Array {
  try {
    return encoder(value, limit.bytesMax)
  } catch (error) {
    throw error instanceof ValueTooLargeError ? limit.tooLarge(error.size) : notStorable(what, error)
  }
}

function notStorable(what: string, error: unknown): unknown {
  if (!(error instanceof HoldfastError)) return error
  const advice = 'use plain objects, arrays, maps, sets, strings, numbers, dates and bytes'
  return new HoldfastError(error.code, `${what} can't be stored: ${error.message}; ${advice}`)
}

/** Like `encode`, but returns null for a value of more than `bytesMax`. */
export function encodeIfFits(value: unknown, bytesMax: number): Uint8Array | null {
  try {
    return encode(value, bytesMax)
  } catch (error) {
    if (error instanceof ValueTooLargeError) return null
    throw error
  }
}

/** Returns the result of a user's function, or throws `COMMAND_FAILED` if the result is a promise. */
export function expectSynchronous(what: string, result: unknown): unknown {
  if (typeof (result as PromiseLike<unknown> | null)?.then !== 'function') return result
  // Prevent an unhandled rejection from terminating the process.
  void (result as PromiseLike<unknown>).then(undefined, () => {})
  const advice = 'it must be synchronous: wait outside of the entity, and pass the result to a command'
  throw new HoldfastError('COMMAND_FAILED', `${what} returned a promise; ${advice}`)
}
