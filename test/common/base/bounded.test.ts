import { describe, expect, it } from 'vitest'
import { BoundedMap, BoundedSet } from '../../../src/common/base/bounded.js'

describe.each([
  { rule: 'fills up to its bound', added: ['a', 'b'], kept: ['a', 'b'] },
  { rule: 'evicts the oldest key', added: ['a', 'b', 'c'], kept: ['b', 'c'] },
  { rule: 'evicts nothing for a key that it has', added: ['a', 'b', 'b'], kept: ['a', 'b'] },
  { rule: 'does not renew a key that it has', added: ['a', 'b', 'a', 'c'], kept: ['b', 'c'] },
  { rule: 'evicts the key undefined', added: [undefined, 'b', 'c'], kept: ['b', 'c'] },
])('a bounded collection $rule', ({ added, kept }) => {
  it('as a map', () => {
    const map = new BoundedMap(2)
    for (const key of added) map.set(key, 1)
    expect([...map.keys()]).toEqual(kept)
  })

  it('as a set', () => {
    const set = new BoundedSet(2)
    for (const key of added) set.add(key)
    expect([...set]).toEqual(kept)
  })
})
