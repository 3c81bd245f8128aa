// An entity whose type has `createdBy`, on each path of the SDK. The transports are in http/transports/existence.
import { describe, expect, it } from 'vitest'
import { type App, consumer, entity, graph, RejectedError, schedule, workflow } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { readEarlierTail } from '../../../../src/app/runtime/storage/earlier-tail.js'
import { errorOf, type Fixture, scenario, take } from './fixtures.js'

const shards = 1
/** Long enough for an article's retention to pass, and for the next cleaning pass. */
const PURGED_MS = 15_000
const NOT_FOUND = 'NOT_FOUND: NOT_FOUND: article/a does not exist'

const Article = entity(
  'article',
  {
    shards,
    retention: '10s',
    expireAfter: '1m',
    initialState: () => ({ title: '', likes: 0 }),
    events: { published: (state, title: string) => (state.title = title), liked: (state) => state.likes++ },
    indexes: { byTitle: { on: ['title'] } },
  },
  {
    createdBy: ['publish', 'reserve'],
    commands: {
      publish(ctx, title: string) {
        ctx.emit('published', title)
        if (title === 'spam') throw new RejectedError('SPAM')
      },
      reserve() {},
      like(ctx) {
        ctx.emit('liked')
        return ctx.state.likes
      },
      likeLater: (ctx) => ctx.setTimer('like', '1s'),
    },
    timers: { like: (ctx) => ctx.emit('liked') },
    views: {
      title: (state) => state.title,
      nothing: () => undefined,
      own: { perCaller: ({ state }) => state.title },
      comment(): string {
        throw new RejectedError('NOT_FOUND', 'there is no such comment')
      },
    },
  },
)

const Fan = entity(
  'fan',
  { shards, initialState: () => ({ error: '' }), events: { refused: (state, error: string) => (state.error = error) } },
  {
    commands: { like: (ctx) => ctx.send(Article, 'a').like() },
    onRejected: (ctx, _, { code, message }) => ctx.emit('refused', `${code}: ${message}`),
    views: { error: (state) => state.error },
  },
)
const Bot = entity(
  'bot',
  { shards, initialState: () => ({}), events: { woke() {} } },
  { commands: { like: (ctx) => ctx.send(Article, 'a').like(), wake: (ctx) => ctx.emit('woke') } },
)
const booster = consumer('booster', { source: Bot, partitions: 1 }, (_, ctx) => ctx.send(Article, 'a').like())
const likeInFunction = workflow('like-in-function', { shards }, (ctx) =>
  ctx
    .call(Article, 'a')
    .like()
    .then(String, ({ code }) => String(code)),
)
const likeInGraph = graph('like-in-graph', { shards, onFailure: 'fail' }, (w) => w.call(Article, 'a').like())
const yearly = schedule('yearly', { cron: '0 0 1 7 *' }, likeInFunction)

const articleOf = (app: App) => app.entity(Article, 'a')
const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)

function withArticles(body: (fixture: Fixture) => Promise<void>, ...modules: object[]): Promise<void> {
  return scenario({ modules: [Article, ...modules], limits: { timerIndexPeriodMs: 1_000 } }, body)
}

async function publishAndDelete({ app }: Fixture): Promise<void> {
  await articleOf(app).publish('Tea')
  await app.deleteEntity(Article, 'a')
}

async function deadLetterOf({ app, cluster }: Fixture, sender: string): Promise<string> {
  await cluster.clock.sleep('3s')
  const [letter] = await all(app.listDeadLetters(sender))
  return `${letter?.code}: ${letter?.reason}`
}

const ABSENCES: Record<string, (fixture: Fixture) => Promise<unknown>> = {
  'was never created': async () => {},
  'was refused by its creating command': ({ app }) => errorOf(articleOf(app).publish('spam')),
  'is deleted': publishAndDelete,
  async 'is deleted, and has a new host'(fixture) {
    await publishAndDelete(fixture)
    await fixture.hosts[0]!.crash()
    await fixture.hosts[0]!.restart()
  },
  async 'is purged'(fixture) {
    await publishAndDelete(fixture)
    await fixture.cluster.clock.sleep(PURGED_MS)
  },
  async 'is erased'(fixture) {
    await publishAndDelete(fixture)
    await fixture.app.eraseHistory(Article, 'a')
  },
  async 'has expired'({ app, cluster }) {
    await articleOf(app).publish('Tea')
    await cluster.clock.sleep('63s')
  },
}

