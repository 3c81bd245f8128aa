// Keeps the data of Better Auth in Holdfast: users and passwords in a table, and sessions in keys that expire.
import { hash } from 'node:crypto'
import type { SecondaryStorage } from 'better-auth'
import { type CleanedWhere, createAdapterFactory } from 'better-auth/adapters'
import type { Holdfast, Transaction } from 'holdfast'
import { table } from 'holdfast/tables'

/** A row of any of Better Auth's models. Only a `user` has an `email`, and only an `account` has a `userId`. */
type Row = { model: string; id: string; email?: string; userId?: string }
type Query = { model: string; where?: CleanedWhere[] | undefined }

export const logins = table<Row>()('logins', {
  key: ['model', 'id'],
  indexes: { byEmail: { on: ['model', 'email'], unique: true }, byUser: { on: ['model', 'userId'] } },
})

/** Answers the queries that a login with a password makes. A plugin may need another index, and is told so. */
async function find(store: Holdfast | Transaction, { model, where = [] }: Query): Promise<Row[]> {
  const equal = new Map(where.map(({ field, value }) => [field, value]))
  const field = ['id', 'email', 'userId'].find((name) => typeof equal.get(name) === 'string')
  if (field === undefined || where.some(({ operator, connector }) => operator !== 'eq' || connector !== 'AND'))
    throw new Error(`no index of the table logins finds a ${model} by ${[...equal.keys()].join(', ')}; add one`)
  const rows = logins.in(store)
  const scanner = { email: rows.index.byEmail, userId: rows.index.byUser }[field] ?? rows
  const found: Row[] = []
  for await (const row of scanner.scan({ prefix: [model, equal.get(field) as string] })) found.push(row)
  return found.filter((row) => where.every((clause) => row[clause.field as keyof Row] === clause.value))
}

export function databaseIn(db: Holdfast) {
  const updateAll = (query: Query, change: object) =>
    db.transaction(async (tx) => {
      const rows = (await find(tx, query)).map((row) => ({ ...row, ...change }))
      for (const row of rows) await logins.in(tx).put(row)
      return rows
    })
  const deleteAll = (query: Query) =>
    db.transaction(async (tx) => {
      const rows = await find(tx, query)
      for (const { model, id } of rows) await logins.in(tx).delete([model, id])
      return rows.length
    })

  // Better Auth leaves the type of each result to its caller, so the results are cast.
  return createAdapterFactory({
    config: { adapterId: 'holdfast' },
    adapter: () => ({
      async create({ model, data }) {
        await logins.in(db).insert({ ...data, model, id: data.id })
        return data
      },
      findOne: async (query) => ((await find(db, query))[0] ?? null) as never,
      async findMany(query) {
        if (query.sortBy || query.offset)
          throw new Error(`the rows of ${query.model} can be neither sorted nor skipped`)
        return (await find(db, query)).slice(0, query.limit) as never
      },
      count: async (query) => (await find(db, query)).length,
      update: async (query) => ((await updateAll(query, query.update as object))[0] ?? null) as never,
      updateMany: async (query) => (await updateAll(query, query.update)).length,
      delete: async (query) => void (await deleteAll(query)),
      deleteMany: deleteAll,
    }),
  })
}

export function sessionStorageIn(db: Holdfast): SecondaryStorage {
  // A name can be a session's token, and keys are no place for secrets.
  const keyOf = (name: string) => ['auction', 'session', hash('sha256', name)]
  return {
    get: (name) => db.get(keyOf(name)),
    set: (name, value, seconds) => db.put(keyOf(name), value, seconds ? { ttl: `${seconds}s` } : {}),
    delete: async (name) => void (await db.delete(keyOf(name))),
    increment: (name, seconds) => db.increment(keyOf(name), 1, { ttl: `${seconds}s` }),
    getAndDelete: (name) =>
      db.transaction(async (tx) => {
        const value = await tx.get(keyOf(name))
        tx.delete(keyOf(name))
        return value
      }),
  }
}
