import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { valueFromJson, valueToJson } from '../../src/client/data/value-json.js'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import { isSafeMsgpack } from '../../src/common/base/msgpack.js'

describe('maps and sets', () => {
  it('survive MessagePack and the JSON notation', async () => {
    const key = fc.constantFrom<unknown>('__proto__', '1', 1, 1n, null, undefined, Number.NaN, 0xd448)
    const { value } = fc.letrec<{ value: unknown }>((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        key,
        fc.uint8Array(),
        fc.array(key).map((members) => new Set(members)),
        fc.array(fc.tuple(key, tie('value'))).map((entries) => new Map(entries)),
        tie('value').map((inner) => ({ inner })),
      ),
    }))
    const roundTrips = (values: unknown[]) => {
      const bytes = encodeValue(values, 'msgpack')
      expect(isSafeMsgpack(bytes, 'value')).toBe(true)
      expect(decodeValue(bytes, 'msgpack')).toStrictEqual(values)
      expect(valueFromJson(JSON.parse(JSON.stringify(valueToJson(values))))).toStrictEqual(values)
    }
    await fc.assert(fc.property(fc.array(value), roundTrips), { numRuns: 200, seed: 1 })
  })

  it('are stored as arrays with a tag, which is invalid anywhere else', () => {
    expect([...encodeValue(new Map([[1, 2]]), 'msgpack')]).toEqual([0x93, 0xd4, 0x48, 0, 1, 2])
    expect([...encodeValue(new Set([7]), 'msgpack')]).toEqual([0x92, 0xd4, 0x48, 1, 7])
    expect(isSafeMsgpack(Uint8Array.of(0x92, 7, 0xd4, 0x48, 1), 'value')).toBe(false)
  })
})
