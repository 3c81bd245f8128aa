import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { formatRow, parseRow, type StoredRow } from '../../cli/data/rows.js'
import { ROW_BYTES_MAX } from '../../cli/input/json-rows.js'
import { decodeKey, encodeKey } from '../../src/client/data/keys.js'
import { encodeValue } from '../../src/client/data/values.js'
import type { Codec } from '../../src/client/index.js'
import type { Key } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { parseJson } from '../../src/common/json/text.js'
import { times } from '../support/property.js'

const bytes = fc.uint8Array({ minLength: 1, maxLength: 24 })
const rawKey = bytes.map((key) => `\0\0\0\x10${Buffer.from(key).toString('latin1')}` as Key)
/** Type codes of tuple elements are frequent, so that some of the bytes are tuples, and some almost. */
const tupleByte = fc.oneof(fc.nat(255), fc.constantFrom(0, 1, 2, 3, 4, 5, 0x53, 0x55, 0x56, 0xa0, 0xff))
const tupleKey = fc
  .array(tupleByte, { minLength: 1, maxLength: 12 })
  .map((key) => `\0\0\0\x11${String.fromCharCode(...key)}` as Key)

const number = fc.oneof(
  fc.double({ noNaN: true }),
  fc.bigInt(),
  fc.integer({ min: 50, max: 70 }).map((power) => 2 ** power),
)
const numbersKey = fc.array(number, { minLength: 1, maxLength: 3 }).map(encodeKey)

/** JSON as other programs may write it: numbers of any length, spaces and line breaks, duplicate names. */
const digits = fc.stringMatching(/^-?[1-9]\d{0,24}(\.\d{1,20})?([eE][+-]?\d{1,3})?$/)
const space = fc.constantFrom('', ' ', '\n', '\t')
const jsonText = fc.letrec<{ any: string }>((tie) => ({
  any: fc.oneof(
    { depthSize: 'small' },
    digits,
    fc.constantFrom('null', 'true', '"\\u00e9\\/"', '"é"', '{"$bytes":"AA=="}', '{"$odd":1}'),
    fc.array(tie('any'), { maxLength: 3 }).map((items) => `[${items.join(', ')}]`),
    fc.tuple(space, fc.array(tie('any'), { maxLength: 3 })).map(([gap, items]) => {
      return `{${items.map((item, at) => `"${'ab'[at % 2]}":${gap}${item}`).join(',')}${gap}}`
    }),
  ),
})).any

/** msgpack as other languages may write it: every type and length format, numbers as keys, times in nanoseconds. */
const packed = fc.letrec<{ any: number[] }>((tie) => ({
  any: fc.oneof(
    { depthSize: 'small' },
    fc.constantFrom<number[]>([0xc0], [0xc1], [0xc3], [7], [0xff], [0xa1, 0xff], [0xa1, 0x61], [0xd9, 1, 0x61]),
    fc.uint8Array({ minLength: 8, maxLength: 8 }).map((number) => [0xcf, ...number]),
    fc.uint8Array({ minLength: 8, maxLength: 8 }).map((number) => [0xcb, ...number]),
    fc.uint8Array({ minLength: 4, maxLength: 4 }).map((number) => [0xca, ...number]),
    fc.uint8Array({ minLength: 8, maxLength: 8 }).map((time) => [0xd7, 0xff, ...time]),
    fc.tuple(fc.nat(255), fc.nat(255)).map(([type, content]) => [0xd4, type, content]),
    fc.array(tie('any'), { maxLength: 3 }).map((items) => [0x90 + items.length, ...items.flat()]),
    fc.array(fc.tuple(tie('any'), tie('any')), { maxLength: 3 }).map((map) => [0x80 + map.length, ...map.flat(2)]),
  ),
})).any

const value: fc.Arbitrary<Pick<StoredRow, 'codec' | 'value'>> = fc.oneof(
  fc.record({ codec: fc.constantFrom<Codec>('utf8', 'json', 'msgpack', 'bytes'), value: bytes }),
  jsonText.map((text) => ({ codec: 'json' as const, value: Buffer.from(text) })),
  packed.map((value) => ({ codec: 'msgpack' as const, value: Uint8Array.from(value) })),
)

const read = (text: string, codec: Codec = 'msgpack') => parseRow({ text, line: 1 }, codec)