/** Each path resolves with the error that its user sees. */
const PATHS: Record<string, (fixture: Fixture) => Promise<unknown>> = {
  'a command': ({ app }) => errorOf(articleOf(app).like()),
  'a command that sets a timer': ({ app }) => errorOf(articleOf(app).likeLater()),
  'a command without the definition': ({ app }) => errorOf(app.entity('article', 'a').like!()),
  'a query': ({ app }) => errorOf(articleOf(app).query('title')),
  'a stale query': ({ app }) => errorOf(articleOf(app).withOptions({ consistency: 'stale' }).query('title')),
  'a query for one caller': ({ app }) => errorOf(articleOf(app).as('ann').query('own')),
  stateAt: ({ app }) => errorOf(articleOf(app).stateAt()),
  async 'a watch'({ app }) {
    const [update] = await take(1, articleOf(app).watch('title'))
    return update?.notFound ? 'NOT_FOUND' : update
  },
  async 'a message from an entity with onRejected'({ app, cluster }) {
    await app.entity(Fan, 'ann').like()
    await cluster.clock.sleep('1s')
    return app.entity(Fan, 'ann').query('error')
  },
  async 'a message from an entity without onRejected'(fixture) {
    await fixture.app.entity(Bot, 'b').like()
    return deadLetterOf(fixture, 'bot')
  },
  async 'a message from a consumer'(fixture) {
    await fixture.app.entity(Bot, 'b').wake()
    return deadLetterOf(fixture, 'booster')
  },
  'a step of a workflow function': ({ app }) => app.invoke(likeInFunction),
  'a step of a graph': ({ app }) => errorOf(app.invoke(likeInGraph)),
  async 'a step of a scheduled run'({ app }) {
    const { id } = await app.schedule(yearly).trigger()
    return app.getRun(likeInFunction, id).result()
  },
}

describe('an entity that does not exist', () => {
  it.each(Object.entries(ABSENCES))('answers NOT_FOUND on every path, and stays away, if it %s', (_, makeAbsent) =>
    withArticles(
      async (fixture) => {
        const { app } = fixture
        await makeAbsent(fixture)
        for (const [path, attempt] of Object.entries(PATHS)) expect(await attempt(fixture), path).toMatch('NOT_FOUND')
        expect(await all(app.listEntities(Article))).toEqual([])
        expect(await app.index(Article, 'byTitle').count({})).toBe(0)
      },
      ...[Fan, Bot, booster, likeInFunction, likeInGraph, yearly],
    ),
  )

  it('starts from the initial state when a listed command creates it again', () =>
    withArticles(async ({ app }) => {
      const article = articleOf(app)
      await article.publish('Tea')
      await article.like()
      await app.deleteEntity(Article, 'a')
      await article.publish('Jam')
      expect(await article.like()).toBe(1)
    }))

  it('has a state only at the revisions at which it existed', () =>
    withArticles(async (fixture) => {
      const article = articleOf(fixture.app)
      await publishAndDelete(fixture)
      const errors = await Promise.all([0, 1, 2].map((revision) => errorOf(article.stateAt(revision))))
      expect(errors).toEqual([NOT_FOUND, 'no error', NOT_FOUND])
    }))

  it('exists again once it is restored', () =>
    withArticles(async (fixture) => {
      const { app, cluster } = fixture
      await publishAndDelete(fixture)
      const tail = await readEarlierTail(
        cluster.db,
        { shard: { app: 'test', type: 'article', number: 0 }, id: 'a' },
        undefined,
      )
      const rules = { overwrite: false, includeErased: false, dueTimers: 'refuse', dryRun: false } as const
      await entityRestorerOf(app)({ type: 'article', id: 'a' }, tail, rules)
      expect([await articleOf(app).query('title'), await articleOf(app).like()]).toEqual(['Tea', 1])
    }))
})

