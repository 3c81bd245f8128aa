import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeKey, encodeKey } from '../../../src/client/data/keys.js'
import { keyGroupOf, splitsKeyGroup } from '../../../src/common/base/key-group.js'
import { keyPrefixes } from '../../../src/common/base/key-prefixes.js'
import { times } from '../../support/property.js'

const text = fc.string({ unit: fc.constantFrom('a', '\0', 'é', '😀'), minLength: 1 })
const scalar = fc.oneof(text, fc.uint8Array(), fc.integer(), fc.constantFrom(null, true, ''))
const tuple = fc.array(fc.oneof(scalar, fc.array(scalar)), { minLength: 1 })

it('the prefixes of a split key ascend to it, are keys of its type, and divide no key group', async () => {
  const property = fc.property(fc.oneof(text, tuple), (input) => {
    const key = keyGroupOf(encodeKey(input)) ?? encodeKey(input)
    const all = [...keyPrefixes(key), key]
    expect(all).toEqual([...new Set(all)].sort())
    expect(all.filter(splitsKeyGroup)).toEqual([])
    for (const prefix of all) expect(decodeKey(prefix).constructor).toBe(input.constructor)
  })
  await fc.assert(property, times(100, 1))
})
