import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { textFromUtf8, utf8FromText } from '../../../src/common/base/text.js'
import { times } from '../../support/property.js'

const units = fc.string({ unit: fc.integer({ min: 0, max: 0xffff }).map((unit) => String.fromCharCode(unit)) })
const anyBytes = fc.array(
  fc.oneof(fc.nat(255), fc.constantFrom(0x80, 0xbf, 0xc0, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5)),
)

describe('utf-8 as binary strings', () => {
  test('equals the encoding of Buffer for well-formed text, and can be decoded', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.string({ unit: 'binary' }), fc.string()), (text) => {
        expect(utf8FromText(text)).toBe(Buffer.from(text, 'utf8').toString('latin1'))
        expect(textFromUtf8(utf8FromText(text)!)).toBe(text)
      }),
      times(200, 1, 2_000),
    )
  })

  test("text with an unpaired surrogate can't be encoded", async () => {
    for (const text of ['\ud800', 'a\udc00b', '\udc00\ud800', '\ud83d\ud83d\ude00']) {
      expect(utf8FromText(text)).toBeNull()
    }
    await fc.assert(
      fc.property(units, (text) => {
        const lossless = Buffer.from(text, 'utf8').toString('utf8') === text
        expect(utf8FromText(text) !== null).toBe(lossless)
      }),
      times(200, 2, 2_000),
    )
  })

  test('bytes are decoded exactly like by a strict decoder', async () => {
    const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
    await fc.assert(
      fc.property(anyBytes, (bytes) => {
        let expected: string | null = null
        try {
          expected = strict.decode(Uint8Array.from(bytes))
        } catch {
          // The decoder rejected the bytes, so the result stays null.
        }
        expect(textFromUtf8(String.fromCharCode(...bytes))).toBe(expected)
      }),
      times(2_000, 3, 20_000),
    )
    expect(textFromUtf8('\u0100')).toBeNull()
  })
})
