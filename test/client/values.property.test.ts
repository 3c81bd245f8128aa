import { Buffer } from 'node:buffer'
import vm from 'node:vm'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { codecs } from '../../src/common/protocol/codecs.js'
import { times } from '../support/property.js'

/** All kinds of JavaScript values that users may store, created in this realm or in another one, as in Jest. */
const sources = {
  undefined: 'undefined',
  null: 'null',
  booleans: 'true',
  zero: '0',
  'minus zero': '-0',
  'a small number': '-17',
  'a large number': '2 ** 53',
  'a fraction': '0.1',
  NaN: 'NaN',
  infinity: '-Infinity',
  'a small bigint': '5n',
  'a bigint of 64 bits': '2n ** 64n - 1n',
  'a larger bigint': '2n ** 64n',
  text: '"grüße 🎈\\0"',
  'a lone surrogate': '"a\\ud83d"',
  'U+FFFD': '"\\ufffd"',
  'a symbol': 'Symbol("s")',
  'a function': '() => 1',
  'a class': 'class A {}',
  'a date': 'new Date(1_700_000_000_123)',
  'a date before 1970': 'new Date(-1)',
  'the last date': 'new Date(8.64e15)',
  'an invalid date': 'new Date(NaN)',
  'a date of a class': 'new (class Day extends Date {})(5)',
  'a map': 'new Map([["a", 1]])',
  'a set': 'new Set([1])',
  'a weak map': 'new WeakMap()',
  'a regular expression': '/a/g',
  'an error': 'new Error("no")',
  'a promise': 'Promise.resolve(1)',
  'search parameters': 'new URLSearchParams("a=1")',
  'a URL': 'new URL("http://a.b")',
  'private fields': 'new (class Secret { #a = 1; has() { return this.#a } })()',
  'a class with fields': 'new (class Point { x = 1 })()',
  'a boxed string': 'new String("a")',
  'a boxed number': 'Object(1)',
  'a boxed bigint': 'Object(1n)',
  bytes: 'Uint8Array.of(1, 2, 255)',
  'no bytes': 'new Uint8Array(0)',
  'a piece of bytes': 'Uint8Array.of(1, 2, 3, 4).subarray(1, 3)',
  'a buffer': 'Buffer.from("bytes")',
  'an empty buffer': 'Buffer.alloc(0)',
  'a buffer of one byte': 'Buffer.of(1)',
  'bytes of a class': 'new (class Hash extends Uint8Array {})(2)',
  'clamped bytes': 'Uint8ClampedArray.of(1)',
  floats: 'Float32Array.of(1, 2)',
  'long integers': 'BigInt64Array.of(1n)',
  'an array buffer': 'new ArrayBuffer(4)',
  'a shared array buffer': 'new SharedArrayBuffer(4)',
  'a data view': 'new DataView(new ArrayBuffer(4))',
  arguments: '(function () { return arguments })(1, 2)',
  Math: 'Math',
  JSON: 'JSON',
  'a generator': '(function* () {})()',
  'an iterator': '[1][Symbol.iterator]()',
  'an array with a hole': '[1, , 3]',
  'an array that begins with a hole': 'Object.assign([, 1], { x: 1 })',
  'an array with a property': 'Object.assign([1], { index: 0 })',
  'a match': '/b/.exec("abc")',
  'an array of a class': 'new (class List extends Array {})(3).fill(0)',
  'no prototype': 'Object.assign(Object.create(null), { a: 1 })',
  'something inherited': 'Object.create({ a: 1 })',
  'an accessor': '({ get a() { return 1 } })',
  'a property that is not enumerable': 'Object.defineProperty({}, "a", { value: 1 })',
  'a property named by a symbol': '({ [Symbol("s")]: 1 })',
  'an own __proto__': 'JSON.parse(\'{"__proto__": 1}\')',
  'a function named toJSON': '({ toJSON() { return 1 } })',
  'a value named toJSON': '({ toJSON: 1, constructor: "c", hasOwnProperty: 2, length: 3 })',
  'a proxy': 'new Proxy({ a: 1 }, {})',
  'something within itself': '(() => { const a = {}; a.a = a; return a })()',
  'the same thing twice': '(() => { const a = [1]; return { a, b: a } })()',
} as const

const other = vm.createContext({ Buffer, URL, URLSearchParams })
const evaluate = (source: string): [here: unknown, elsewhere: unknown] => [
  vm.runInThisContext(`(${source})`),
  vm.runInContext(`(${source})`, other),
]
const leaf = fc
  .tuple(fc.constantFrom(...Object.values(sources)), fc.nat({ max: 1 }))
  .map(([source, realm]) => evaluate(source)[realm])

