import { expect, it } from 'vitest'
import { z } from 'zod'
import { droppedFieldsOf, dropsAll } from '../../../../src/app/model/entity/values/dropped-fields.js'

const User = z.object({ name: z.string() })
const WithRole = User.extend({ role: z.string() })
const ADMIN = { name: 'eve', role: 'admin' }
const MANY = Array.from({ length: 200 }, () => ADMIN)

function accepts(sent: unknown, { gateway, host }: Record<'gateway' | 'host', z.ZodType>): boolean {
  return dropsAll(droppedFieldsOf(sent, host.parse(sent)), droppedFieldsOf(sent, gateway.parse(sent)))
}

it.each<[string, (user: z.ZodType) => z.ZodType, unknown]>([
  ['the value itself', (user) => user, ADMIN],
  ['an object', (user) => z.object({ user }), { user: ADMIN }],
  ['an array', (user) => z.array(user), [ADMIN]],
  ['an array that is too long to describe', (user) => z.array(user), MANY],
  ['a map', (user) => z.map(z.string(), user), new Map([['a', ADMIN]])],
  ['a set', (user) => z.set(user), new Set([ADMIN])],
  ['an instance', (user) => user.transform((fields) => Object.assign(new (class {})(), fields)), ADMIN],
])('a host must not keep a field that the gateway has dropped from %s', (_, wrap, sent) => {
  expect(accepts(sent, { gateway: wrap(User), host: wrap(WithRole) })).toBe(false)
  expect(accepts(sent, { gateway: wrap(User), host: wrap(User) })).toBe(true)
  expect(accepts(sent, { gateway: wrap(WithRole), host: wrap(User) })).toBe(true)
})

it('a host may drop the whole object of which the gateway has dropped a field', () => {
  expect(accepts({ user: ADMIN }, { gateway: z.object({ user: User }), host: z.object({}) })).toBe(true)
})

it('the description stays small, however much a client sends', () => {
  expect(droppedFieldsOf(MANY, z.array(User).parse(MANY))!.length).toBeLessThan(100)
})
