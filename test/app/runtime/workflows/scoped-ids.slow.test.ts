// Runs that entities start. Their keys after a restore of the cluster are tested in restored-keys.
import { describe, expect, it } from 'vitest'
import { order } from '../../../../docs/snippets/tutorial/order.js'
import { Product } from '../../../../docs/snippets/tutorial/product.js'
import { type App, consumer, entity, type RunOptions, workflow } from '../../../../src/app/index.js'
import { keys, type Snapshot } from '../../../../src/app/model/entity/rows.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { readEarlierTail } from '../../../../src/app/runtime/storage/earlier-tail.js'
import { testEntity } from '../../../../src/testing/index.js'
import { type Fixture, scenario, take, upTo } from '../entities/fixtures.js'

const shards = 1
/** Long enough for a till's retention to pass, and for the next cleaning pass. */
const PURGED_MS = 5_000
/** More incarnations than a shard counts in one generation. */
const MANY = 40
const TILL = { shard: { app: 'test', type: 'till', number: 0 }, id: 'a' } as const

const job = workflow('job', { shards }, async (ctx, input: string) => {
  if (input === 'open') return ctx.waitForSignal<string>('note')
  return input
})

const Till = entity(
  'till',
  {
    shards,
    retention: '2s',
    expireAfter: '20s',
    initialState: () => ({ sales: 0 }),
    events: { sold: (state) => state.sales++ },
  },
  {
    commands: {
      sell(ctx) {
        ctx.emit('sold')
        const id = ctx.scopedId(`sale-${ctx.state.sales}`)
        ctx.send(job, id).start('sale')
        return id
      },
      idOf: (ctx, name: string) => ctx.scopedId(name),
      idAndDelete(ctx) {
        ctx.delete()
        return ctx.scopedId('x')
      },
      start: (ctx, input: string, options?: RunOptions) => ctx.send(job, 'taken').start(input, options),
    },
  },
)

const tillOf = (app: App, id = 'a') => app.entity(Till, id)
const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)

function withTills(body: (fixture: Fixture) => Promise<void>, ...modules: object[]): Promise<void> {
  return scenario({ modules: [Till, job, ...modules], limits: { timerIndexPeriodMs: 1_000 } }, body)
}

async function deadLetterCodes({ app, cluster }: Fixture, sender: string): Promise<string[]> {
  await cluster.clock.sleep('3s')
  return (await all(app.listDeadLetters(sender))).map(({ code }) => code)
}

async function restartHost({ hosts: [host] }: Fixture): Promise<void> {
  await host!.crash()
  await host!.restart()
}

async function purge({ app, cluster }: Fixture): Promise<void> {
  await app.deleteEntity(Till, 'a')
  await cluster.clock.sleep(PURGED_MS)
}

/** Reads the till's last state now, like a backup, and returns a function that restores it. */
async function save({ app, cluster }: Fixture, revision?: number) {
  const tail = await readEarlierTail(cluster.db, TILL, revision)
  const rules = { overwrite: true, includeErased: false, dueTimers: 'refuse', dryRun: false } as const
  return () => entityRestorerOf(app)({ type: 'till', id: 'a' }, tail, rules)
}

it('gives different ids to entities of two types that have the same id', () => {
  const idOf = (type: string) => {
    const model = { initialState: () => ({}), events: {} }
    const Type = entity(type, model, { commands: { idOf: (ctx) => ctx.scopedId('payment') } })
    return testEntity(Type).call.idOf()
  }
  expect(idOf('sale')).not.toBe(idOf('rental'))
})

it("gives each of the tutorial's sales an order, although the product is deleted in between", () =>
  scenario({ modules: [Product, order] }, async ({ app, cluster }) => {
    await cluster.db.put(['shop', 'price', 'lamp'], 40)
    const lamp = app.entity(Product, 'lamp')
    await lamp.restock(1)
    const first = await lamp.buy()
    await app.deleteEntity(Product, 'lamp')
    await lamp.restock(1)
    const second = await lamp.buy()

    expect([first, second]).toEqual(['lamp/product:sale-1~1', 'lamp/product:sale-1~2'])
    await app.getRun(order, first).signal('shipped', 'A')
    await app.getRun(order, second).signal('shipped', 'B')
    expect(await app.getRun(order, first).result()).toBe('paid $40, shipped as A')
    expect(await app.getRun(order, second).result()).toBe('paid $40, shipped as B')
  }))

