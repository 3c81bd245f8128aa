import { afterAll, beforeAll, expect, it } from 'vitest'
import { table } from '../../../src/client/tables/index.js'
import { simulate } from '../../../src/testing/index.js'
import { failure } from './three-ranges.js'

const define = (name: string) =>
  table<{ id: number; email: string }>()(name, { key: ['id'], indexes: { byEmail: { on: ['email'], unique: true } } })
const users = define('users')
const ANN = { id: 1, email: 'ann@example.com' }
const ROWS = ['$table', 'users', 'row']
const ROW = [...ROWS, 1]
const cluster = simulate({ seed: 1, nodes: 1 })
const { db } = cluster

beforeAll(() => cluster.run(() => users.migrate(db).then(() => users.in(db).put(ANN))))
afterAll(() => cluster.verify())

it.each<[string, () => Promise<unknown>]>([
  ['put', () => db.put(ROW, { id: 1, email: 'bob@example.com' })],
  ['delete', () => db.delete(ROW)],
  ['increment', () => db.increment([...ROWS, 2])],
  ['put in a batch', () => db.batch([{ put: ROW, value: ANN, ttl: '1s' }])],
  ['delete in a batch', () => db.batch([{ delete: ROW }])],
  ['put in a transaction', () => db.transaction((tx) => tx.put(ROW, ANN))],
  ['delete in a transaction', () => db.transaction((tx) => tx.delete(ROW))],
  ['deleteRange', () => db.deleteRange({ prefix: ROWS })],
  ['deleteRange with bounds', () => db.deleteRange({ start: ['$table'], end: [...ROWS, 5] })],
  ['deleteRange in a transaction', () => db.transaction((tx) => tx.deleteRange({ prefix: ROWS }))],
])('a plain %s on the rows of a table is rejected', (_, write) =>
  cluster.run(async () => {
    await expect(write()).rejects.toMatchObject(failure('INVALID_ARGUMENT', 'would bypass its indexes'))
    expect(await users.in(db).index.byEmail.get([ANN.email])).toEqual(ANN)
  }),
)

it('a table is not created over the rows that a client has written after its deletion', () =>
  cluster.run(async () => {
    const guests = define('guests')
    await guests.migrate(db)
    await guests.in(db).put(ANN)
    await db.deleteRange(guests.span)
    await guests.in(db).put(ANN)
    await expect(guests.migrate(db)).rejects.toMatchObject(failure('FAILED_PRECONDITION', 'has rows but no definition'))
  }))