const name = fc.oneof(fc.string({ maxLength: 3 }), fc.constantFrom('constructor', 'toJSON', '0', 'length', 'a b'))
const { value: anyValue } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    leaf,
    fc.oneof(fc.string({ unit: 'binary' }), fc.double(), fc.maxSafeInteger(), fc.bigInt(), fc.uint8Array(), fc.date()),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(name, tie('value'), { maxKeys: 4 }),
  ),
}))

/** Whether two values are equal for users: accessors count as their value, and the realm does not matter. */
function isSame(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || a === null || typeof b !== 'object' || b === null) return Object.is(a, b)
  if (kindOf(a) !== kindOf(b)) return false
  if (kindOf(a) === 'Date') return Object.is(Number(a), Number(b))
  if (['Map', 'Set'].includes(kindOf(a))) return isSame([...(a as Set<unknown>)], [...(b as Set<unknown>)])
  const names = Reflect.ownKeys(a).filter((key) => Object.prototype.propertyIsEnumerable.call(a, key))
  if (Array.isArray(a) && a.length !== (b as unknown[]).length) return false
  return (
    names.length === Object.keys(b).length &&
    names.every((key) => Object.hasOwn(b, key) && isSame(a[key as never], b[key as never]))
  )
}

function kindOf(value: object): string {
  return (Object.getPrototypeOf(value) as object | null)?.constructor.name ?? 'Object'
}

function bytesIn(value: unknown): Uint8Array[] {
  if (value instanceof Uint8Array) return [value]
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(bytesIn) : []
}

/** Returns whether the value was restored or rejected. Throws in all other cases. */
function store(value: unknown, codec: (typeof codecs)[number]): 'back' | 'rejected' {
  let stored: Uint8Array
  try {
    stored = encodeValue(value, codec)
  } catch (error) {
    if (error instanceof HoldfastError && /^codec \w+ cannot hold .{3,}/.test(error.message)) return 'rejected'
    throw error
  }
  // As in a received frame: within a larger buffer.
  const back = decodeValue(Buffer.concat([Buffer.from('x'), stored]).subarray(1), codec)
  // This codec stores no class.
  const expected = codec === 'bytes' ? new Uint8Array(value as Uint8Array) : value
  if (!isSame(expected, back)) throw new Error(`${codec} gave back something else`)
  for (const bytes of bytesIn(back)) {
    expect(bytes.buffer.byteLength).toBe(bytes.length)
  }
  return 'back'
}

describe('any value', () => {
  it('is restored or rejected with an error, whatever its type and realm', async () => {
    await fc.assert(
      fc.property(anyValue, fc.constantFrom(...codecs), (value, codec) => void store(value, codec)),
      times(3_000, 50_000),
    )
  })

  it('is restored with msgpack, except in the listed cases', () => {
    const rejected = Object.entries(sources).filter(([, source]) =>
      evaluate(source).every((value) => store({ value }, 'msgpack') === 'rejected'),
    )
    expect(rejected.map(([what]) => what)).toEqual([
      'a larger bigint',
      'a lone surrogate',
      'a symbol',
      'a function',
      'a class',
      'a date of a class',
      'a weak map',
      'a regular expression',
      'an error',
      'a promise',
      'search parameters',
      'a URL',
      'private fields',
      'a class with fields',
      'a boxed string',
      'a boxed number',
      'a boxed bigint',
      'bytes of a class',
      'clamped bytes',
      'floats',
      'long integers',
      'an array buffer',
      'a shared array buffer',
      'a data view',
      'arguments',
      'Math',
      'JSON',
      'a generator',
      'an iterator',
      'an array with a hole',
      'an array that begins with a hole',
      'an array with a property',
      'a match',
      'an array of a class',
      'something inherited',
      'a property named by a symbol',
      'an own __proto__',
      'a function named toJSON',
      'something within itself',
    ])
  })

  it('is rejected with the path to the unsupported part', () => {
    const value = { 'a b': [{ list: [1, new URLSearchParams('a=1')] }] }
    expect(() => encodeValue(value, 'msgpack')).toThrow(
      'codec msgpack cannot hold an object of class URLSearchParams, at ["a b"][0].list[1]',
    )
  })

  it.each(['msgpack', 'json'] as const)('is rejected by %s if it is raw JSON', (codec) => {
    const raw = Reflect.get(JSON, 'rawJSON')('123')
    expect(() => encodeValue({ raw }, codec)).toThrow(`codec ${codec} cannot hold the result of JSON.rawJSON, at .raw`)
  })

  it('is accepted if it only looks like raw JSON', () => {
    const lookalike = Object.assign(Object.create(null), { rawJSON: '123' })
    expect(Buffer.from(encodeValue(lookalike, 'json')).toString()).toBe('{"rawJSON":"123"}')
  })

  it('is rejected quickly if it contains the same parts many times', () => {
    let value: unknown = 1
    for (let depth = 0; depth < 100; depth++) value = [value, value]
    for (const codec of ['msgpack', 'json'] as const) {
      expect(() => encodeValue(value, codec)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }))
    }
  })
})
