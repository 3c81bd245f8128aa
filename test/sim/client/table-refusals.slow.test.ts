/** Mistakes of somebody who has not read the reference. Each must give the right result, or an error. */

import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { simulated } from '../../adapters/fixtures.js'

const Order = z.object({ shop: z.string(), day: z.string(), price: z.number(), lines: z.array(z.object({})) })
const ORDER = { shop: 'acme', day: '2027-03-01', price: 5, lines: [{}] }
const KEY = ['acme', '2027-03-01'] as const
const ordersWith = (fields: object = {}) =>
  table('orders', { schema: Order.extend(fields as Record<never, never>), key: ['shop', 'day'] })

it.each(['start', 'end'])(
  'a scan refuses a %s that leaves out the prefix',
  simulated(async ({ db }, bound: string) => {
    const orders = ordersWith()
    await orders.migrate(db)
    const page = orders.in(db).scanPage({ prefix: ['acme'], [bound]: ['2027-04-01'] })
    await expect(page).rejects.toThrow('begin with the prefix')
  }),
)

it(
  'an update refuses to apply a transform to its own result',
  simulated(async ({ db }) => {
    const orders = ordersWith({ price: z.number().transform((euros) => 100 * euros) })
    await orders.migrate(db)
    await orders.in(db).insert(ORDER)
    await expect(orders.in(db).update(KEY, (row) => ({ ...row, lines: [] }))).rejects.toThrow('field price')
    expect(await orders.in(db).get(KEY)).toMatchObject({ price: 500 })
  }),
)

it(
  'an update applies a transform that can be repeated',
  simulated(async ({ db }) => {
    const orders = ordersWith({ price: z.number().transform(Math.round) })
    await orders.migrate(db)
    await orders.in(db).insert(ORDER)
    expect(await orders.in(db).update(KEY, (row) => ({ ...row, price: 6.2 }))).toMatchObject({ price: 6 })
  }),
)

it.each<[string, object, string]>([
  ['a new required field', { tax: z.number() }, 'lacks the field tax'],
  ['a new default, which reads do not apply', { tax: z.number().default(0) }, 'lacks the field tax'],
  ['a new field of items', { lines: z.array(z.object({ sku: z.string() })) }, 'lacks the field lines.0.sku'],
  ['a new default in items', { lines: z.array(z.object({ n: z.int().default(1) })) }, 'lacks the field lines.0.n'],
  ['a new optional field', { tax: z.number().optional() }, 'migrated'],
  ['a stricter rule', { price: z.number().min(10) }, 'migrated'],
])(
  'migrate compares the stored rows with %s',
  simulated(async ({ db }, _: string, fields: object, outcome: string) => {
    await ordersWith().migrate(db)
    await ordersWith().in(db).insert(ORDER)
    const migration = ordersWith(fields).migrate(db)
    expect(await migration.then(() => 'migrated', String)).toContain(outcome)
  }),
)

describe('an update that moves and changes an item with fields of a newer release', () => {
  const Line = z.object({ sku: z.string().trim(), box: z.object({}) })
  const older = table('carts', { key: ['id'], schema: z.object({ id: z.int(), lines: z.array(Line) }) })
  const lines = [
    { sku: 'tea', tax: 7, box: { grams: 100 } },
    { sku: 'pot', tax: 19, box: { grams: 900 } },
  ]

  async function keepLastLine(db: Holdfast, change: object) {
    const newer = table<{ id: number; lines: object[] }>()('carts', { key: ['id'] })
    await newer.migrate(db)
    await newer.in(db).insert({ id: 1, lines })
    await older.in(db).update([1], (row) => ({ ...row, lines: [{ ...row.lines[1]!, ...change }] }))
    return (await newer.in(db).get([1]))!.lines
  }

  it(
    'keeps them',
    simulated(async ({ db }) => {
      expect(await keepLastLine(db, { sku: 'jug' })).toEqual([{ ...lines[1], sku: 'jug' }])
    }),
  )

  it.each<[string, object]>([
    ['the schema transforms the item', { sku: ' jug ' }],
    ['the item gains a field that nothing has validated', { isFree: true }],
  ])(
    'fails instead of losing them if %s',
    simulated(async ({ db }, _: string, change: object) => {
      await expect(keepLastLine(db, change)).rejects.toThrow('would lose the stored field tax')
    }),
  )
})

describe('an update of items', () => {
  const Member = z.object({ name: z.string(), note: z.string().optional() })

  async function addMember(db: Holdfast, members: z.ZodType<object[]>, stored: object[], added: object) {
    const unchecked = table<{ id: number; members: object[] }>()('teams', { key: ['id'] })
    await unchecked.migrate(db)
    await unchecked.in(db).insert({ id: 1, members: stored })
    const teams = table('teams', { key: ['id'], schema: z.object({ id: z.int(), members }) })
    await teams.in(db).update([1], (row) => ({ ...row, members: [...row.members, added] }))
    return (await unchecked.in(db).get([1]))!.members
  }

  it(
    'does not let a new item pass the schema with an unknown field that another item has',
    simulated(async ({ db }) => {
      const update = addMember(db, z.array(Member), [{ name: 'ann', isAdmin: true }], { name: 'eve', isAdmin: true })
      await expect(update).rejects.toThrow('field isAdmin')
    }),
  )

  it(
    'strips from a new item the field of another variant',
    simulated(async ({ db }) => {
      const Owner = z.object({ name: z.literal('ann'), isAdmin: z.boolean() })
      const ann = { name: 'ann', isAdmin: true }
      const members = await addMember(db, z.array(Owner.or(Member)), [ann], { name: 'eve', isAdmin: true })
      expect(members).toEqual([ann, { name: 'eve' }])
    }),
  )

  it(
    'may repeat a stored item with its unknown field',
    simulated(async ({ db }) => {
      const ann = { name: 'ann', isAdmin: true }
      expect(await addMember(db, z.array(Member), [ann], ann)).toEqual([ann, ann])
    }),
  )

  it(
    'lets the schema drop the only item that has an optional field',
    simulated(async ({ db }) => {
      const latest = z.array(Member).transform((all) => all.slice(-1))
      expect(await addMember(db, latest, [{ name: 'ann', note: 'away' }], { name: 'bob' })).toEqual([{ name: 'bob' }])
    }),
  )
})

it(
  'an update accepts a schema that stamps the time, also if the clock ticks between two parses',
  simulated(async ({ db }) => {
    const readings = [1, 2]
    const orders = ordersWith({ price: z.number().transform(() => readings.shift() ?? 3) })
    await orders.migrate(db)
    await orders.in(db).insert(ORDER)
    expect(await orders.in(db).update(KEY, (row) => row)).toMatchObject({ price: 2 })
  }),
)

it.each<[string, z.ZodType, unknown]>([
  ['throws on its own output', z.preprocess((text) => (text as string).split(','), z.array(z.string())), 'a,b'],
  ['turns an empty text into undefined', z.string().transform((text) => text || undefined), ''],
  ['renames a field', z.object({ zip_code: z.string() }).transform((to) => ({ zip: to.zip_code })), { zip_code: '1' }],
])(
  'migrate accepts the rows of an unchanged schema that %s',
  simulated(async ({ db }, _: string, schema: z.ZodType, extra: unknown) => {
    const orders = ordersWith({ extra: schema })
    const row = { ...ORDER, extra }
    await orders.migrate(db)
    await orders.in(db).insert(row)
    await expect(orders.migrate(db)).resolves.toBeUndefined()
  }),
)
