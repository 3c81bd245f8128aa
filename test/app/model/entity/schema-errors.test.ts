import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { entity } from '../../../../src/app/index.js'
import { table } from '../../../../src/client/tables/index.js'
import type { Schema } from '../../../../src/common/base/schema.js'
import { testEntity } from '../../../../src/testing/index.js'
import { simulated } from '../../../adapters/fixtures.js'

type Row = { id: string }
const fail = (): never => {
  throw new Error('the rate is missing')
}
const row = z.object({ id: z.string() })

describe.each<[string, Schema<Row>, RegExp]>([
  ['a check of Zod that throws', row.refine(fail), /the rate is missing/],
  ['a transform of Zod that throws', row.transform(fail), /the rate is missing/],
  [
    'a check of Zod Mini that throws',
    mini.object({ id: mini.string() }).check(mini.refine(fail)),
    /the rate is missing/,
  ],
  ['a check of Valibot that throws', v.pipe(v.object({ id: v.string() }), v.check<Row>(fail)), /the rate is missing/],
  ['an asynchronous check', row.refine(async () => true), /promise/],
])('the error of %s names its cause', (_, schema, cause) => {
  it('in a command', () => {
    const Cart = entity(
      'cart',
      { initialState: () => ({}), events: {} },
      { schemas: { add: [schema] }, commands: { add(_ctx, _row: Row) {} } },
    )
    expect(() => testEntity(Cart).call.add({ id: 'a' })).toThrow(cause)
  })

  it(
    'in a table',
    simulated(async ({ db }) => {
      const rows = table('rows', { schema, key: ['id'] })
      await expect(rows.in(db).insert({ id: 'a' })).rejects.toThrow(cause)
    }),
  )
})
