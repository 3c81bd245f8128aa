import { isBytes } from './bytes.js'
import { HoldfastError } from './errors.js'
import { textFromUtf8, utf8FromText } from './text.js'
import { decodeNumber, encodeBigint, encodeNumber, NUMBER_CODES } from './tuple-number.js'

/**
 * An encoding of tuples as binary strings that preserves their order: element by element, a prefix before its
 * continuations, and null < false < true < bytes < strings (in UTF-8 order) < numbers (numbers and bigints in one
 * numeric order, 1 < 1n < 1.5) < nested tuples.
 *
 * Each element is a code byte and its content; bytes, strings and nested tuples end with a zero byte (a zero byte
 * inside them is followed by 255, and no code is 0 or 255). There is no terminator, so the encoding of a tuple's prefix
 * is a prefix of the tuple's encoding.
 *
 * Different tuples have different encodings, except that -0 equals 0. Values without a place in this order are rejected
 * with INVALID_ARGUMENT, which names the value and its index: NaN, strings with a lone surrogate, undefined, holes,
 * objects. Buffers are accepted as bytes; decoding returns plain Uint8Arrays.
 */
export type TupleElement = null | boolean | Uint8Array | string | number | bigint | readonly TupleElement[]

const NULL = 0x01
const FALSE = 0x02
const TRUE = 0x03
const BYTES = 0x04
const STRING = 0x05
const NESTED = 0xa0
const END = '\0'
/** The path of the outermost tuple. A path lists the indexes that lead to a nested tuple, for error messages. */
const TOP: readonly number[] = []

/** Deepest nesting of tuples; also stops at a tuple that contains itself. */
export const TUPLE_DEPTH_MAX = 32

/** Returns a binary string, '' for the empty tuple. */
export function encodeTuple(tuple: readonly TupleElement[]): string {
  let bytes = ''
  for (let index = 0; index < tuple.length; index += 1) bytes += encodeElement(tuple[index], tuple, index, TOP)
  return bytes
}

/** The inverse of `encodeTuple`. Throws INVALID_ARGUMENT for any other bytes. */
export function decodeTuple(bytes: string): TupleElement[] {
  const elements: TupleElement[] = []
  for (let offset = 0; offset < bytes.length;) {
    const { element, end } = decodeElement(bytes, offset, 1)
    elements.push(element)
    offset = end
  }
  if (encodeTuple(elements) !== bytes) throw malformed('it is not in canonical form')
  return elements
}

/** Where the element that begins at `offset` ends, if it is a nested tuple; null for anything else. */
export function nestedEnd(bytes: string, offset: number): number | null {
  if (bytes.charCodeAt(offset) !== NESTED) return null
  try {
    return decodeElement(bytes, offset, 1).end
  } catch (error) {
    if (error instanceof HoldfastError) return null
    throw error
  }
}

/**
 * The encodings of `tuple` and of every tuple that begins with its elements: from `start` up to, not including, `end`.
 */
export function tuplePrefixSpan(tuple: readonly TupleElement[]): { start: string; end: string } {
  const start = encodeTuple(tuple)
  return { start, end: `${start}\xff` }
}

function encodeElement(element: unknown, tuple: readonly unknown[], index: number, path: readonly number[]): string {
  switch (typeof element) {
    case 'string': {
      const utf8 = utf8FromText(element)
      if (utf8 === null) throw invalidElement('a string with a lone surrogate', [...path, index])
      return `\x05${escapeZeros(utf8)}\0`
    }
    case 'number':
      if (Number.isNaN(element)) throw invalidElement('NaN', [...path, index])
      return encodeNumber(element)
    case 'bigint': {
      const bytes = encodeBigint(element)
      if (bytes === undefined) throw invalidElement('a bigint of more than 65,536 bits', [...path, index])
      return bytes
    }
    case 'boolean':
      return element ? '\x03' : '\x02'
    case 'undefined':
      throw invalidElement(index in tuple ? 'undefined' : 'a hole', [...path, index])
    case 'object':
      if (element === null) return '\x01'
      if (isBytes(element)) return `\x04${escapeZeros(binaryFromBytes(element))}\0`
      if (Array.isArray(element)) return encodeNested(element, path.concat(index))
      throw invalidElement(`an object (${element.constructor?.name ?? 'without prototype'})`, [...path, index])
    default:
      throw invalidElement(`a ${typeof element}`, [...path, index])
  }
}

