import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeValue } from '../../../src/client/data/values.js'
import { checkMsgpack } from '../../../src/common/base/msgpack.js'
import { times } from '../../support/property.js'

const value = fc.anything({ withBigInt: true, withDate: true, maxDepth: 4 })

function encoded(value: unknown): Uint8Array | null {
  try {
    return encodeValue(value, 'msgpack')
  } catch {
    return null
  }
}

describe('untrusted msgpack', () => {
  it('is accepted as the SDK writes it, and rejected if it is truncated or has extra bytes', async () => {
    await fc.assert(
      fc.property(value, fc.nat(1_000), (value, cut) => {
        const bytes = encoded(value)
        if (bytes === null) return
        checkMsgpack(bytes)
        expect(() => checkMsgpack(bytes.subarray(0, cut % bytes.length))).toThrow('it is truncated')
        expect(() => checkMsgpack(Buffer.concat([bytes, Buffer.of(0)]))).toThrow('1 bytes follow it')
      }),
      times(500, 3),
    )
  })

  it.each([
    ['an array of 2^32 items', [0xdd, 255, 255, 255, 255], 'it is truncated'],
    ['arrays that announce more and more', Array.from({ length: 9 }, () => 0x9f), 'it is truncated'],
    ['a map of 2^32 pairs', [0xdf, 255, 255, 255, 255, 1], 'it is truncated'],
    ['a string of 4 GiB', [0xdb, 255, 255, 255, 255, 1], 'it is truncated'],
    ['an extension of another program', [0xc7, 1, 0x73, 0], 'extension 115 differs between languages'],
  ])('%s is rejected', (_, bytes, message) => {
    expect(() => checkMsgpack(Uint8Array.from(bytes))).toThrow(message)
  })
})
