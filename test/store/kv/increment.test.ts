import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeValue, encodeValue } from '../../../src/client/data/values.js'
import type { Codec } from '../../../src/common/protocol/codecs.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { times } from '../../support/property.js'
import { Harness, k, put, writeAt } from './helpers.js'

const MAX = Number.MAX_SAFE_INTEGER
const increment = (key: string, by: number, codec: Codec = 'msgpack'): Write => ({ kind: 'increment', key: k(key), by, codec })
const putValue = (value: unknown, codec: Codec): Write => ({
  kind: 'put',
  key: k('n'),
  codec,
  value: encodeValue(value, codec),
})

describe('an addition', () => {
  it('starts at 0, and later ones of the same entry add to the result', () => {
    const range = new Harness()
    const { outcomes, records } = range.apply(
      writeAt(1, [increment('n', 5)]),
      writeAt(2, [increment('n', -7)]),
      writeAt(3, [increment('m', 1)]),
    )
    expect(outcomes).toMatchObject([{ results: [5] }, { results: [-2] }, { results: [1] }])
    expect(records.map(({ value, codec }) => decodeValue(value!, codec))).toEqual([5, -2, 1])
  })

  it('is exact over all safe integers, and stores the same bytes as a put of the sum', () => {
    fc.assert(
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
  ])('makes %d as the SDK writes it', (sum) => {
    const { records } = new Harness().apply(writeAt(1, [increment('n', sum)]))
    expect(records).toMatchObject([{ value: encodeValue(sum, 'msgpack') }])
  })

  it.each<[string, Write]>([
    ['text', putValue('seven', 'utf8')],
    ['a text of digits beyond 53 bits', putValue('9007199254740993', 'utf8')],
    ['a fraction', putValue(1.5, 'msgpack')],
    ['an object', putValue({}, 'json')],
    ['nothing at all', putValue('', 'utf8')],
    ['bytes', putValue(new Uint8Array([7]), 'bytes')],
  ])('to %s is refused, and nothing of its batch is written', (_, present) => {
    const range = new Harness()
    range.apply(writeAt(1, [present]))
    const { outcomes, records } = range.apply(writeAt(2, [put('a', '1'), increment('n', 1)]))
    const reason = expect.stringContaining('the value of "n"')
    expect([outcomes, records]).toMatchObject([[{ kind: 'invalid', reason }], []])
  })

  it.each([-8n, 41n, 2n ** 40n])('to the bigint %d results in a bigint', (before) => {
    const range = new Harness()
    range.apply(writeAt(1, [putValue(before, 'msgpack')]))
    const { outcomes, records } = range.apply(writeAt(2, [increment('n', 1)]))
    expect(outcomes).toMatchObject([{ results: [Number(before + 1n)] }])
    expect(records).toMatchObject([{ value: encodeValue(before + 1n, 'msgpack') }])
  })

  it('to digits stored as text results in text', () => {
    const range = new Harness()
    range.apply(writeAt(1, [putValue('41', 'utf8')]))
    expect(range.apply(writeAt(2, [increment('n', 1)])).records).toMatchObject([
      { codec: 'utf8', value: encodeValue('42', 'utf8') },
    ])
  })
})
