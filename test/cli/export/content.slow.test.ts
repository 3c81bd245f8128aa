import { describe, expect, it } from 'vitest'
import { toPlainJson } from '../../../cli/export/plain-json.js'
import { findSources, openExport } from '../../../cli/export/sources.js'
import type { ExportSelection } from '../../../cli/export/types.js'
import { Customer } from '../../../docs/snippets/postgres/customer.js'
import { consumer, entity, fn, graph, task, workflow } from '../../../src/app/index.js'
import { definitionsIn } from '../../../src/app/model/entity/definition.js'
import type { Checkpoint } from '../../../src/app/model/entity/live/types.js'
import { checkpointRow, keys, liveOriginRow, shardNumber } from '../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../src/client/index.js'
import { countAtVersion } from '../../../src/client/scans/at-version.js'
import { storedSpan } from '../../../src/client/scans/spans.js'
import { table } from '../../../src/client/tables/index.js'
import type { Version } from '../../../src/common/base/ids.js'
import { type SimulatedCluster, type SimulatedHost, simulate } from '../../../src/testing/index.js'

const APP = 'crm'
const LARGE = 'Grüße '.repeat(40_000)
const echo = fn('echo', { shards: 1 }, (_, text: string) => text)

/** Returns the lines of each file. `meanwhile` runs once the export has begun. */
async function exportOf(db: Holdfast, meanwhile = async () => {}, selection: Partial<ExportSelection> = {}) {
  const files: Record<string, Record<string, unknown>[]> = {}
  const snapshot = await openExport(db, { app: APP })
  await meanwhile()
  for (const { name, shards } of await findSources(db, snapshot, { app: APP, ...selection })) {
    for (const shard of shards) {
      for await (const [section, record] of shard) {
        const path = `${section}/${name}`
        files[path] ??= []
        files[path].push(JSON.parse(toPlainJson(record)))
      }
    }
  }
  await snapshot.close()
  return files
}

function withHost(modules: object[], body: (app: SimulatedHost, sim: SimulatedCluster) => Promise<void>, nodes = 1) {
  const sim = simulate({ seed: 1, nodes, faults: 'none' })
  return sim.run(async () => body(await sim.host({ name: APP, modules }), sim), { timeout: '2h' })
}

it.each([
  [new Date('2026-03-01T10:00:00Z'), '"2026-03-01T10:00:00.000Z"'],
  [2n ** 63n - 1n, '"9223372036854775807"'],
  [[Number.NaN, Number.NEGATIVE_INFINITY, 0.1], '["NaN","-Infinity",0.1]'],
  [[Buffer.from('hi'), Uint8Array.of(0, 255).subarray(1)], '["aGk=","/w=="]'],
  [new Map([[1, new Set([2n])]]), '[{"key":1,"value":["2"]}]'],
  [{ $date: undefined, toJSON: 'a\nb' }, '{"$date":null,"toJSON":"a\\nb"}'],
])('writes %o as %s', (value, expected) => {
  expect(toPlainJson(value)).toBe(expected)
})

