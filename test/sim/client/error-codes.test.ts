import { describe, expect, it } from 'vitest'
import { findTypes, selectApps } from '../../../cli/admin/apps.js'
import { type App, entity, fn } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { simulate } from '../../../src/testing/simulate.js'
import { expensive } from '../../support/cases.js'

type Case = readonly [title: string, call: (db: Holdfast) => Promise<unknown>]

const users = table<{ id: number }>()('users', { key: ['id'] })

/** Migrates a table, and then a definition of it with these fields. */
async function migrateChanged(db: Holdfast, key: 'a' | 'b', indexed: 'a' | 'b'): Promise<void> {
  const pairs = table<{ a: number; b: number }>()
  await pairs('pairs', { key: ['a'], indexes: { by: { on: ['b'] } } }).migrate(db)
  await pairs('pairs', { key: [key], indexes: { by: { on: [indexed] } } }).migrate(db)
}

async function firstRange(db: Holdfast): Promise<number> {
  const { ranges } = await db.cluster.status()
  return ranges[0]!.id
}

async function lockOnOtherData(db: Holdfast): Promise<unknown> {
  await db.put('data', 1)
  return db.lock('data')
}

const cases: Record<string, readonly Case[]> = {
  NOT_FOUND: [
    ['an app', (db) => selectApps(db, 'shop')],
    ['an entity type', (db) => findTypes(db, {} as never, 'entity', 'cart')],
    ['a node to drain', (db) => db.cluster.drain(9)],
    ['a node to decommission', (db) => db.cluster.decommission(9)],
    ['a node to compact', (db) => db.cluster.compact(9)],
    ['a range to explain', (db) => db.cluster.explain(99)],
    ['a range to transfer', (db) => db.cluster.transferLeader({ range: 99, to: 1 })],
  ],
  FAILED_PRECONDITION: [
    ['more replicas than nodes', (db) => db.cluster.configure({ replicas: 5 })],
    ['a decommission that leaves too few nodes', (db) => db.cluster.decommission(1)],
    [
      'a transfer to a node without a voter',
      async (db) => db.cluster.transferLeader({ range: await firstRange(db), to: 9 }),
    ],
    ['a recovery of a healthy cluster', (db) => db.cluster.recover({ lost: [3] })],
    ['a table that was not migrated', (db) => users.in(db).insert({ id: 1 })],
    ['a table whose key has changed', (db) => migrateChanged(db, 'b', 'b')],
    ['a table whose index has changed', (db) => migrateChanged(db, 'a', 'a')],
    ['a lock on a key with other data', lockOnOtherData],
    ['users on a cluster that has none', (db) => db.auth.list()],
  ],
}

describe.each(Object.entries(cases))('the code is %s', (code, calls) => {
  expensive(it).each(calls)('for %s', async (_, call) => {
    const cluster = simulate({ seed: 1, nodes: 3 })
    const failed = cluster.run(() => call(cluster.db))
    await expect(failed).rejects.toMatchObject({ code, mayHaveBeenApplied: false })
  })
})

describe('the code is NOT_FOUND if no host has ever run', () => {
  const Cart = entity('cart', { initialState: () => ({}), events: {} }, { commands: { touch() {} } })

  it.each<[string, (app: App) => Promise<unknown>]>([
    ['a called entity type', (app) => app.entity(Cart, 'a').touch()],
    [
      'an invoked function',
      (app) =>
        app.invoke(
          fn('one', (_, n: number) => n),
          1,
        ),
    ],
    ['an inspected workflow', (app) => app.getRun('order', 'a').describe()],
  ])('%s', async (_, call) => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const failed = cluster.run(async () => call(await cluster.app({ name: 'shop' })))
    await expect(failed).rejects.toMatchObject({ code: 'NOT_FOUND', mayHaveBeenApplied: false })
  })
})
