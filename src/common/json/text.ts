import { parse } from 'lossless-json'
import { HoldfastError } from '../base/errors.js'
import { numberToJson } from './elements.js'

/**
 * Matches the structure of valid JSON text: a string, with the colon that follows if it is the name of a member; or a
 * bracket or comma.
 */
const TOKEN = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}[\],]/g
/** Matches number literals that a double might round: those with an exponent, or with 16 or more digits and points. */
const MAY_LOSE = /[\d.]{16}|\d[eE]/
/** The maximum number of digits of Number.toExponential. */
const DIGITS_MAX = 101

/**
 * Like JSON.parse, but never loses data silently. Integers beyond 2^53 become `{"$bigint": …}`.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a number that a double would round, or a duplicate key with a different
 * value. SyntaxError if the text is not JSON.
 */
export function parseJson(text: string): unknown {
  return parse(text, null, {
    parseNumber,
    onDuplicateKey({ key }) {
      throw duplicateName(JSON.stringify(key))
    },
  })
}

/**
 * Splits a JSON object into the exact source text of each member, which a parser would not preserve. Imports use it to
 * store JSON values byte for byte. Returns null if the text is valid JSON but not an object.
 */
export function membersOf(text: string): ReadonlyMap<string, string> | null {
  const parsed: unknown = JSON.parse(text)
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return null
  const members = new Map<string, string>()
  let depth = 0
  // The top-level member being read, and the offset at which its value starts.
  let open: { readonly name: string; readonly from: number } | null = null
  for (const { 0: token, 1: quoted, 2: colon, index } of text.matchAll(TOKEN)) {
    if (quoted !== undefined) {
      if (colon === undefined || depth > 1) continue
      open = { name: JSON.parse(quoted) as string, from: index + token.length }
      if (members.has(open.name)) throw duplicateName(quoted)
      continue
    }
    if (open !== null && depth === 1 && (token === ',' || token === '}')) {
      members.set(open.name, text.slice(open.from, index).trim())
      open = null
    }
    if (token === '{' || token === '[') depth += 1
    else if (token !== ',') depth -= 1
  }
  return members
}

function parseNumber(literal: string): unknown {
  const value = Number(literal)
  if (!MAY_LOSE.test(literal)) return value
  if (/^-?\d+$/.test(literal) && !Number.isSafeInteger(value)) return { $bigint: literal }
  if (isExact(literal, value)) return numberToJson(value)
  const expected = 'write fewer digits, or the number as a string'
  throw new HoldfastError('INVALID_ARGUMENT', `${literal} would be rounded to ${value}: ${expected}`)
}

/** Whether the double prints like the literal: in its shortest form, or with the same number of digits. */
function isExact(literal: string, value: number): boolean {
  const digits = digitsOf(literal)
  if (digits === '' || digits === digitsOf(String(value))) return true
  return digits.length <= DIGITS_MAX && digitsOf(value.toExponential(digits.length - 1)) === digits
}

/** The significant digits, without sign, exponent, and zeros at either end. */
function digitsOf(number: string): string {
  // Without the lookbehind, a long run of inner zeros would take quadratic time.
  return number
    .replace(/[eE].*/, '')
    .replace(/[-.]/g, '')
    .replace(/^0+|(?<!0)0+$/g, '')
}

function duplicateName(name: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `${name} occurs twice in one object, and only one of them can be kept`)
}