describe('exported entities', () => {
  it('have the last state and all events in order, for a log of several snapshots', () =>
    withHost([Customer], async (app, { db }) => {
      const payments = Array.from({ length: 300 }, (_, index) => index + 1)
      for (const cents of payments) await app.entity(Customer, 'ann').pay(cents)
      const files = await exportOf(db)
      expect(files['states/customer']).toMatchObject([{ id: 'ann', state: { cents: (300 * 301) / 2 } }])
      expect(files['events/customer']!.map(({ data }) => data)).toEqual(payments)
    }))

  it('have no state once deleted, and no events once erased', () =>
    withHost([Customer], async (app, { db }) => {
      for (const id of ['deleted', 'erased', 'both']) await app.entity(Customer, id).pay(5)
      for (const id of ['deleted', 'both']) await app.deleteEntity(Customer, id)
      for (const id of ['erased', 'both']) await app.eraseHistory(Customer, id)
      expect(await exportOf(db)).toMatchObject({
        'states/customer': [{ id: 'erased', state: { cents: 5 } }],
        'events/customer': [{ id: 'deleted' }],
      })
    }))

  it('keep the version and shape in which they are stored', () =>
    withHost([Customer], async (app, { db }) => {
      const migrations = { 1: ({ cents }: { cents: number }) => ({ euros: cents / 100 }) }
      const InEuros = entity(
        'customer',
        {
          version: 2,
          migrations,
          initialState: () => ({ euros: 0 }),
          events: { tipped: (state) => void state.euros++ },
          shards: 4,
        },
        { commands: { tip: (ctx) => ctx.emit('tipped') } },
      )
      for (const id of ['idle', 'active']) await app.entity(Customer, id).pay(500)
      await app.restart({ modules: [InEuros] })
      await app.entity(InEuros, 'active').tip()
      const states = (await exportOf(db))['states/customer']!
      expect(Object.fromEntries(states.map(({ id, version, state }) => [id, [version, state]]))).toEqual({
        idle: [1, { name: '', cents: 500 }],
        active: [2, { euros: 6 }],
      })
    }))

  it('come with the rows of consumers', () => {
    const totals = consumer('totals', { source: Customer, from: 'state', partitions: 1 }, (batch, ctx) => {
      for (const { id, state } of batch) ctx.put([id], state?.cents)
    })
    return withHost([Customer, totals], async (app, { db, clock }) => {
      await app.entity(Customer, 'ann').pay(5)
      await clock.sleep('5s')
      expect((await exportOf(db))['consumers/totals']).toEqual([{ partition: 0, key: ['ann'], value: 5 }])
    })
  })

  it('come with the checkpoints of live states, but not their origins', () =>
    withHost([Customer], async (_, { db }) => {
      const key = { shard: { app: APP, type: 'customer', number: 0 }, id: 'ann' }
      await db.put(checkpointRow(key, null).key, { schemaVersion: 1, state: { x: 3 } } satisfies Checkpoint)
      await db.put(liveOriginRow(key, null).key, { durableState: {}, initialState: { x: 0 } })
      expect((await exportOf(db))['live/customer']).toEqual([{ id: 'ann', version: 1, state: { x: 3 } }])
    }))

  it('have their live states migrated with the durable ones, or left out if a migration discards them', () =>
    withHost([Customer], async (app, { db }) => {
      const migrate = ({ x }: { x: number }, { euros }: { euros: number }) => (x === 0 ? null : { y: x + euros })
      const InEuros = entity(
        'customer',
        {
          version: 2,
          migrations: { 1: ({ cents }: { cents: number }) => ({ euros: cents / 100 }) },
          initialState: () => ({ euros: 0 }),
          events: {},
        },
        { commands: {}, live: { initialState: () => ({ y: 0 }), migrations: { 1: migrate }, tick() {}, views: {} } },
      )
      for (const [id, x] of Object.entries({ ann: 3, bob: 0 })) {
        await app.entity(Customer, id).pay(500)
        const key = { shard: { app: APP, type: 'customer', number: shardNumber(id, 4) }, id }
        await db.put(checkpointRow(key, null).key, { schemaVersion: 1, state: { x } } satisfies Checkpoint)
      }
      const files = await exportOf(db, undefined, { definitions: definitionsIn([InEuros]) })
      expect(files['live/customer']).toEqual([{ id: 'ann', version: 2, state: { y: 8 } }])
    }))
})

