import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { ClientCore } from '../../../src/client/core.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type Holdfast, outsideTransaction } from '../../../src/client/index.js'
import { BATCH_ROWS } from '../../../src/client/tables/backfill.js'
import { type MigrationProgress, table, UniqueViolationError } from '../../../src/client/tables/index.js'
import { type SimulatedCluster, simulate } from '../../../src/testing/simulate.js'

const schema = z.object({
  id: z.number(),
  email: z.string().toLowerCase().nullish(),
  city: z.string().optional(),
  born: z.date().optional(),
})
type User = z.infer<typeof schema>

const users = table('users', {
  schema,
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byCity: { on: ['city', 'born'] } },
})
/** The same table in an older release of the program. */
const oldUsers = table<User>()('users', { key: ['id'] })

function simulated(body: (cluster: SimulatedCluster) => Promise<void>): () => Promise<void> {
  return () => {
    const cluster = simulate({ seed: 'tables', nodes: 1 })
    return cluster.run(() => body(cluster), { timeout: '5m' })
  }
}

async function idsOf(rows: AsyncIterable<User>): Promise<number[]> {
  const ids: number[] = []
  for await (const { id } of rows) ids.push(id)
  return ids
}

const countKeys = async (db: Holdfast, kind: string) =>
  (await db.scanPage({ prefix: ['$table', 'users', kind], limit: 1_000 })).entries.length

/** Holds back the next write to a key that contains `text`, by any client, until `action` has finished. */
function beforeWriteOf(text: string, action: () => Promise<unknown>): void {
  const { write } = ClientCore.prototype
  const spy = vi.spyOn(ClientCore.prototype, 'write')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: ClientCore, body, options) {
    if (body.writes.some(({ key }) => key.includes(text))) {
      spy.mockRestore()
      await action()
    }
    return write.call(this, body, options)
  })
}

