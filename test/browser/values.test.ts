import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { connect } from '../../src/browser/index.js'
import { fromJson, toJson } from '../../src/browser/values.js'
import { valueToJson } from '../../src/client/data/value-json.js'

const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(fc.constantFrom(null, undefined, true, 2 ** 53, 1e21), fc.double(), fc.bigInt(), fc.string()),
    fc.oneof(fc.date(), fc.uint8Array()),
    fc.array(tie('value')),
    fc.array(fc.tuple(fc.string(), tie('value'))).map((entries) => new Map(entries)),
    fc.array(fc.string()).map((members) => new Set(members)),
    fc.array(fc.tuple(fc.constantFrom('a', '0', '$date', '__proto__'), tie('value'))).map(Object.fromEntries),
  ),
}))

it("the browser's notation of values is the server's", async () => {
  await fc.assert(
    fc.property(value, (original) => {
      const text = JSON.stringify(valueToJson(original))
      expect(JSON.stringify(toJson(original))).toBe(text)
      expect(fromJson(JSON.parse(text))).toEqual(original)
    }),
    { seed: 1 },
  )
})

it('refuses a value that contains itself', () => {
  const list: unknown[] = []
  list.push(list)
  expect(() => toJson(list)).toThrow('contains itself')
})

it('says so if a relative URL is used outside a page', async () => {
  const room = connect('/', { WebSocket: class {} }).entity('room', 'a')
  await expect(room.query('any')).rejects.toThrow('the URL / must be absolute outside a page')
})

it.each(['then', 'toJSON', '$$typeof', '__v_raw'])('a handle does not take %s for a command', (name) => {
  expect(connect().entity('room', 'a')[name]).toBeUndefined()
})
