// An app's hosts write deltas, and the console applies them with an operator's permissions.
import { expect, it } from 'vitest'
import { applyDelta, DeltaTag } from '../../../../src/app/model/entity/delta/format.js'

const { edit, rearrange, splice } = DeltaTag
const POLLUTION = [edit, 'isPolluted', true]

it.each<[string, unknown, unknown]>([
  ['edits __proto__', {}, [edit, '__proto__', POLLUTION]],
  ['names __proto__ with an array', {}, [edit, ['__proto__'], POLLUTION]],
  ["edits a constructor's prototype", {}, [edit, 'constructor', [edit, 'prototype', POLLUTION]]],
  ['does so through a string', 'text', [edit, 'constructor', POLLUTION]],
  ['copies billions of items', [1], [rearrange, 0, 1, [0, 2 ** 32]]],
  ['copies from before the start', [1], [rearrange, 0, 1, [-(2 ** 32), 2 ** 32]]],
  ['gives an array billions of holes', [], [edit, 'length', 2 ** 31]],
  ['rearranges it to that length', [], [rearrange, 0, 2 ** 31, []]],
  ['doubles a text', 'text', [splice, 4, 0, '']],
  ['allocates gigabytes', new Uint8Array(1), [splice, 0, 0, { length: 2 ** 31 }]],
])('refuses a delta that %s', (_, value, delta) => {
  expect(() => applyDelta(value, delta, { operations: 0 })).toThrow()
  expect('isPolluted' in String).toBe(false)
})