describe('a row of an export', () => {
  it('is read as the same key and the same bytes, whichever client has written them', async () => {
    let readable = 0
    await fc.assert(
      fc.property(fc.oneof(rawKey, tupleKey, numbersKey), value, (stored, { codec, value }) => {
        const line = formatRow({ key: decodeKey(stored), value, codec })
        expect(line).not.toContain('\n')
        const row = read(line)
        expect(encodeKey(row.key)).toBe(stored)
        expect([row.codec, Buffer.from(row.value)]).toEqual([codec, Buffer.from(value)])
        if ('value' in JSON.parse(line)) readable += 1
      }),
      times(800, 1),
    )
    expect(readable).toBeGreaterThan(50)
  })

  it.each<[Codec, unknown, string]>([
    ['utf8', 'grüße\n', '"grüße\\n"'],
    ['json', { id: 7, $a: [1.5] }, '{"id":7,"$a":[1.5]}'],
    [
      'msgpack',
      { id: 7, big: 2n ** 60n, at: new Date(0) },
      '{"id":7,"big":{"$bigint":"1152921504606846976"},"at":{"$date":"1970-01-01T00:00:00.000Z"}}',
    ],
    ['msgpack', [2 ** 60, 1e300, 0.1], '[{"$number":"1152921504606847000"},1e+300,0.1]'],
  ])('is readable where the SDK wrote it: %s, case %#', (codec, value, shown) => {
    const line = formatRow({ key: 'a', value: encodeValue(value, codec), codec })
    expect(line).toBe(`{"key":"a","value":${shown},"codec":"${codec}"}`)
  })

  it.each([
    ['{"id": 1234567890123456781}', '{"id": 1234567890123456781}'],
    ['{"a":1,"a":0.1000000000000000000001}', '{"a":1,"a":0.1000000000000000000001}'],
  ])('preserves every digit of JSON written by another language: %s', (text, shown) => {
    expect(formatRow({ key: 'a', value: Buffer.from(text), codec: 'json' })).toContain(`"value":${shown},`)
  })

  it('fits into a line, however many escapes the value needs', () => {
    const worst = new Uint8Array(limits.valueBytesMax).fill(1)
    const line = formatRow({ key: '\x01'.repeat(4_092), value: worst, codec: 'utf8' })
    expect(line.length).toBeLessThan(ROW_BYTES_MAX)
    expect(Buffer.compare(read(line).value, worst)).toBe(0)
  })
})

describe('numbers in JSON', () => {
  it.each([
    ['1234567890123456781', { $bigint: '1234567890123456781' }],
    ['[9007199254740992, -9007199254740991]', [{ $bigint: '9007199254740992' }, -9007199254740991]],
    ['{"a":"1234567890123456781"}', { a: '1234567890123456781' }],
    ['[0.1, 1.10, 1e3, 0.10000000000000001, 5e-324]', [0.1, 1.1, 1000, 0.1, 5e-324]],
    [
      '{"a":[9007199254740993,0.5e0, 9007199254740995]}',
      { a: [{ $bigint: '9007199254740993' }, 0.5, { $bigint: '9007199254740995' }] },
    ],
    ['51.507350921630859375', 51.50735092163086],
    ['1802657377724480.2', 1802657377724480.2],
    ['[1e20, -0.0e0]', [{ $number: '100000000000000000000' }, { $number: '-0' }]],
  ])('%s is read without loss', (text, value) => {
    expect(parseJson(text)).toEqual(value)
  })

  it.each(['0.3333333333333333333333', '1e400', '1e-400', '[1, 12345678.123456789012]'])('%s is rejected', (text) => {
    expect(() => parseJson(text)).toThrow(/would be rounded to/)
  })

  it('every double can be read from its text', async () => {
    const double = fc.double({ noNaN: true, noDefaultInfinity: true })
    await fc.assert(
      fc.property(double, fc.integer({ min: 17, max: 60 }), (number, digits) => {
        for (const text of [String(number), number.toExponential(), number.toPrecision(digits)]) {
          const read = parseJson(text)
          const value = typeof read === 'object' ? Number(Object.values(read!)[0]) : read
          expect(value === 0 ? 0 : value).toBe(number === 0 ? 0 : number)
        }
      }),
      times(300, 2),
    )
  })
})