describe('a scoped id', () => {
  it.each<[string, (fixture: Fixture) => Promise<unknown>]>([
    ['a deletion', ({ app }) => app.deleteEntity(Till, 'a')],
    ['a deletion and a crash', (fixture) => fixture.app.deleteEntity(Till, 'a').then(() => restartHost(fixture))],
    ['an expiry', ({ cluster }) => cluster.clock.sleep('21s')],
    ['a purge', purge],
    ['a purge and a crash', (fixture) => purge(fixture).then(() => restartHost(fixture))],
    ['an erasure', ({ app }) => app.deleteEntity(Till, 'a').then(() => app.eraseHistory(Till, 'a'))],
  ])('changes in the same way with %s, so each sale has its run', (_, end) =>
    withTills(async (fixture) => {
      const { app, cluster } = fixture
      const ids: string[] = []
      for (const _ of upTo(3)) {
        ids.push(await tillOf(app).sell())
        await cluster.clock.sleep('1s')
        await end(fixture)
      }
      expect(ids).toEqual(['a/till:sale-1~1', 'a/till:sale-1~2', 'a/till:sale-1~3'])
      expect(await app.listRuns({ workflow: job }).counts()).toMatchObject({ completed: 3 })
    }),
  )

  it.each([3, MANY])('is new after the purge of a log with %i incarnations', (count) =>
    withTills(async (fixture) => {
      const ids = new Set<string>()
      for (const _ of upTo(count)) ids.add(await tillOf(fixture.app).idAndDelete())
      await purge(fixture)
      for (const _ of upTo(count)) ids.add(await tillOf(fixture.app).idAndDelete())
      expect(ids.size).toBe(2 * count)
    }),
  )

  it('is new after its shard has purged more ids than it can list', () =>
    withTills(async (fixture) => {
      const ids = new Set<string>()
      for (const _ of upTo(3)) {
        for (const id of await Promise.all(upTo(MANY).map((n) => tillOf(fixture.app, `t${n}`).idAndDelete())))
          ids.add(id)
        await fixture.cluster.clock.sleep(PURGED_MS)
      }
      expect(ids.size).toBe(3 * MANY)
    }))

  it.each<[string, (fixture: Fixture) => Promise<unknown>]>([
    ['a crash', restartHost],
    ['the trimming of its log', ({ cluster }) => cluster.clock.sleep(PURGED_MS)],
    ['the erasure of its history', ({ app }) => app.eraseHistory(Till, 'a')],
    ['a rebuild', ({ app }) => app.rebuildEntity(Till, 'a')],
    [
      'a purge that a restore undoes',
      async (fixture) => {
        const restore = await save(fixture, 1)
        await purge(fixture)
        await restore()
      },
    ],
  ])('stays the same through %s', (_, disturb) =>
    withTills(async (fixture) => {
      const before = await tillOf(fixture.app).idOf('x')
      await disturb(fixture)
      await restartHost(fixture)
      expect(await tillOf(fixture.app).idOf('x')).toBe(before)
    }),
  )

  it('is new after the deletion of an entity that was restored to an earlier incarnation', () =>
    withTills(async (fixture) => {
      const till = tillOf(fixture.app)
      await till.sell()
      const restore = await save(fixture, 1)
      await till.idAndDelete()
      expect(await till.idAndDelete()).toBe('a/till:x~2')
      await restore()
      expect([await till.idAndDelete(), await till.idAndDelete()]).toEqual(['a/till:x~1', 'a/till:x~3'])
    }))

  it('has the incarnation 0 for an entity that has stored none, until that is created again', () =>
    withTills(async ({ app, cluster, hosts: [host] }) => {
      await tillOf(app).idOf('x')
      await host!.crash()
      const key = keys.snapshot(TILL, 1)
      const { incarnation: _, ...stored } = (await cluster.db.get<Snapshot>(key))!
      await cluster.db.put(key, stored)
      await host!.restart()
      expect([await tillOf(app).idAndDelete(), await tillOf(app).idAndDelete()]).toEqual(['a/till:x~0', 'a/till:x~1'])
    }))
})