describe('a command that has got NOT_FOUND', () => {
  it.each([
    ['a generated key', (app: App) => app.idempotencyKey()],
    ["a key of the caller's own", () => 'click-1'],
  ])('does not run when it is retried with %s after the creation, on a new host', (_, keyOf) =>
    withArticles(async ({ app, hosts: [host] }) => {
      const once = articleOf(app).withOptions({ idempotencyKey: keyOf(app) })
      expect(await errorOf(once.like())).toBe(NOT_FOUND)
      await host!.crash()
      await host!.restart()
      await articleOf(app).publish('Tea')
      expect(await errorOf(once.like())).toBe(NOT_FOUND)
      expect(await articleOf(app).like()).toBe(1)
    }),
  )

  it('reaches no consumer', () => {
    const seen: string[] = []
    const mirror = consumer('mirror', { source: Article, withState: true, partitions: 1 }, (batch) => {
      seen.push(...batch.map(({ id }) => id))
    })
    return withArticles(async ({ app, cluster }) => {
      await errorOf(articleOf(app).like())
      await app.entity(Article, 'b').publish('Tea')
      await cluster.clock.sleep('3s')
      expect(seen).toEqual(['b'])
    }, mirror)
  })
})

describe('a made-up id', () => {
  async function countRows({ cluster }: Fixture): Promise<number> {
    const span = { start: [['$app', 'test', 'article', 0]], end: [['$app', 'test', 'article', 1]] }
    const rows = await all(cluster.db.scan({ ...span, keysOnly: true }))
    return rows.filter(({ key }) => (key as RowKey).length > 1).length
  }

  it('stores nothing for a read', () =>
    withArticles(async (fixture) => {
      for (const path of ['a query', 'stateAt', 'a watch']) await PATHS[path]!(fixture)
      expect(await countRows(fixture)).toBe(0)
    }))

  it('stores three rows for a command, until the retention has passed', () =>
    withArticles(async (fixture) => {
      await errorOf(articleOf(fixture.app).like())
      expect(await countRows(fixture)).toBe(3)
      await fixture.cluster.clock.sleep(PURGED_MS)
      expect(await countRows(fixture)).toBe(0)
    }))
})

describe('a watch', () => {
  it.each([
    ['title', 'Tea', ''],
    ['nothing', undefined, undefined],
  ] as const)('of the view %s sees its entity come and go', (view, published, reserved) =>
    withArticles(async ({ app, cluster }) => {
      const article = articleOf(app)
      const updates = take(5, article.watch(view))
      await cluster.clock.sleep('1s')
      await errorOf(article.like())
      await article.publish('Tea')
      await app.deleteEntity(Article, 'a')
      // This command creates the entity without an event. It then expires.
      await article.reserve()
      const seen = (await updates).map(({ value, notFound }) => (notFound ? 'not found' : value))
      expect(seen).toEqual(['not found', published, 'not found', reserved, 'not found'])
    }),
  )

  it('that waits for its entity outlasts a host, without repeating itself', () =>
    withArticles(async ({ app, cluster, hosts: [host] }) => {
      const updates = take(2, articleOf(app).watch('title'))
      await cluster.clock.sleep('1s')
      await host!.crash()
      await host!.restart()
      await cluster.clock.sleep('40s')
      await articleOf(app).publish('Tea')
      expect(await updates).toEqual([
        { revision: 0, value: undefined, notFound: true },
        { revision: 1, value: 'Tea' },
      ])
    }))

  it("ends at the view's own NOT_FOUND", () =>
    withArticles(async ({ app }) => {
      await articleOf(app).publish('Tea')
      expect(await errorOf(take(1, articleOf(app).watch('comment')))).toMatch('no such comment')
    }))

  it('of events sees its entity come and go', () =>
    withArticles(async (fixture) => {
      const article = articleOf(fixture.app)
      const updates = take(2, article.watchEvents({ from: 0 }))
      await errorOf(article.like())
      await publishAndDelete(fixture)
      expect(await updates).toEqual([
        { revision: 2, events: [['published', 'Tea']] },
        { revision: 3, events: [], deleted: true },
      ])
    }))
})
