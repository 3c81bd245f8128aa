import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeValue, encodeValue } from '../../../src/client/data/values.js'
import type { Codec } from '../../../src/common/protocol/codecs.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { times } from '../../support/property.js'
import { Harness, k, put, writeAt } from './helpers.js'

const MAX = Number.MAX_SAFE_INTEGER
const increment = (key: string, by: number, codec: Codec = 'msgpack'): Write => ({
  kind: 'increment',
  key: k(key),
  by,
  codec,
})
const putValue = (value: unknown, codec: Codec): Write => ({
  kind: 'put',
  key: k('n'),
  codec,
  value: encodeValue(value, codec),
})

describe('an increment', () => {
  it('starts from 0 and sees earlier increments in the same entry', () => {
    const range = new Harness()
    const { outcomes, records } = range.apply(
      writeAt(1, [increment('n', 5)]),
      writeAt(2, [increment('n', -7)]),
      writeAt(3, [increment('m', 1)]),
    )
    expect(outcomes).toMatchObject([{ results: [5] }, { results: [-2] }, { results: [1] }])
    expect(records.map(({ value, codec }) => decodeValue(value!, codec))).toEqual([5, -2, 1])
  })

  it('is exact over all safe integers, and stores the same bytes as a put of the sum', async () => {
    await fc.assert(
      fc.property(
        fc.maxSafeInteger(),
        fc.maxSafeInteger(),
        fc.constantFrom<Codec>('msgpack', 'json'),
        (before, by, codec) => {
          const range = new Harness()
          range.apply(writeAt(1, [putValue(before, codec)]))
          const { outcomes, records } = range.apply(writeAt(2, [increment('n', by, 'utf8')]))
          const sum = BigInt(before) + BigInt(by)
          if (sum > MAX || sum < -MAX) {
            expect([outcomes[0]?.kind, records]).toEqual(['invalid', []])
            return
          }
          expect(outcomes).toMatchObject([{ results: [Number(sum)] }])
          expect(records).toMatchObject([{ codec, value: encodeValue(Number(sum), codec) }])
        },
      ),
      times(300, 20_261_222),
    )
  })

  it.each([
    0,
    127,
    128,
    255,
    256,
    65_535,
    65_536,
    2 ** 32 - 1,
    2 ** 32,
    MAX,
    -32,
    -33,
    -128,
    -129,
    -32_768,
    -32_769,
    -(2 ** 31),
    -(2 ** 31) - 1,
  ])('encodes %d as the SDK does', (sum) => {
    const { records } = new Harness().apply(writeAt(1, [increment('n', sum)]))
    expect(records).toMatchObject([{ value: encodeValue(sum, 'msgpack') }])
  })

  it.each<[string, Write]>([
    ['text', putValue('seven', 'utf8')],
    ['a digit string above 53 bits', putValue('9007199254740993', 'utf8')],
    ['a fraction', putValue(1.5, 'msgpack')],
    ['an object', putValue({}, 'json')],
    ['an empty string', putValue('', 'utf8')],
    ['bytes', putValue(new Uint8Array([7]), 'bytes')],
  ])('of %s is rejected along with its whole batch', (_, existing) => {
    const range = new Harness()
    range.apply(writeAt(1, [existing]))
    const { outcomes, records } = range.apply(writeAt(2, [put('a', '1'), increment('n', 1)]))
    const reason = expect.stringContaining('the value of "n"')
    expect([outcomes, records]).toMatchObject([[{ kind: 'invalid', reason }], []])
  })

  it.each([-8n, 41n, 2n ** 40n])('of the bigint %d yields a bigint', (before) => {
    const range = new Harness()
    range.apply(writeAt(1, [putValue(before, 'msgpack')]))
    const { outcomes, records } = range.apply(writeAt(2, [increment('n', 1)]))
    expect(outcomes).toMatchObject([{ results: [Number(before + 1n)] }])
    expect(records).toMatchObject([{ value: encodeValue(before + 1n, 'msgpack') }])
  })

  it('of a digit string yields a string', () => {
    const range = new Harness()
    range.apply(writeAt(1, [putValue('41', 'utf8')]))
    expect(range.apply(writeAt(2, [increment('n', 1)])).records).toMatchObject([
      { codec: 'utf8', value: encodeValue('42', 'utf8') },
    ])
  })
})
