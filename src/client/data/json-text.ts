import { HoldfastError } from '../../common/base/errors.js'
import { valueToJson } from './value-json.js'

/**
 * Matches the structure of valid JSON text: a string, with the colon that follows if it is the name of a member; or a
 * bracket or comma.
 */
const MARK = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}[\],]/g
/** Matches a string (whose digits must be left alone) or a number in valid JSON text. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
/** Numbers with up to 15 digits are converted to doubles and back without a change. */
const MAY_LOSE = /[\d.]{16}|\d[eE]/
/** The maximum number of digits of Number.toExponential. */
const DIGITS_MAX = 101

/**
 * Like JSON.parse, but without silent losses: integers above 2^53 become `{"$bigint": …}`; numbers that a double can't
 * represent, and duplicate names in an object, are refused.
 */
export function parseJson(text: string): unknown {
  const parsed: unknown = JSON.parse(text)
  if (text.includes('{')) refuseDuplicates(text)
  if (!MAY_LOSE.test(text)) return parsed
  return JSON.parse(text.replace(STRING_OR_NUMBER, (token) => (token.startsWith('"') ? token : exactJson(token))))
}

/** The members of an object, each with the text of its value. Null: the text is valid JSON, but not an object. */
export function membersOf(text: string): ReadonlyMap<string, string> | null {
  const parsed: unknown = JSON.parse(text)
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return null
  const members = new Map<string, string>()
  let depth = 0
  let open: { readonly name: string; readonly from: number } | null = null
  for (const { 0: mark, 1: quoted, 2: colon, index } of text.matchAll(MARK)) {
    if (quoted !== undefined) {
      if (colon === undefined || depth > 1) continue
      open = { name: JSON.parse(quoted) as string, from: index + mark.length }
      if (members.has(open.name)) throw duplicateName(quoted)
      continue
    }
    if (open !== null && depth === 1 && (mark === ',' || mark === '}')) {
      members.set(open.name, text.slice(open.from, index).trim())
      open = null
    }
    if (mark === '{' || mark === '[') depth += 1
    else if (mark !== ',') depth -= 1
  }
  return members
}

function refuseDuplicates(text: string): void {
  const open: Set<string>[] = []
  for (const [mark, quoted, colon] of text.matchAll(MARK)) {
    if (mark === '{') open.push(new Set())
    else if (mark === '}') open.pop()
    else if (quoted !== undefined && colon !== undefined) {
      const name = JSON.parse(quoted) as string
      const names = open.at(-1)
      if (names?.has(name)) throw duplicateName(quoted)
      names?.add(name)
    }
  }
}

function exactJson(literal: string): string {
  const value = Number(literal)
  if (/^-?\d+$/.test(literal) && !Number.isSafeInteger(value)) return `{"$bigint":"${literal}"}`
  if (isExact(literal, value)) return JSON.stringify(valueToJson(value))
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
  return number
    .replace(/[eE].*/, '')
    .replace(/[-.]/g, '')
    .replace(/^0+|0+$/g, '')
}

function duplicateName(name: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `${name} occurs twice in one object, and only one of them can be kept`)
}