function encodeNested(tuple: readonly unknown[], path: readonly number[]): string {
  if (path.length > TUPLE_DEPTH_MAX) throw invalidElement(`nested more than ${TUPLE_DEPTH_MAX} deep`, path)
  let bytes = '\xa0'
  for (let index = 0; index < tuple.length; index += 1) bytes += encodeElement(tuple[index], tuple, index, path)
  return bytes + END
}

function decodeElement(bytes: string, offset: number, depth: number): { element: TupleElement; end: number } {
  const code = bytes.charCodeAt(offset)
  if (code >= NUMBER_CODES.first && code <= NUMBER_CODES.last) {
    const { value, end } = decodeNumber(bytes, offset)
    return { element: value, end }
  }
  switch (code) {
    case NULL:
      return { element: null, end: offset + 1 }
    case FALSE:
      return { element: false, end: offset + 1 }
    case TRUE:
      return { element: true, end: offset + 1 }
    case BYTES: {
      const { content, end } = readEscaped(bytes, offset + 1)
      return { element: bytesFromBinary(content), end }
    }
    case STRING: {
      const { content, end } = readEscaped(bytes, offset + 1)
      const text = textFromUtf8(content)
      if (text === null) throw malformed('a string in it is not UTF-8')
      return { element: text, end }
    }
    case NESTED:
      return decodeNested(bytes, offset + 1, depth)
    default:
      throw malformed(`no element begins with byte ${code}`)
  }
}

function decodeNested(bytes: string, from: number, depth: number): { element: TupleElement[]; end: number } {
  if (depth > TUPLE_DEPTH_MAX) throw malformed(`it is nested more than ${TUPLE_DEPTH_MAX} deep`)
  const elements: TupleElement[] = []
  for (let offset = from; offset < bytes.length;) {
    if (bytes[offset] === END) return { element: elements, end: offset + 1 }
    const { element, end } = decodeElement(bytes, offset, depth + 1)
    elements.push(element)
    offset = end
  }
  throw malformed('it is cut off within a nested tuple')
}

function escapeZeros(bytes: string): string {
  return bytes.includes('\0') ? bytes.replaceAll('\0', '\0\xff') : bytes
}

function readEscaped(bytes: string, from: number): { content: string; end: number } {
  let end = bytes.indexOf(END, from)
  const escaped = end >= 0 && bytes[end + 1] === '\xff'
  while (end >= 0 && bytes[end + 1] === '\xff') end = bytes.indexOf(END, end + 2)
  if (end < 0) throw malformed('it is cut off within a string or bytes')
  const content = bytes.slice(from, end)
  return { content: escaped ? content.replaceAll('\0\xff', '\0') : content, end: end + 1 }
}

export function binaryFromBytes(bytes: Uint8Array): string {
  let binary = ''
  for (let offset = 0; offset < bytes.length; offset += 1) binary += String.fromCharCode(bytes[offset]!)
  return binary
}

function bytesFromBinary(binary: string): Uint8Array {
  const bytes = new Uint8Array(binary.length)
  for (let offset = 0; offset < binary.length; offset += 1) bytes[offset] = binary.charCodeAt(offset)
  return bytes
}

function invalidElement(what: string, path: readonly number[]): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `a tuple key cannot hold ${what}: element [${path.join('][')}]`)
}

function malformed(why: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `this is not a tuple key: ${why}`)
}