describe('a start under an id that is taken', () => {
  const starter = consumer('starter', { source: Till, partitions: 1 }, (_, ctx) => ctx.send(job, 'taken').start('open'))
  const codeOf = (step: PromiseLike<unknown>) => step.then(String, ({ code }) => String(code))
  const sender = workflow('sender', { shards }, (ctx) => codeOf(ctx.send(job, 'taken').start('open')))
  const parent = workflow('parent', { shards }, (ctx) => codeOf(ctx.child(job, 'open', { id: 'taken' })))

  function withTakenId(input: string, body: (fixture: Fixture) => Promise<void>): Promise<void> {
    return withTills(
      async (fixture) => {
        await fixture.app.start(job, input, { id: 'taken' })
        await fixture.cluster.clock.sleep('1s')
        await body(fixture)
      },
      ...[starter, sender, parent],
    )
  }

  it.each<[string, string, RunOptions?]>([
    ['open', 'open'],
    ['ended', 'ended'],
    ['open', 'other'],
    ['open', 'open', { reuseId: 'ifEnded' }],
  ])('is dead-lettered if the run is %s, and an entity sends %j with %j', (taken, input, options) =>
    withTakenId(taken, async (fixture) => {
      await tillOf(fixture.app).start(input, options)
      expect(await deadLetterCodes(fixture, 'till')).toEqual(['ALREADY_STARTED'])
    }),
  )

  it('is dead-lettered if a consumer sends an equal input', () =>
    withTakenId('open', async (fixture) => {
      await tillOf(fixture.app).sell()
      expect(await deadLetterCodes(fixture, 'starter')).toEqual(['ALREADY_STARTED'])
    }))

  it.each([sender, parent])('fails the step of the workflow $type, which has an equal input', (caller) =>
    withTakenId('open', async ({ app }) => {
      expect(await app.invoke(caller)).toBe('ALREADY_STARTED')
    }),
  )

  it('joins the run if an entity sends a signal with it', () =>
    withTakenId('open', async ({ app }) => {
      await tillOf(app).start('other', { withSignal: { name: 'note', data: 'hello' } })
      expect(await app.getRun(job, 'taken').result()).toBe('hello')
    }))

  it('replaces a run that has ended if an entity asks for that', () =>
    withTakenId('ended', async (fixture) => {
      await tillOf(fixture.app).start('again', { reuseId: 'ifEnded' })
      expect(await deadLetterCodes(fixture, 'till')).toEqual([])
      expect(await fixture.app.getRun(job, 'taken').result()).toBe('again')
    }))

  it('is a retry if the SDK sends an equal input', () =>
    withTakenId('ended', async ({ app }) => {
      expect(await app.invoke(job, 'ended', { id: 'taken' })).toBe('ended')
    }))
})

it('starts each run once, without a conflict, although crashes make an entity repeat its messages', () =>
  withTills(async (fixture) => {
    const { app, cluster } = fixture
    // The crashes sweep the time between the commit of a start and the commit in which its sender learns of it.
    for (const delayMs of upTo(20)) {
      await tillOf(app).sell()
      await cluster.clock.sleep(delayMs / 2)
      await restartHost(fixture)
    }
    expect(await deadLetterCodes(fixture, 'till')).toEqual([])
    expect(await app.listRuns({ workflow: job }).counts()).toMatchObject({ completed: 20 })
  }))

describe('an entity whose id begins with "$", as those of child runs do,', () => {
  it.each([
    ['$5 voucher', '$5 voucher'],
    ['$', '$'],
    ['of the greatest length', '$'.repeat(256)],
  ])('starts a run under a scoped id: %s', (_, id) =>
    withTills(async ({ app }) => {
      const runId = await tillOf(app, id).sell()
      expect(await app.getRun(job, runId).result()).toBe('sale')
    }),
  )

  it('shares no scoped id with an entity whose id resembles its escaped one', () =>
    withTills(async ({ app }) => {
      const ids = ['$5', '/$5', '%245'].flatMap((id) => ['a', 'a/b'].map((name) => tillOf(app, id).idOf(name)))
      expect(new Set(await Promise.all(ids)).size).toBe(6)
    }))
})
