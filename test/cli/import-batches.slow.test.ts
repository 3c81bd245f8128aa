/** An import writes its rows in batches, and must still behave as if it wrote them one by one. */
import { describe, expect, it, vi } from 'vitest'
import { IMPORT_CONCURRENCY_DEFAULT, importRows } from '../../cli/data/import-rows.js'
import { ClientCore } from '../../src/client/core.js'
import type { Holdfast } from '../../src/client/index.js'
import { table } from '../../src/client/tables/index.js'
import { simulate } from '../../src/testing/simulate.js'

interface User {
  readonly id: number
  readonly email: string
  readonly city: string
}

const users = table<User>()('users', {
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byCity: { on: ['city'] } },
})

const keyRow = (id: number) => ({ key: ['k', id], value: id })
const userRow = (id: number, fields: object = {}) => ({
  key: ['$table', 'users', 'row', id],
  value: { id, email: `u${id}`, city: `c${id % 7}`, ...fields },
})
const listOf = <T>(length: number, itemAt: (at: number) => T): T[] => Array.from({ length }, (_, at) => itemAt(at))
const bytesOf = (rows: readonly object[]) => Buffer.from(rows.map((row) => `${JSON.stringify(row)}\n`).join(''))

function runImport(db: Holdfast, input: readonly object[] | AsyncIterable<Uint8Array>) {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    if (Symbol.asyncIterator in input) yield* input
    else yield bytesOf(input)
  }
  return importRows(db, chunks(), {
    name: 'rows',
    codec: 'msgpack',
    concurrency: IMPORT_CONCURRENCY_DEFAULT,
    onProgress() {},
  })
}

function withTable(body: (db: Holdfast) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 'import', nodes: 1 })
  return cluster.run(
    async () => {
      await users.migrate(cluster.db)
      await body(cluster.db)
    },
    { timeout: '5m' },
  )
}

describe('an import', () => {
  it.each<[string, (id: number) => object]>([
    ['keys', keyRow],
    ['rows of a table', userRow],
  ])('writes 1,200 %s in two requests', (_, rowAt) =>
    withTable(async (db) => {
      using write = vi.spyOn(ClientCore.prototype, 'write')
      expect(await runImport(db, listOf(1_200, rowAt))).toMatchObject({ rows: 1_200 })
      expect(write).toHaveBeenCalledTimes(2)
    }),
  )

  it('gives each range a batch of its own', () =>
    withTable(async (db) => {
      await db.cluster.split(['k', 5])
      await db.getMany([keyRow(0).key, keyRow(9).key])
      using write = vi.spyOn(ClientCore.prototype, 'write')
      await runImport(db, [0, 9, 1, 8, 2].map(keyRow))
      expect(write.mock.calls.map(([{ writes }]) => writes.length)).toEqual([3, 2])
    }))

  it('leaves the last row of each key, with only its index entries, and changes nothing when the result is imported', () =>
    withTable(async (db) => {
      const rows = listOf(200, (at) => userRow((at * at) % 31, { email: `e${at}`, city: `c${at % 5}` }))
      await runImport(db, rows)
      const last = [...new Map(rows.map((row) => [row.value.id, row])).values()]
      const byId = (found: readonly User[]) => found.toSorted((a, b) => a.id - b.id)
      for (const index of Object.values(users.in(db).index))
        expect(byId(await Array.fromAsync(index.scan()))).toEqual(byId(last.map(({ value }) => value)))
      expect(await db.count({ prefix: ['$table', 'users', 'index'] })).toBe(2 * last.length)
      const before = await Array.fromAsync(db.scan(users.span))
      await runImport(db, last)
      expect(await Array.fromAsync(db.scan(users.span))).toEqual(before)
    }))

  it.each<[string, object, RegExp]>([
    ['the unique value of an earlier line', userRow(37, { email: 'u3' }), /the rows \[3\] and \[37\] .* index byEmail/],
    ['the unique value of a stored row', userRow(37, { email: 'u500' }), /the rows \[500\] and \[37\] /],
    ['another key in its fields', userRow(37, { id: 1_000 }), /has the key fields \[1000\]/],
    ['a field that cannot be indexed', userRow(37, { city: {} }), /does not fit the index byCity/],
    ['a deadline', { ...userRow(37), expiresAt: 4e12 }, /a table has no TTLs/],
  ])('names the line of a row with %s, and stores the rows before it', (_, bad, message) =>
    withTable(async (db) => {
      await users.in(db).insert(userRow(500).value)
      const rows = listOf<object>(100, userRow).with(37, bad)
      const error = await runImport(db, rows).catch((thrown: Error) => thrown.message)
      expect(error).toMatch(message)
      expect(error).toMatch(/^line 38: .* 37 rows were written/)
      expect(await db.count({ prefix: ['$table', 'users', 'row'] })).toBe(37 + 1)
    }),
  )

  it('gives each row of a batch its own deadline', () =>
    withTable(async (db) => {
      await db.put(['k', 1], 'earlier')
      const expiresAt = (await db.put('now', 1, { ttl: '1h' }).then(() => db.getEntry('now')))!.expiresAt!
      await runImport(db, [{ ...keyRow(0), expiresAt }, { ...keyRow(1), expiresAt: 1e12 }, keyRow(2)])
      const stored = await Array.fromAsync(db.scan({ prefix: ['k'] }))
      expect(stored.map((entry) => [entry.value, entry.expiresAt])).toEqual([
        [0, expiresAt],
        [2, undefined],
      ])
    }))

  it('writes the rows that it has while its input pauses', () =>
    withTable(async (db) => {
      async function* pausing(): AsyncGenerator<Uint8Array> {
        for (const id of [0, 1]) yield bytesOf([keyRow(id)])
        while ((await db.get(keyRow(1).key)) === undefined);
      }
      expect(await runImport(db, pausing())).toMatchObject({ rows: 2 })
    }))
})
