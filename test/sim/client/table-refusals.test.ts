/** Mistakes of somebody who has not read the reference. Each must give the right result, or an error. */
import { expect, it } from 'vitest'
import { z } from 'zod'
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
