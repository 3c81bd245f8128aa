import { expect, it } from 'vitest'
import { readOnly } from '../../../../src/app/model/entity/patch/read-only.js'
import { bestEffort } from '../../../../src/common/base/best-effort.js'

const VALUES = [new Map([[1, 1]]), new Set([1]), new Date(0)]
/** A key that is present, and one that is not. */
const ARGUMENTS = [[1], [2], [2, () => 2]]

// The methods come from the running Node, so this also covers those that a later version adds.
const METHODS = VALUES.flatMap((value) =>
  Object.getOwnPropertyNames(Object.getPrototypeOf(value))
    .filter((name) => typeof Reflect.get(value, name) === 'function')
    .map((name) => ({ type: value.constructor.name, name, value })),
)

it.each(METHODS)('$name does not change a read-only $type', ({ name, value }) => {
  const guarded = readOnly(structuredClone(value))
  for (const args of ARGUMENTS) {
    bestEffort(() => Reflect.apply(Reflect.get(guarded, name), guarded, args))
    expect(structuredClone(guarded)).toEqual(value)
  }
})

it.each(['getOrInsert', 'getOrInsertComputed'])('%s reads a key that a read-only map has', (name) => {
  const guarded = readOnly(new Map([['a', 1]]))
  expect(Reflect.apply(Reflect.get(guarded, name), guarded, ['a', () => 2])).toBe(1)
})
