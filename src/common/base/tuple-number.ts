import { HoldfastError } from './errors.js'

/**
 * The range of the first byte of an encoded number. This file encodes the numbers and bigints in tuple keys as
 * self-delimiting binary strings whose byte order is their numeric order.
 *
 * A value other than zero is written as ±1.m * 2^e, in two parts:
 *
 * - The head is a code byte for the sign and the exponent. Exponents outside 0 to 63 take two more bytes.
 * - The body holds the bits of m, without trailing zeros, in groups of six. Each byte is one group followed by a
 *   two-bit mark: 2 if more bytes follow, 0 at the end of a number, and 1 at the end of a bigint.
 *
 * For example, 1 is `55 00`, 1n is `55 01` and 1.5 is `55 80`, so they are distinct keys and sort in this order.
 *
 * For negative values, all bytes after the code are inverted, which reverses their order. The marks 0 and 1 are swapped
 * first, so that a number still sorts before the equal bigint.
 */
export const NUMBER_CODES = { first: 0x10, last: 0x96 } as const

const NEGATIVE_INFINITY = 0x10
const NEGATIVE_LARGE = 0x11
const NEGATIVE = 0x51
const NEGATIVE_SMALL = 0x52
const ZERO = 0x53
const POSITIVE_SMALL = 0x54
const POSITIVE = 0x55
const POSITIVE_LARGE = 0x95
const POSITIVE_INFINITY = 0x96

/** Added to exponents below zero; the smallest double is 2^-1074. */
const SMALL_BIAS = 1_074
const EXPONENT_MAX = 0xffff
/** The two-bit mark of a body byte that is not the last. */
const MORE = 2

const bits = new DataView(new ArrayBuffer(8))

/** The type encoded in the last byte of a value. */
type Kind = 0 | 1
const NUMBER: Kind = 0
const BIGINT: Kind = 1

/** Encodes a number; -0 becomes 0. The caller must reject NaN. */
export function encodeNumber(value: number, kind: Kind = NUMBER): string {
  if (value === 0) return String.fromCharCode(ZERO, kind)
  const negative = value < 0
  const magnitude = negative ? -value : value
  if (magnitude === Infinity) return String.fromCharCode(negative ? NEGATIVE_INFINITY : POSITIVE_INFINITY)
  if (magnitude < 2 ** 31 && Number.isInteger(magnitude)) return encodeSmallInteger(magnitude, negative, kind)
  return encodeDouble(magnitude, negative, kind)
}

/** Returns undefined if the value is too large for a key. */
export function encodeBigint(value: bigint): string | undefined {
  if (value >= -0x1fffffffffffffn && value <= 0x1fffffffffffffn) return encodeNumber(Number(value), BIGINT)
  const negative = value < 0n
  const magnitude = negative ? -value : value
  const hex = magnitude.toString(16)
  const exponent = hex.length * 4 - 1 - (Math.clz32(Number.parseInt(hex[0]!, 16)) - 28)
  if (exponent > EXPONENT_MAX) return undefined
  // Drop the leading 1 bit, and pad the rest to a multiple of six bits. Each pair of octal digits is then one group.
  const padding = BigInt((6 - (exponent % 6)) % 6)
  const octal = ((magnitude - (1n << BigInt(exponent))) << padding).toString(8)
  const digits = octal.padStart(Math.ceil(exponent / 6) * 2, '0')
  const groups: number[] = []
  for (let index = 0; index < digits.length; index += 2) groups.push(Number.parseInt(digits.slice(index, index + 2), 8))
  return head(exponent, negative) + body(groups, negative, BIGINT)
}

/**
 * Decodes the number that begins at `index`. Malformed bytes either throw INVALID_ARGUMENT or yield a value that
 * encodes differently, which `decodeTuple` detects by encoding the result again.
 */
export function decodeNumber(bytes: string, index: number): { value: number | bigint; end: number } {
  const code = bytes.charCodeAt(index)
  if (code === NEGATIVE_INFINITY || code === POSITIVE_INFINITY) {
    return { value: code === POSITIVE_INFINITY ? Infinity : -Infinity, end: index + 1 }
  }
  if (code === ZERO) return { value: bytes.charCodeAt(index + 1) === BIGINT ? 0n : 0, end: index + 2 }
  const negative = code < ZERO
  const { exponent, from } = readExponent(bytes, index, negative)
  const { groups, kind, end } = readBody(bytes, from, negative)
  const magnitude = kind === BIGINT ? bigintOf(groups, exponent) : doubleOf(groups, exponent)
  return { value: negative ? -magnitude : magnitude, end }
}

