/** Reads the JSON forms of tuple elements. Keys and the keys in permissions both go through here. */
import { Buffer } from 'node:buffer'
import { formatArgument } from '../base/arguments.js'
import { HoldfastError } from '../base/errors.js'
import type { TupleElement } from '../base/tuple.js'

/** @throws HoldfastError INVALID_ARGUMENT, if the JSON does not represent an element of a tuple. */
export function elementFromJson(json: unknown): TupleElement {
  if (json === null || typeof json === 'boolean' || typeof json === 'string') return json
  if (typeof json === 'number') return exactNumber(json)
  if (Array.isArray(json)) return json.map(elementFromJson)
  if (typeof json !== 'object') throw notAKey(json)
  const [[name, text] = [], ...others] = Object.entries(json)
  if (typeof text !== 'string' || others.length > 0) throw notAKey(json)
  if (name === '$bigint' && /^-?\d+$/.test(text)) return BigInt(text)
  const element = name === '$number' ? numberFromText(text) : name === '$bytes' ? bytesFromBase64(text) : null
  if (element === null) throw notAKey(json)
  return element
}

export function notAKey(json: unknown): HoldfastError {
  const expected = 'expected a string, {"$bytes": base64} or an array'
  return new HoldfastError('INVALID_ARGUMENT', `${formatArgument(json)} is not a key: ${expected}`)
}

/** Returns null if the text is not canonical base64. */
export function bytesFromBase64(text: string): Uint8Array | null {
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : null
}

/**
 * Converts a number to JSON. NaN, the infinities and -0 become `{"$number": text}`. So do integers from 2^53 up to
 * 10^21, which `exactNumber` would reject as plain numbers because parsing might have rounded them.
 */
export function numberToJson(value: number): number | { readonly $number: string } {
  if (Object.is(value, -0)) return { $number: '-0' }
  return Number.isFinite(value) && !maybeRounded(value) ? value : { $number: String(value) }
}

/** Parses the text of a `$number`. Returns null if it is not one. */
export function numberFromText(text: string): number | null {
  const value = Number(text)
  const form = numberToJson(value)
  return typeof form === 'object' && form.$number === text ? value : null
}

/** @throws HoldfastError INVALID_ARGUMENT, for a number that JSON.parse may have rounded from an integer above 2^53. */
export function exactNumber(value: number): number {
  if (!maybeRounded(value)) return value
  const instead = `write it as {"$bigint":"…"}, or as {"$number":"${value}"} if you mean exactly this number`
  throw new HoldfastError('INVALID_ARGUMENT', `${value} is above 2^53, where JSON.parse rounds integers: ${instead}`)
}

/** Numbers from 10^21 on are printed with an exponent, so they can't be mistaken for integers. */
function maybeRounded(value: number): boolean {
  return Number.isInteger(value) && !Number.isSafeInteger(value) && Math.abs(value) < 1e21
}
