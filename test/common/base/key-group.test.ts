import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { ClusterId, Key } from '../../../src/common/base/ids.js'
import { keyGroupOf, splitPoint, splitsKeyGroup } from '../../../src/common/base/key-group.js'
import { DATA_SPAN, KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { encodeTuple, type TupleElement } from '../../../src/common/base/tuple.js'
import { createBootstrapConfig } from '../../../src/server/membership/bootstrap-config.js'
import { times } from '../../support/property.js'

const tupleKey = (...tuple: TupleElement[]): Key => storedKey(KEYSPACES.tuple, encodeTuple(tuple))

/** Few values, so that keys often share a group; with zero bytes, which are escaped. */
const elements = fc.constantFrom<TupleElement>(null, 'a', 'a\0', '\0b', 1, 2, [null], ['a', 1], new Uint8Array([0, 1]))
const tuples = fc.array(elements, { minLength: 1, maxLength: 3 })
const keys = fc.oneof(
  tuples.map((tuple) => tupleKey(...tuple)),
  fc.tuple(tuples, fc.array(elements, { maxLength: 2 })).map(([group, rest]) => tupleKey(group, ...rest)),
  fc.string().map((text) => storedKey(KEYSPACES.raw, `x${text}`)),
)

test('tuple keys with the same nested tuple in front are a group, other keys have none', () => {
  const group = tupleKey(['game', 'table', 17])
  expect(keyGroupOf(tupleKey(['game', 'table', 17], 'seat', 3))).toBe(group)
  expect(keyGroupOf(group)).toBe(group)
  expect(keyGroupOf(tupleKey(['a\0b'], 1))).toBe(tupleKey(['a\0b']))
  expect(keyGroupOf(tupleKey('game', ['table', 17]))).toBe(null)
  expect(keyGroupOf(storedKey(KEYSPACES.raw, encodeTuple([['game'], 1])))).toBe(null)
  expect(keyGroupOf(storedKey(KEYSPACES.tuple, '\xa0\x05cut off'))).toBe(null)
})

test('a split point never separates a group, and is the requested key unless that lies inside of one', async () => {
  await fc.assert(
    fc.property(fc.array(keys, { minLength: 1, maxLength: 30 }), keys, (present, at) => {
      const point = splitPoint(at, DATA_SPAN)!
      expect(splitsKeyGroup(point)).toBe(false)
      for (const key of present) {
        const group = keyGroupOf(key)
        if (group !== null) expect(key < point).toBe(group < point)
      }
      if (keyGroupOf(at) === null || keyGroupOf(at) === at) expect(point).toBe(at)
    }),
    times(500, 15),
  )
})

test('the group of a key is its whole first element, and the first ranges of a cluster separate no group', async () => {
  const node = { clientAddress: 'a:1', peerAddress: 'a:2', pid: 1, token: 't', rangeVersion: 1 }
  await fc.assert(
    fc.property(tuples, tuples, (group, rest) => {
      const key = tupleKey(group, ...rest)
      expect(keyGroupOf(key)).toBe(tupleKey(group))
      const { ranges } = createBootstrapConfig('c' as ClusterId, [node], { replicas: null, splitAt: [key] })
      expect(ranges.at(-1)!.span.start).toBe(tupleKey(group))
    }),
    times(200, 17),
  )
})

test('a range that begins with the group is split after it, or not at all if it covers only that group', async () => {
  const group = tupleKey(['a'])
  const inside = tupleKey(['a'], 7)
  const next = tupleKey(['a', null])
  expect(splitPoint(inside, { start: group, end: null })).toBe(next)
  expect(splitPoint(inside, { start: group, end: next })).toBe(null)
  await fc.assert(
    fc.property(keys, (key) => {
      const other = keyGroupOf(key)
      if (other === group) expect(key < next).toBe(true)
      else if (key > group) expect(key >= next).toBe(true)
    }),
    times(500, 16),
  )
})
