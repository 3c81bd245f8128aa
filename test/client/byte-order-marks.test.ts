import * as fc from 'fast-check'
import { isNativeAccelerationEnabled, Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { decodeFrame } from '../../src/app/runtime/routing/channel.js'
import { decodeKey, encodeKey } from '../../src/client/data/keys.js'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import type { Codec } from '../../src/common/protocol/codecs.js'
import { times } from '../support/property.js'

const MARK = '\ufeff'
/** The sizes around which MessagePack changes a string's header, and msgpackr its decoder. */
const SIZES = [3, 15, 16, 31, 32, 63, 64, 65, 66, 252, 253, 255, 256, 4_000, 65_533, 65_535, 65_536]
const TEXTS = SIZES.map((bytes) => MARK + 'a'.repeat(bytes - 3))

const stored = (value: unknown, codec: Codec = 'msgpack') => decodeValue(encodeValue(value, codec), codec)
const sent = (text: string) => decodeFrame(new Packr({ useRecords: true }).pack([{ text }, { text }]))

it('runs without the addon when it is asked to', () => {
  expect(process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED === 'true' && isNativeAccelerationEnabled).toBe(false)
})

describe('a leading U+FEFF', () => {
  it.each<[string, (text: string) => unknown]>([
    ['a msgpack value', (text) => stored(text)],
    ['a json value', (text) => stored(text, 'json')],
    ['a utf8 value', (text) => stored(text, 'utf8')],
    ['the name of a field', (text) => Object.keys(stored({ [text]: 1 }) as object)[0]],
    ['a key of a Map', (text) => [...(stored(new Map([[text, 1]])) as Map<string, number>).keys()][0]],
    ['a frame between hosts', (text) => (sent(text)[1] as { text: string }).text],
  ])('stays in %s', (_, roundTrip) => {
    expect(TEXTS.filter((text) => roundTrip(text) !== text).map(({ length }) => length)).toEqual([])
  })

  it('stays in keys', () => {
    const keys = TEXTS.filter(({ length }) => length < 4_000).flatMap((text) => [text, [text]])
    expect(keys.map((key) => decodeKey(encodeKey(key)))).toEqual(keys)
  })

  it('is neither lost nor doubled among other marks, and bytes that look like a marked string', async () => {
    const text = fc.array(fc.constantFrom(MARK, 'é', 'a'.repeat(30)), { maxLength: 12 }).map((parts) => parts.join(''))
    const bytes = text.map((each) => encodeValue(each, 'msgpack').slice())
    const value = fc.array(fc.oneof(text, bytes, fc.dictionary(text, text, { noNullPrototype: true })))
    await fc.assert(
      fc.property(value, (each) => void expect(stored(each)).toEqual(each)),
      times(200, 5_000),
    )
  })
})