/** A fast path for integers below 2^31. It yields the same bytes as `encodeDouble`. */
function encodeSmallInteger(magnitude: number, negative: boolean, kind: Kind): string {
  const exponent = 31 - Math.clz32(magnitude)
  let left = magnitude - 2 ** exponent
  let bytes = head(exponent, negative)
  for (let count = exponent; ; count -= 6) {
    const group = count >= 6 ? left >>> (count - 6) : left << (6 - count)
    left -= count >= 6 ? group << (count - 6) : left
    if (left === 0) return bytes + String.fromCharCode(groupByte(group, lastMark(negative, kind), negative))
    bytes += String.fromCharCode(groupByte(group, MORE, negative))
  }
}

function encodeDouble(magnitude: number, negative: boolean, kind: Kind): string {
  // A subnormal double has no implicit leading 1. Scale it into the normal range, and correct the exponent below.
  const subnormal = magnitude < 2 ** -1_022
  bits.setFloat64(0, subnormal ? magnitude * 2 ** 54 : magnitude)
  const high = bits.getUint32(0)
  const low = bits.getUint32(4)
  const exponent = (high >>> 20) - 1_023 - (subnormal ? 54 : 0)
  // Divide the 52 mantissa bits into the first 24 (four groups) and the last 28, padded to 30 (five groups).
  const upper = ((high & 0xfffff) << 4) | (low >>> 28)
  const lower = (low & 0xfffffff) << 2
  const groups: number[] = []
  for (let shift = 18; shift >= 0; shift -= 6) groups.push((upper >>> shift) & 0x3f)
  for (let shift = 24; shift >= 0; shift -= 6) groups.push((lower >>> shift) & 0x3f)
  return head(exponent, negative) + body(groups, negative, kind)
}

function head(exponent: number, negative: boolean): string {
  if (exponent >= 0 && exponent < 64) return String.fromCharCode(negative ? NEGATIVE - exponent : POSITIVE + exponent)
  const biased = exponent < 0 ? exponent + SMALL_BIAS : exponent
  const encoded = negative ? EXPONENT_MAX - biased : biased
  const small = negative ? NEGATIVE_SMALL : POSITIVE_SMALL
  const large = negative ? NEGATIVE_LARGE : POSITIVE_LARGE
  return String.fromCharCode(exponent < 0 ? small : large, encoded >>> 8, encoded & 0xff)
}

function body(groups: readonly number[], negative: boolean, kind: Kind): string {
  let last = groups.length - 1
  while (last > 0 && groups[last] === 0) last -= 1
  let bytes = ''
  for (let index = 0; index < last; index += 1) bytes += String.fromCharCode(groupByte(groups[index]!, MORE, negative))
  return bytes + String.fromCharCode(groupByte(groups[last] ?? 0, lastMark(negative, kind), negative))
}

function groupByte(group: number, mark: number, negative: boolean): number {
  const byte = (group << 2) | mark
  return negative ? byte ^ 0xff : byte
}

function lastMark(negative: boolean, kind: Kind): number {
  return negative ? 1 - kind : kind
}

function readExponent(bytes: string, index: number, negative: boolean): { exponent: number; from: number } {
  const code = bytes.charCodeAt(index)
  if (code > NEGATIVE_LARGE && code <= NEGATIVE) return { exponent: NEGATIVE - code, from: index + 1 }
  if (code >= POSITIVE && code < POSITIVE_LARGE) return { exponent: code - POSITIVE, from: index + 1 }
  if (index + 3 > bytes.length) throw truncatedError()
  const encoded = bytes.charCodeAt(index + 1) * 256 + bytes.charCodeAt(index + 2)
  const biased = negative ? EXPONENT_MAX - encoded : encoded
  const small = code === NEGATIVE_SMALL || code === POSITIVE_SMALL
  return { exponent: small ? biased - SMALL_BIAS : biased, from: index + 3 }
}

function readBody(bytes: string, from: number, negative: boolean): { groups: number[]; kind: Kind; end: number } {
  const groups: number[] = []
  for (let index = from; index < bytes.length; index += 1) {
    const byte = negative ? bytes.charCodeAt(index) ^ 0xff : bytes.charCodeAt(index)
    const mark = byte & 3
    if (mark > MORE)
      throw new HoldfastError('INVALID_ARGUMENT', 'this is not a tuple key: a number has an unknown mark')
    groups.push(byte >>> 2)
    if (mark !== MORE) return { groups, kind: (mark === 1) !== negative ? BIGINT : NUMBER, end: index + 1 }
  }
  throw truncatedError()
}

function doubleOf(groups: readonly number[], exponent: number): number {
  let mantissa = 1
  for (let index = 0; index < groups.length; index += 1) mantissa += groups[index]! * 2 ** (-6 * (index + 1))
  return mantissa * 2 ** exponent
}

function bigintOf(groups: readonly number[], exponent: number): bigint {
  const octal = groups.map((group) => group.toString(8).padStart(2, '0')).join('')
  const shift = exponent - groups.length * 6
  const whole = BigInt(`0o1${octal}`)
  return shift >= 0 ? whole << BigInt(shift) : whole >> BigInt(-shift)
}

function truncatedError(): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', 'this is not a tuple key: it is cut off within a number')
}
