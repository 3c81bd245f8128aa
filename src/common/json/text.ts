import { HoldfastError } from '../base/errors.js'
import { numberToJson } from './elements.js'

/** This is deeper than any value that can be stored, and keeps later copies and comparisons from overflowing the stack. */
export const DEPTH_MAX = 500
/** Matches a number, `true`, `false` or `null`, and whatever stands in their place in invalid JSON. */
const SCALAR = /.[^\s,\]}]*/sy
/** Matches number literals that a double might round: those with an exponent, or with 16 or more digits and points. */
const MAY_LOSE = /[\d.]{16}|\d[eE]/
/** The maximum number of digits of Number.toExponential. */
const DIGITS_MAX = 101

export interface JsonLimits {
  /** The maximum number of values and names. Parsed, each takes up to thirty times the memory of its text. */
  readonly itemsMax?: number
  readonly depthMax?: number
}

/**
 * Like JSON.parse, but never loses data silently. Integers beyond 2^53 become `{"$bigint": …}`.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a number that a double would round, a duplicate key with a different
 * value, or too much nesting; `TOO_LARGE` for too many items. SyntaxError if the text is not JSON.
 */
export function parseJson(text: string, limits: JsonLimits = {}): unknown {
  const { duplicate, longNumbers } = outlineOf(text, limits)
  const parsed: unknown = JSON.parse(text)
  if (duplicate !== null) throw duplicateName(duplicate)
  // A reviver could read the literals too, but it needs several times the memory of the parsed value.
  let exact = ''
  let from = 0
  for (const { literal, at } of longNumbers) {
    const form = parseNumber(literal)
    if (typeof form === 'number') continue
    exact += text.slice(from, at) + JSON.stringify(form)
    from = at + literal.length
  }
  return exact === '' ? parsed : JSON.parse(exact + text.slice(from))
}

/** Checks JSON that is kept as text, and so loses neither digits nor duplicate keys. Throws like `parseJson`. */
export function expectJson(text: string, limits: JsonLimits): void {
  outlineOf(text, limits)
  JSON.parse(text)
}

/**
 * Splits a valid JSON object into the exact source text of each member, which a parser would not preserve. Imports use
 * it to store JSON values byte for byte.
 */
export function membersOf(text: string, limits: JsonLimits): ReadonlyMap<string, string> {
  const { root } = outlineOf(text, limits)
  if (root?.duplicate !== undefined) throw duplicateName(root.duplicate)
  return root?.members ?? new Map()
}

/** An object or array whose text is being read. */
class Container {
  /** The source text of each member. It stays undefined in an array. */
  members: Map<string, string> | undefined
  /** The first name that has two different values. */
  duplicate: string | undefined
  #name: string | null = null
  #valueFrom = 0

  beginMember(quotedName: string, valueFrom: number): void {
    this.#name = quotedName.includes('\\') ? (JSON.parse(quotedName) as string) : quotedName.slice(1, -1)
    this.#valueFrom = valueFrom
  }

  endMember(text: string, valueTo: number): void {
    if (this.#name === null) return
    const value = text.slice(this.#valueFrom, valueTo).trim()
    this.members ??= new Map()
    if (this.members.getOrInsert(this.#name, value) !== value) this.duplicate ??= this.#name
    this.#name = null
  }
}

interface Outline {
  root: Container | undefined
  duplicate: string | null
  /** The literals that a double might round. */
  readonly longNumbers: { readonly literal: string; readonly at: number }[]
}

/**
 * Finds what JSON.parse does not report, and enforces the limits before any value is built. It leaves the syntax to
 * JSON.parse, and takes linear time on any text.
 */
function outlineOf(text: string, { itemsMax = Number.POSITIVE_INFINITY, depthMax = DEPTH_MAX }: JsonLimits): Outline {
  const outline: Outline = { root: undefined, duplicate: null, longNumbers: [] }
  const open: Container[] = []
  let lastString = ''
  let items = 0
  for (let at = 0, next = 1; at < text.length; at = next, next += 1) {
    const character = text[at]!
    if (character <= ' ') continue
    if (character === ':') open.at(-1)?.beginMember(lastString, next)
    else if (character === ',') open.at(-1)?.endMember(text, at)
    else if (character === '}' || character === ']') {
      outline.root = open.pop()
      outline.root?.endMember(text, at)
      outline.duplicate ??= outline.root?.duplicate ?? null
    } else {
      items += 1
      if (character === '{' || character === '[') open.push(new Container())
      else if (character === '"') {
        next = endOfString(text, at)
        lastString = text.slice(at, next)
      } else {
        SCALAR.lastIndex = at
        const literal = SCALAR.exec(text)![0]
        next = at + literal.length
        if (MAY_LOSE.test(literal)) outline.longNumbers.push({ literal, at })
      }
      if (open.length > depthMax)
        throw new HoldfastError('INVALID_ARGUMENT', `the JSON is nested over ${DEPTH_MAX} deep`)
      if (items > itemsMax)
        throw new HoldfastError('TOO_LARGE', `the JSON has over ${itemsMax} values and names; split it`)
    }
  }
  return outline
}

/** Returns the offset after the string that begins at `from`. */
function endOfString(text: string, from: number): number {
  let at = from + 1
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at + 1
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
  const problem = `${JSON.stringify(name)} occurs twice in one object, and only one of them can be kept`
  return new HoldfastError('INVALID_ARGUMENT', problem)
}