describe('exported runs', () => {
  const count = workflow('count', { shards: 1 }, async (ctx, steps: number) => {
    for (let step = 0; step < steps; step++) await ctx.step('next', () => step)
  })
  const fanOut = workflow('fan-out', { shards: 1 }, async (ctx, texts: string[]) => ctx.map(echo, texts))

  it('have all steps, also if they take several pages', () =>
    withHost([count], async (app, { db }) => {
      await app.invoke(count, 230, { timeout: '10m' })
      expect((await exportOf(db))['steps/count']!.map(({ value }) => value)).toEqual([...Array(230).keys()])
    }))

  it('have the steps of a graph', () => {
    const double = task('double', (_, n: number) => 2 * n)
    const twice = graph('twice', { shards: 1 }, (builder, n: number) => builder.run(double, n))
    return withHost([double, twice], async (app, { db }) => {
      await app.invoke(twice, 4)
      expect(await exportOf(db)).toMatchObject({
        'runs/twice': [{ input: 4, result: 8 }],
        'steps/twice': [{ value: 8 }],
      })
    })
  })

  it('have the input of their current round', () => {
    const loop = workflow('loop', { shards: 1 }, async (ctx, n: number) => (n < 7 ? ctx.continueAsNew(n + 1) : n))
    return withHost([loop], async (app, { db }) => {
      await app.invoke(loop, 5)
      expect((await exportOf(db))['runs/loop']).toMatchObject([{ input: 5, round: 2, roundInput: 7 }])
    })
  })

  it('have the content of large inputs, items and results', () =>
    withHost([fanOut, echo], async (app, { db }) => {
      const texts = [`a${LARGE}`, `b${LARGE}`]
      await app.invoke(fanOut, texts)
      const files = await exportOf(db)
      expect(files).toMatchObject({
        'runs/fan-out': [{ input: texts, result: texts }],
        'steps/fan-out': [{ value: texts }],
      })
      expect(files['runs/echo']!.map(({ input }) => input).sort()).toEqual(texts)
    }))

  it('say that a large input has been swept', () =>
    withHost([fanOut, echo], async (app, { db }) => {
      await app.invoke(fanOut, [LARGE])
      const bucket = db.bucket(keys.largeValues(APP, 'fan-out'))
      for await (const { key } of bucket.scan({ keysOnly: true })) await bucket.delete(key)
      const [{ input, expired }] = (await exportOf(db))['runs/echo'] as [Record<string, unknown>]
      expect(expired).toContain('input')
      expect(input).toBeNull()
    }))

  it('say that the journal of a finished run has expired', () =>
    withHost([count], async (app, { db }) => {
      await app.invoke(count, 3)
      const prefix = keys.index({ app: APP, type: 'count', number: 0 }, 'journal')
      for await (const { key } of db.scan({ prefix })) await db.delete(key)
      expect((await exportOf(db))['runs/count']).toMatchObject([{ status: 'completed', expired: ['steps'] }])
    }))
})

it('shows its first moment after three times the retention of old versions, a split and a failover', () => {
  const plans = table<{ id: string; cents: number }>()('plans', { key: ['id'] })
  const scenario = async (app: SimulatedHost, sim: SimulatedCluster) => {
    const { db } = sim
    await db.cluster.split(['$table'])
    await db.cluster.split('z')
    await plans.migrate(db)
    await plans.in(db).put({ id: 'basic', cents: 900 })
    await app.entity(Customer, 'ann').pay(900)
    const run = await app.start(echo, LARGE)
    await run.result()
    const { version } = await db.put('outside', 0)
    const before = await exportOf(db)

    const late = await exportOf(sim.client(), async () => {
      await run.delete()
      await app.deleteEntity(Customer, 'ann')
      await app.eraseHistory(Customer, 'ann')
      await db.cluster.split(keys.shardRecord({ app: APP, type: 'echo', number: 0 }))
      sim.crash('leader')
      for (let minute = 1; minute <= 30; minute++) {
        await sim.clock.sleep('1m')
        await app.entity(Customer, 'bob').pay(minute)
        await plans.in(db).put({ id: 'basic', cents: minute })
        await db.put('outside', minute)
      }
      // A range that the export does not cover has discarded the versions of that time.
      const unpinned = countAtVersion(db, storedSpan({ prefix: 'outside' }), version as Version)
      await expect(unpinned).rejects.toMatchObject({ code: 'COMPACTED' })
    })
    expect(Object.keys(before)).toEqual(expect.arrayContaining(['states/customer', 'runs/echo', 'tables/plans']))
    expect(late).toEqual(before)
  }
  return withHost([Customer, echo], scenario, 3)
})
