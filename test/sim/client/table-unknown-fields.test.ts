/** An update by a release whose schema does not know all stored fields. The newer release writes without a schema. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { simulated } from '../../adapters/fixtures.js'

const Login = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('invited'), token: z.string() }),
  z.object({ kind: z.literal('active') }),
])
const invited = { kind: 'invited', token: 't' }

/** Each container with its schema, and a function that puts a value into it. */
const CONTAINERS: [string, z.ZodType, (inner: object) => unknown][] = [
  ['a field', Login, (inner) => inner],
  ['an array', z.array(Login), (inner) => [inner]],
  ['a tuple', z.tuple([z.int(), Login]), (inner) => [1, inner]],
  ['a record', z.record(z.string(), Login), (inner) => ({ ann: inner })],
  ['a Map', z.map(z.string(), Login), (inner) => new Map([['ann', inner]])],
  ['an array in a Map', z.map(z.int(), z.array(Login)), (inner) => new Map([[1, [inner]]])],
  ['a Map in an array', z.array(z.map(z.int(), Login)), (inner) => [new Map([[1, inner]])]],
]

const unchecked = table<{ id: number; data: unknown }>()('users', { key: ['id'] })

/** Returns what is stored after `stored` was updated to `changed`, or the message of the error. */
async function update(db: Holdfast, data: z.ZodType, stored: unknown, changed: unknown): Promise<unknown> {
  await unchecked.migrate(db)
  await unchecked.in(db).put({ id: 1, data: stored })
  const users = table('users', { key: ['id'], schema: z.object({ id: z.int(), data }) })
  return users
    .in(db)
    .update([1], (row) => ({ ...row, data: changed }))
    .then(async () => (await unchecked.in(db).get([1]))!.data, String)
}

it(
  'a row that changes its variant loses the field of the old one, and its index entry',
  simulated(async ({ db }) => {
    const schema: z.ZodType<{ id: number; kind: string; token?: string }> = z.discriminatedUnion('kind', [
      z.object({ id: z.int(), kind: z.literal('invited'), token: z.string() }),
      z.object({ id: z.int(), kind: z.literal('active') }),
    ])
    const users = table('users', { key: ['id'], schema, indexes: { byToken: { on: ['token'], unique: true } } })
    await users.migrate(db)
    await users.in(db).insert({ id: 1, ...invited })
    expect(await users.in(db).update([1], (row) => ({ ...row, kind: 'active' }))).toEqual({ id: 1, kind: 'active' })
    expect(await users.in(db).index.byToken.get(['t'])).toBeUndefined()
  }),
)

describe.each(CONTAINERS)('in %s', (_, schema, wrap) => {
  it(
    "an update keeps an unknown field, and strips another variant's",
    simulated(async ({ db }) => {
      const stored = { ...invited, newer: 1 }
      const updated = (change: object) => update(db, schema, wrap(stored), wrap({ ...stored, ...change }))
      expect(await updated({ token: 'u' })).toEqual(wrap({ kind: 'invited', token: 'u', newer: 1 }))
      expect(await updated({ kind: 'active' })).toEqual(wrap({ kind: 'active', newer: 1 }))
    }),
  )
})

describe('an update', () => {
  const Place = z.object({ city: z.string() })
  const oslo = { city: 'Oslo', zip: 7 }
  const pune = { city: 'Pune' }
  const Pair = z.object({ from: Place, to: Place })
  const Lists = z.object({ open: z.array(Place), done: z.array(Place) })
  const LOST = expect.stringContaining('would lose the stored field')

  it.each<[string, z.ZodType, stored: unknown, changed: unknown, expected: unknown]>([
    [
      'fails if it moves an unknown field to another object',
      Pair,
      { from: oslo, to: pune },
      { from: pune, to: oslo },
      LOST,
    ],
    ['fails if it moves one to another array', Lists, { open: [oslo], done: [] }, { open: [], done: [oslo] }, LOST],
    ['fails if it moves one to another key', z.map(z.int(), Place), new Map([[1, oslo]]), new Map([[2, oslo]]), LOST],
    ['fails if it changes one', Place, oslo, { ...oslo, zip: 8 }, LOST],
    [
      'fails if the schema refuses the stored variant',
      Login,
      { kind: 'sso', token: 't' },
      { kind: 'active', token: 't' },
      LOST,
    ],
    [
      'strips a copy of one',
      Pair,
      { from: oslo, to: pune },
      { from: oslo, to: oslo },
      { from: oslo, to: { city: 'Oslo' } },
    ],
    ['deletes one that it leaves out', Place, oslo, { city: 'Oslo' }, { city: 'Oslo' }],
    ['keeps one while it adds a required field', Place, { zip: 7 }, oslo, oslo],
    ['repairs a refused row that has none', Place, { city: 5 }, pune, pune],
  ])(
    '%s',
    simulated(async ({ db }, _: string, schema: z.ZodType, stored: unknown, changed: unknown, expected: unknown) => {
      expect(await update(db, schema, stored, changed)).toEqual(expected)
    }),
  )
})
