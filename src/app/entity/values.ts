import { HoldfastError } from '../../common/base/errors.js'
import { decodeValue, encodeTrusted, encodeValue } from '../../client/data/values.js'
import type { AppLimits } from './limits.js'

/** For rows and messages whose parts are checked already. */
export const encode = encodeTrusted

/** @throws HoldfastError INVALID_ARGUMENT, for what would not come back as it is. */
export function encodeStrictly(value: unknown): Uint8Array {
  return encodeValue(value, 'msgpack')
}

export function decode<T>(bytes: Uint8Array): T {
  return decodeValue(bytes, 'msgpack') as T
}

/** Most views and many commands have none, which takes one byte. */
export function decodeArguments(bytes: Uint8Array): unknown[] {
  return bytes.length === 1 ? [] : decode(bytes)
}

/**
 * Encodes something that a user's code has made; `what` names it in errors.
 * @throws HoldfastError INVALID_ARGUMENT, TOO_LARGE.
 */
export function encodeChecked(what: string, value: unknown, limits: AppLimits, encoder = encodeStrictly): Uint8Array {
  let bytes: Uint8Array
  try {
    bytes = encoder(value)
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    const advice = 'use plain objects, arrays, strings, numbers, dates and bytes'
    throw new HoldfastError(error.code, `${what} can't be stored: ${error.message}; ${advice}`)
  }
  if (!limits.exceeds('rowBytesMax', bytes.length)) return bytes
  const advice = `expected at most ${limits.rowBytesMax}: keep less in it, or spread it over several entities`
  throw new HoldfastError('TOO_LARGE', `${what} would take ${bytes.length} bytes; ${advice}`)
}

/** Returns what a user's function has returned, unless that is a promise. */
export function expectSynchronous(what: string, result: unknown): unknown {
  if (typeof (result as PromiseLike<unknown> | null)?.then !== 'function') return result
  // Its rejection must not end the process.
  void (result as PromiseLike<unknown>).then(undefined, () => {})
  const advice = 'it must be synchronous: wait outside of the entity, and pass the result to a command'
  throw new HoldfastError('COMMAND_FAILED', `${what} returned a promise; ${advice}`)
}