describe('a table', () => {
  it(
    'returns a Buffer as a Buffer, also after an update of another field',
    simulated(async ({ db }) => {
      const files = table<{ id: number; name: string; body: Buffer }>()('files', { key: ['id'] })
      await files.migrate(db)
      await files.in(db).insert({ id: 1, name: 'a', body: Buffer.from('hi') })
      await files.in(db).update([1], (row) => ({ ...row, name: 'b' }))
      expect((await files.in(db).get([1]))?.body.toString('base64')).toBe('aGk=')
    }),
  )

  it(
    'keeps its indexes in step with its rows, across ranges',
    simulated(async ({ db }) => {
      await db.cluster.split(['$table', 'users', 'row'])
      await users.migrate(db)
      const t = users.in(db)
      await t.insert({ id: 1, email: 'ANN' })
      await t.insert({ id: 2, email: null })
      await t.put({ id: 3 })
      expect(await t.index.byEmail.get(['ann'])).toEqual({ id: 1, email: 'ann' })
      await expect(t.insert({ id: 1 })).rejects.toMatchObject({ index: null, code: 'CONDITION_FAILED' })
      await expect(t.put({ id: 2, email: 'ann' })).rejects.toMatchObject({
        index: 'byEmail',
        key: [2],
        existingKey: [1],
      })
      expect(await t.update([1], (row) => Object.assign(row, { email: 'anna' }))).toEqual({ id: 1, email: 'anna' })
      await t.put({ id: 2, email: 'ann' })
      expect([await t.delete([1]), await t.delete([1]), await t.update([1], (row) => row)]).toEqual([
        true,
        false,
        undefined,
      ])
      expect(await idsOf(t.scan())).toEqual([2, 3])
      expect(await countKeys(db, 'index')).toBe(1)
      expectTypeOf(t.index.byEmail.get).parameter(0).toEqualTypeOf<readonly [string]>()
      expectTypeOf(t.index.byCity).not.toHaveProperty('get')
    }),
  )

  it(
    'scans an index by prefix, bounds and pages, also in a snapshot',
    simulated(async ({ db }) => {
      await users.migrate(db)
      for (const [id, city] of ['Pune', 'Oslo', 'Pune', 'Pune', 'Rome'].entries())
        await users.in(db).insert({ id, city, born: new Date(10 - id) })
      const { byCity } = users.in(db).index
      expect(await idsOf(byCity.scan({ prefix: ['Pune'], start: ['Pune', new Date(8)] }))).toEqual([2, 0])
      expect(await idsOf(byCity.scan({ end: ['Rome'], reverse: true, limit: 2 }))).toEqual([0, 2])
      const { rows, cursor } = await byCity.scanPage({ prefix: ['Pune'], limit: 2 })
      expect(rows).toMatchObject([{ id: 3 }, { id: 2 }])
      expect(await byCity.scanPage({ prefix: ['Pune'], cursor })).toMatchObject({ rows: [{ id: 0 }], cursor: null })
      await expect(byCity.scanPage({ prefix: ['Oslo'], cursor })).rejects.toThrow('cursor is')
      await db.snapshot(users.span, async (snapshot) => {
        await users.in(db).delete([1])
        expect(await idsOf(users.in(snapshot).index.byCity.scan())).toEqual([1, 3, 2, 0, 4])
      })
    }),
  )

  it(
    'refuses one of two concurrent inserts of a row, and then commits without a trace of it',
    simulated(async ({ db }) => {
      await users.migrate(db)
      await db.transaction(async (tx) => {
        const inserts = ['ann', 'bob'].map((email) =>
          users.in(tx).insert({ id: 1, email, city: 'Oslo', born: new Date(0) }),
        )
        expect(await idsOf(users.in(tx).index.byCity.scan())).toEqual([1])
        await expect(inserts[1]).rejects.toBeInstanceOf(UniqueViolationError)
      })
      expect([await countKeys(db, 'row'), await countKeys(db, 'index')]).toEqual([1, 2])
    }),
  )

  it(
    'needs no retry after the client was idle, or for a transaction that outlasts the lease',
    simulated(async ({ db, clock }) => {
      await users.migrate(db)
      await clock.sleep(12_000)
      await users.in(db, { maxAttempts: 1 }).insert({ id: 1 })
      await db.transaction(
        (tx) =>
          users
            .in(tx)
            .insert({ id: 2 })
            .then(() => clock.sleep(12_000)),
        { maxAttempts: 1 },
      )
      expect(await countKeys(db, 'row')).toBe(2)
    }),
  )

  it(
    'keeps the fields of a newer release when an older schema updates a row',
    simulated(async ({ db }) => {
      const lines = z.array(z.object({ sku: z.string() }))
      const old = table('orders', {
        key: ['id'],
        schema: z.object({ id: z.number(), note: z.string().optional(), to: z.object({ city: z.string() }), lines }),
      })
      const order = {
        id: 1,
        code: 'x',
        to: { city: 'Oslo', zip: 7 },
        lines: [
          { sku: 'a', tax: 1 },
          { sku: 'b', tax: 2 },
        ],
      }
      const orders = table<typeof order>()('orders', {
        key: ['id'],
        indexes: { byCode: { on: ['code'], unique: true } },
      })
      await orders.migrate(db)
      await orders.in(db).insert(order)
      await old.in(db).update([1], (row) => ({ ...row, note: 'urgent', to: { ...row.to, city: 'Pune' } }))
      await old.in(db).update([1], ({ note: _, ...row }) => ({ ...row, lines: row.lines.slice(1), isPaid: true }))
      expect(await orders.in(db).index.byCode.get(['x'])).toEqual({
        ...order,
        to: { city: 'Pune', zip: 7 },
        lines: [{ sku: 'b', tax: 2 }],
      })
      const update = old.in(db).update([1], (row) => ({ ...row, code: 'not validated' }))
      await expect(update).rejects.toThrow('would lose the stored field code')
      expect(await orders.in(db).index.byCode.get(['not validated'])).toBeUndefined()
    }),
  )

  it(
    'fails a transaction that ignores a failed write',
    simulated(async ({ db, clock }) => {
      await users.migrate(db)
      await users.in(db).insert({ id: 1 })
      const signUp = db.transaction(async (tx) => {
        void users.in(tx).insert({ id: 1 })
        tx.increment('sign-ups')
        await clock.sleep(100)
      })
      await expect(signUp).rejects.toBeInstanceOf(UniqueViolationError)
      expect(await db.get('sign-ups')).toBeUndefined()
    }),
  )

  it(
    'selects exactly the rows within its bounds, for values that are prefixes of each other',
    simulated(async ({ db }) => {
      await users.migrate(db)
      const emails = ['', '\0', 'a', 'a\0', 'a\0b', 'ab', '\xff']
      for (const [id, email] of emails.entries()) await users.in(db).insert({ id, email })
      const { byEmail } = users.in(db).index
      const ids = [...emails.keys()]
      for (const [id, email] of emails.entries()) {
        expect(await idsOf(byEmail.scan({ prefix: [email] }))).toEqual([id])
        expect(await idsOf(byEmail.scan({ end: [email], reverse: true }))).toEqual(ids.slice(0, id).reverse())
        expect(await idsOf(byEmail.scan({ prefix: [email], start: [email] }))).toEqual([id])
        const { cursor } = await byEmail.scanPage({ limit: id + 1 })
        expect(cursor === null ? [] : await idsOf(byEmail.scan({ cursor }))).toEqual(ids.slice(id + 1))
      }
      await expect(users.in(db).insert({ id: -0 })).rejects.toBeInstanceOf(UniqueViolationError)
    }),
  )

  it(
    'explains bad input, and writes nothing',
    simulated(async ({ db }) => {
      const t = users.in(db)
      await expect(t.insert({ id: 1 })).rejects.toThrow(
        /table users does not exist; call its migrate.. first.*defineApp/,
      )
      await users.migrate(db)
      await t.insert({ id: 1 })
      await expect(t.put({ id: 'x' } as never)).rejects.toThrow('a row of table users is invalid: id: ')
      await expect(oldUsers.in(db).put({} as never)).rejects.toThrow('the field id is undefined')
      await expect(t.put({ id: 2, email: 'x'.repeat(5_000) })).rejects.toThrow('does not fit the index byEmail')
      await expect(t.get(1 as never)).rejects.toThrow('expected an array with the values of id')
      await expect(t.scanPage({ prefix: undefined } as never)).rejects.toThrow('prefix is undefined')
      await expect(t.update([1], () => ({ id: 2 }))).rejects.toThrow('changed the key')
      await expect(t.update([1], (async () => ({ id: 1 })) as never)).rejects.toThrow('must be synchronous')
      await expect(db.transaction((tx) => void users.in(tx).insert({ id: 2 }))).rejects.toThrow('await it')
      await expect((await db.transaction((tx) => users.in(tx))).insert({ id: 2 })).rejects.toThrow('has ended')
      await expect(table<User>()('users', { key: ['city'] }).migrate(db)).rejects.toThrow(
        'copy the rows to a new table',
      )
      await expect(
        table<User>()('users', { key: ['id'], indexes: { byEmail: { on: ['email'] } } }).migrate(db),
      ).rejects.toThrow('a new name')
      expect(await countKeys(db, 'row')).toBe(1)
    }),
  )
})

describe('a migration', () => {
  it(
    'is required before a program that defines a unique index adds rows',
    simulated(async (cluster) => {
      const { db } = cluster
      await oldUsers.migrate(db)
      for (const id of [1, 2]) await oldUsers.in(db).insert({ id, email: 'ann' })
      const t = users.in(db)
      for (const add of ['insert', 'put'] as const)
        await expect(t[add]({ id: 3, email: 'ann' })).rejects.toThrow(
          'unique index byEmail of table users does not exist',
        )
      await t.put({ id: 2, email: 'bob' })
      await users.migrate(cluster.client())
      await t.insert({ id: 3, email: 'cy' })
      expect(await idsOf(t.index.byEmail.scan())).toEqual([1, 2, 3])
    }),
  )

  it(
    'reports progress, resumes after an interruption, and includes the writes of an old program',
    simulated(async (cluster) => {
      const { db } = cluster
      const old = cluster.client()
      await oldUsers.migrate(old)
      const last = BATCH_ROWS + 49
      await old.transaction((tx) =>
        Promise.all(
          Array.from({ length: last + 1 }, (_, id) => oldUsers.in(tx).insert({ id, email: `u${id % last}` })),
        ),
      )
      const stop = new AbortController()
      await expect(
        users.migrate(db, { signal: stop.signal, onProgress: ({ rows }) => rows > 0 && stop.abort() }),
      ).rejects.toMatchObject({ code: 'CANCELLED' })
      await expect(users.in(db).index.byEmail.get(['u0'])).rejects.toThrow('is not completely built')
      await oldUsers.in(old).put({ id: 5, email: 'changed' })
      // This duplicate of row 0 has not been indexed, so deleting it must leave the entry alone.
      await oldUsers.in(old).delete([last])
      const progress: MigrationProgress[] = []
      await Promise.all(
        [0, 1].map(() => users.migrate(cluster.client(), { onProgress: (each) => progress.push(each) })),
      )
      expect(progress.filter(({ index }) => index === 'byEmail').map(({ phase, rows }) => `${phase} ${rows}`)).toEqual([
        'waiting 0',
        `building ${last}`,
        `ready ${last}`,
      ])
      const ids = await idsOf(users.in(db).index.byEmail.scan())
      expect([ids.length, ids[0], ids[1], await countKeys(db, 'index')]).toEqual([last, 5, 0, last])
    }),
  )

  it(
    'retries a transaction that began before the index existed',
    simulated(async (cluster) => {
      const { db } = cluster
      await oldUsers.migrate(db)
      await cluster.client().transaction(async (tx) => {
        await oldUsers.in(tx).insert({ id: 1, email: 'ann' })
        await outsideTransaction(() => users.migrate(db))
      })
      expect(await users.in(db).index.byEmail.get(['ann'])).toMatchObject({ id: 1 })
    }),
  )

  it(
    'retries a write whose commit is delayed until the index is built',
    simulated(async (cluster) => {
      const { db } = cluster
      await oldUsers.migrate(db)
      beforeWriteOf('row', () => users.migrate(db))
      await oldUsers.in(cluster.client(), { timeout: '2m' }).insert({ id: 1, email: 'ann' })
      expect(await users.in(db).index.byEmail.get(['ann'])).toMatchObject({ id: 1 })
    }),
  )

  it(
    'does not index the old value of a row that changes during the backfill',
    simulated(async (cluster) => {
      const { db } = cluster
      await oldUsers.migrate(db)
      await oldUsers.in(db).insert({ id: 1, email: 'ann' })
      beforeWriteOf('backfill', () => oldUsers.in(cluster.client()).put({ id: 1, email: 'bob' }))
      await users.migrate(db)
      expect(await users.in(db).index.byEmail.get(['bob'])).toMatchObject({ id: 1 })
      expect(await countKeys(db, 'index')).toBe(1)
    }),
  )

  it(
    'indexes large rows in small transactions',
    simulated(async ({ db }) => {
      await oldUsers.migrate(db)
      for (let id = 0; id < 8; id++) await oldUsers.in(db).put({ id, email: `u${id}`, city: 'x'.repeat(400_000) })
      const built = [0]
      await users.migrate(db, {
        onProgress: ({ index, phase, rows }) => index === 'byEmail' && phase === 'building' && built.push(rows),
      })
      expect(built.at(-1)).toBe(8)
      expect(Math.max(...built.slice(1).map((rows, at) => rows - built[at]!))).toBeLessThanOrEqual(3)
    }),
  )

  it(
    'names both duplicates of a unique index, and leaves nothing behind',
    simulated(async ({ db }) => {
      await oldUsers.migrate(db)
      const last = BATCH_ROWS + 1
      await db.transaction((tx) =>
        Promise.all(
          Array.from({ length: last + 1 }, (_, id) => oldUsers.in(tx).insert({ id, email: `u${id % last}` })),
        ),
      )
      await expect(users.migrate(db)).rejects.toThrow(
        `the rows [0] and [${last}] of table users have the same values in the unique index byEmail`,
      )
      await oldUsers.in(db).insert({ id: last + 1, email: 'u0' })
      expect([await countKeys(db, 'index'), await countKeys(db, 'schema')]).toEqual([0, 1])
    }),
  )

  it(
    'drops or rebuilds an index only on request',
    simulated(async ({ db }) => {
      await users.migrate(db)
      await oldUsers.migrate(db)
      await oldUsers.in(db).insert({ id: 1, email: 'ann' })
      const { entries } = await db.scanPage({ prefix: ['$table', 'users', 'index'] })
      const writes = [{ kind: 'delete', key: encodeKey(entries[0]!.key) }] as const
      await HoldfastClient.coreOf(db)!.write({ conditions: [], writes, returnCurrent: false }, {})
      await expect(users.migrate(db, { drop: ['byEmail'] })).rejects.toThrow("removed from the table's definition")
      await expect(oldUsers.migrate(db, { rebuild: ['byEmail'] })).rejects.toThrow('rebuild is')
      await users.migrate(db, { rebuild: ['byEmail'] })
      expect(await users.in(db).index.byEmail.get(['ann'])).toMatchObject({ id: 1 })
      await oldUsers.migrate(db, { drop: ['byEmail', 'neverExisted'] })
      await expect(users.in(db).index.byEmail.get(['ann'])).rejects.toThrow('does not exist')
      expect(await countKeys(db, 'index')).toBe(0)
    }),
  )
})
