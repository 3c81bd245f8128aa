/** Nothing checks types under `holdfast dev` or Vitest, so a call must either use each of its arguments or fail. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  type App,
  consumer,
  defineApp,
  entity,
  expose,
  fn,
  graph,
  limit,
  schedule,
  task,
  workflow,
} from '../../src/app/index.js'
import { workflowOf } from '../../src/app/model/workflow/definitions/definition.js'
import { connect } from '../../src/browser/index.js'
import { useView } from '../../src/browser/react.js'
import { table } from '../../src/client/tables/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { simulate, testEntity } from '../../src/testing/index.js'
import { liveRoom, Probe } from './runtime/entities/live-fixture.js'

type Member =
  | ('send' | 'emit' | 'setTimer' | 'cancelTimer' | 'state' | 'names' | 'forEach' | 'live' | 'setInput' | 'info')
  | ('run' | 'call' | 'child' | 'map' | 'optional' | 'catch' | 'compensate' | 'each' | 'withLimit' | 'key')
  | ('step' | 'transaction' | 'continueAsNew' | 'db' | 'app' | 'idempotencyKey')
  | ('entity' | 'deleteEntity' | 'query' | 'watch' | 'watchEvents' | 'start' | 'invoke' | 'getRun' | 'result')
  | ('signal' | 'complete' | 'override')
  | ('get' | 'put' | 'delete' | 'expire' | 'check' | 'count' | 'deleteRange' | 'bucket' | 'election')
  | ('scan' | 'scanPage' | 'index' | 'byId' | 'next' | typeof Symbol.asyncIterator)

/** The API as JavaScript sees it: every method takes any arguments. */
interface Untyped extends Record<Member, Untyped> {
  (...args: unknown[]): Untyped
}

const untyped = (value: unknown) => value as Untyped

type Mistake = readonly [call: string, make: (subject: Untyped) => unknown, message: string]

const EXTRA = 'extra argument "two"'
const ignore = () => {}

const echo = task('echo', (_, ...values: unknown[]) => values)
const greet = workflow('greet', async (_, name: unknown) => name)
const perTenant = limit('per-tenant', { concurrency: 1, perKey: true })
const seats = table<{ id: number }>()('seats', { key: ['id'], indexes: { byId: { on: ['id'] } } })

const Cart = entity(
  'cart',
  { shards: 1, initialState: () => ({}), events: { added(_, _item: string) {} } },
  {
    commands: { add: (ctx, item: string) => ctx.emit('added', item), echo: (_, ...values: unknown[]) => values },
    views: { values: (_, ...values: unknown[]) => values },
  },
)

const IN_MESSAGES: readonly Mistake[] = [
  ['send', (ctx) => ctx.send(Cart, 'a', 'add', 'pen'), 'write ctx.send(Type, id).command'],
  ['send(…).start', (ctx) => ctx.send(greet, 'a').start('Ann', {}, 'two'), EXTRA],
  ['send(…).signal', (ctx) => ctx.send(greet, 'a').signal('go', 'one', 2), 'extra argument 2'],
]

const IN_COMMANDS: readonly Mistake[] = [
  ...IN_MESSAGES,
  ['emit', (ctx) => ctx.emit('held', 'one', 'two'), `ctx.emit got the ${EXTRA}; it takes one value`],
  ['emit, after a gap', (ctx) => ctx.emit('held', undefined, undefined, 'two'), EXTRA],
  ['setTimer', (ctx) => ctx.setTimer('expire', '1m', 'two'), EXTRA],
  ['cancelTimer', (ctx) => ctx.cancelTimer('expire', 0), 'extra argument 0'],
  ['delete', (ctx) => ctx.delete('two'), 'it deletes the whole entity'],
]

const IN_CONSUMERS: readonly Mistake[] = [
  ...IN_MESSAGES,
  ['put', (ctx) => ctx.put(['a'], 'one', 'two'), EXTRA],
  ['delete', (ctx) => ctx.delete(['a'], 'two'), EXTRA],
]

const IN_GRAPHS: readonly Mistake[] = [
  ['call', (w) => w.call(Cart, 'a', 'add', 'pen'), 'write w.call(Type, id).command'],
  ['child', (w) => w.child(greet, 'one', 'two'), EXTRA],
  ['map', (w) => w.map(greet, ['one'], 'two'), 'the options is "two"'],
  ['optional', (w) => w.optional(w.run(echo), 'two'), EXTRA],
  ['catch', (w) => w.catch(w.run(echo), w.run(echo)), 'w.catch got the extra argument'],
  ['compensate(…).child', (w) => w.compensate(w.run(echo)).child(greet, 'one', 'two'), EXTRA],
  ['compensate(…).each', (w) => w.compensate(w.map(greet, [])).each(greet, 'two'), EXTRA],
  ['run, in withLimit', (w) => w.run(untyped(echo).withLimit(perTenant, 'two')), EXTRA],
  ['run, in key', (w) => w.run(echo.withLimit(untyped(perTenant).key('one', 'two') as never)), EXTRA],
]

const IN_FUNCTIONS: readonly Mistake[] = [
  ['step', (ctx) => ctx.step('a', ignore, 'two'), EXTRA],
  ['step with options', (ctx) => ctx.step('a', {}, ignore, 'two'), EXTRA],
  ['transaction', (ctx) => ctx.transaction('a', {}, ignore, 'two'), EXTRA],
  ['call', (ctx) => ctx.call(Cart, 'a', 'add', 'pen'), 'write ctx.call(Type, id).command'],
  ['child', (ctx) => ctx.child(greet, 'one', 'two'), EXTRA],
  ['continueAsNew', (ctx) => ctx.continueAsNew('one', 'two'), EXTRA],
]

const MISSING_IN_FUNCTIONS: readonly Mistake[] = [
  ['call(…).query', (ctx) => ctx.call(Cart, 'a').query('values'), 'read a view in a step'],
  ['db', (ctx) => ctx.db.get('a'), 'write ctx.step(name, ({ db }) => …)'],
  ['app', (ctx) => ctx.app.entity(Cart, 'a'), 'write ctx.step(name, ({ app }) => …)'],
  ['idempotencyKey', (ctx) => ctx.run(echo, ctx.idempotencyKey), 'has no ctx.idempotencyKey'],
]

const IN_APPS: readonly Mistake[] = [
  ['entity', (app) => app.entity(Cart, 'one', 'two'), EXTRA],
  ['deleteEntity', (app) => app.deleteEntity(Cart, 'one', 'two'), EXTRA],
  ['entity(…).watch', (app) => app.entity(Cart, 'a').watch('values', ignore), 'for await'],
  ['entity(…).watchEvents', (app) => app.entity(Cart, 'a').watchEvents(ignore), 'for await'],
  ['getRun', (app) => app.getRun(greet, 'one', 'two'), EXTRA],
  ['start', (app) => app.start(greet, 'one', 'two'), 'the options is "two"'],
  ['start with a date', (app) => app.start(greet, 'one', new Date(0)), 'the options is "1970'],
  ['invoke with a set', (app) => app.invoke(greet, 'one', new Set([1])), 'expected an object with named options'],
  ['getRun(…).signal', (app) => app.getRun(greet, 'a').signal('go', 'one', new Date(0)), 'the options is "1970'],
  ['getRun(…).complete', (app) => app.getRun(greet, 'a').complete('step', 'one', 'two'), EXTRA],
  ['getRun(…).override', (app) => app.getRun(greet, 'a').override('step', 'one', 'two'), EXTRA],
]

const IN_READERS: readonly Mistake[] = [
  ['scan', (reader) => reader.scan({}, 'two')[Symbol.asyncIterator]().next(), EXTRA],
  ['scanPage', (reader) => reader.scanPage({}, 'two'), EXTRA],
  ['count', (reader) => reader.count({}, 'two'), EXTRA],
  ['deleteRange', (reader) => reader.deleteRange({ prefix: 'a' }, 'two'), EXTRA],
]

const IN_CLIENTS: readonly Mistake[] = [
  ...IN_READERS,
  ['put', (db) => db.put('a', 'one', 'two'), 'the options of put are "two"'],
  ['put with a date', (db) => db.put('a', 'one', new Date(0)), 'the options of put are "1970'],
  ['watch', (db) => db.watch({ prefix: 'a' }, ignore), 'for await'],
  ['bucket', (db) => db.bucket(['a'], 'two'), EXTRA],
  ['election', (db) => db.election('a', 'two'), EXTRA],
]

const IN_TRANSACTIONS: readonly Mistake[] = [
  ...IN_READERS,
  ['delete', (tx) => tx.delete('user', 7), 'extra argument 7'],
  ['expire', (tx) => tx.expire('a', '1m', 'two'), EXTRA],
  ['check', (tx) => tx.check({ check: 'a', ifAbsent: true }, { check: 'b', ifVersion: 1 }), 'once for each'],
]

const IN_TABLES: readonly Mistake[] = [
  ['put', (rows) => rows.put({ id: 1 }, 'two'), EXTRA],
  ['delete', (rows) => rows.delete([1], [2]), 'extra argument [2]'],
  ['scanPage', (rows) => rows.scanPage({}, 'two'), EXTRA],
  ['index.byId.scan', (rows) => rows.index.byId.scan({}, 'two'), EXTRA],
]

const IN_PAGES: readonly Mistake[] = [
  ['entity', (client) => client.entity('cart', 'one', 'two'), 'entity(type, id) got an extra argument'],
  ['getRun', (client) => client.getRun('greet', 'one', 'two'), 'getRun(workflow, id) got an extra argument'],
  ['start', (client) => client.start('greet', 'one', 2), 'its options are { id, withSignal }'],
  [
    'start with an object',
    (client) => client.start('greet', 'one', { id: 'a', count: 2 }),
    'its options are { id, withSignal }',
  ],
  ['start with signal', (client) => client.start('greet', 'one', { signal: {} }), 'has no option "signal"'],
  ['start without an id', (client) => client.start('greet', 'one', { withSignal: { name: 'go' } }), 'option id'],
  ['getRun(…).result', (client) => client.getRun('greet', 'a').result({ timeout: 1 }), 'has no option "timeout"'],
  ['getRun(…).signal', (client) => client.getRun('greet', 'a').signal('go', 1, 2), 'signal(name, data) got'],
  ['entity(…).watch', (client) => client.entity('cart', 'a').watch('values', 1, ignore), 'watch([view, ...args]'],
  ['entity(…).live.setInput', (client) => client.entity('room', 'a').live.setInput(1, 2), 'setInput(value) got'],
  ['useView', (client) => untyped(useView)(client.entity('cart', 'a'), 'values', 1), 'useView(entity, [view'],
]

/** Runs the given code as a command. */
function inCommand(code: (ctx: Untyped) => unknown) {
  const Show = entity(
    'show',
    { initialState: () => ({ names: new Set(['expire']) }), events: { held() {} } },
    { commands: { go: (ctx) => void code(untyped(ctx)) }, timers: { expire() {} } },
  )
  const show = testEntity(Show)
  show.call.go()
  return show
}

describe('without a cluster, an extra argument fails', () => {
  it.each(IN_COMMANDS)('ctx.%s in a command', (_, make, message) => {
    expect(() => inCommand(make)).toThrow(message)
  })

  it.each(IN_GRAPHS)('w.%s', (_, make, message) => {
    expect(() => workflowOf(graph('graph', (w) => make(untyped(w)))).graphOf(undefined)).toThrow(message)
  })

  it.each(IN_PAGES)("%s of a page's client", async (_, make, message) => {
    const client = connect('http://127.0.0.1:1')
    client.close()
    await expect(async () => make(untyped(client))).rejects.toThrow(message)
  })

  it('setInput of a test entity', () => {
    const { live } = untyped(testEntity(liveRoom(new Probe())))
    expect(() => live.setInput('ann', 'one', 'two')).toThrow(EXTRA)
  })

  it('the definition of a workflow function that expects two inputs', () => {
    const add = async (_: unknown, sku: string, count: number) => [sku, count]
    expect(() => untyped(workflow)('add', add)).toThrow('expected ctx and one input')
  })
})

describe('a method that is used as a callback', () => {
  it.each<[string, (ctx: Untyped) => unknown]>([
    ['an array', () => ['expire']],
    ['a map', () => new Map([[1, 'expire']])],
    ['a set of the state', (ctx) => ctx.state.names],
  ])('accepts what forEach of %s passes', (_, namesOf) => {
    expect(() => inCommand((ctx) => untyped(namesOf(ctx)).forEach(ctx.cancelTimer))).not.toThrow()
  })
})

it.each([
  [[{ cents: 5 }], { cents: 5 }],
  [[new Error('no')], { error: new Error('no') }],
  [['pen', 0], { values: ['pen', 0] }],
  [[{ cents: 5 }, ['pen']], { cents: 5, values: [['pen']] }],
  [[undefined], {}],
])('ctx.log keeps the arguments %j', (args, expected) => {
  const logged: unknown[] = []
  const log = toLeveledLogger({ log: (_level, _message, fields) => void logged.push(fields) })
  untyped(log).info('paid', ...args)
  expect(logged).toEqual([expected])
})

it.each<[string, unknown, unknown[]]>([
  ['entity', entity, ['a', { initialState: () => ({}), events: {} }, { commands: {} }]],
  ['task', task, ['a', {}, ignore]],
  ['fn', fn, ['a', {}, ignore]],
  ['graph', graph, ['a', {}, ignore]],
  ['workflow', workflow, ['a', {}, ignore]],
  ['consumer', consumer, ['a', { source: Cart }, ignore]],
  ['schedule', schedule, ['a', { cron: '0 0 * * *' }, greet]],
  ['limit', limit, ['a', { concurrency: 1 }]],
  ['expose', expose, [Cart, { commands: ['echo'], authorize: 'everybody' }]],
  ['defineApp', defineApp, [{}]],
  ['table', table, ['a', { key: ['id'] }]],
  ['table', table(), ['a', { key: ['id'] }]],
])('the definition %s refuses an extra argument', (name, define, args) => {
  expect(() => untyped(define)(...args)).not.toThrow()
  expect(() => untyped(define)(...args, 'two')).toThrow(`${name} got the ${EXTRA}`)
})

describe('in a cluster', () => {
  const inFunctions = [...IN_FUNCTIONS, ...MISSING_IN_FUNCTIONS]
  const makeMistake = (mistakes: readonly Mistake[], call: string, subject: unknown) =>
    mistakes.find(([name]) => name === call)![1](untyped(subject))
  const mistaken = workflow('mistaken', async (ctx, call: string) => makeMistake(inFunctions, call, ctx))
  const passes = workflow('passes', async (ctx) => [await ctx.call(Cart, 'a').echo(1, 2), await ctx.run(echo, 1, 2)])
  const indexer = consumer('indexer', { source: Cart, maxAttempts: 1 }, (batch, ctx) => {
    for (const { id, events } of batch) if (events?.length) makeMistake(IN_CONSUMERS, id, ctx)
  })

  const cluster = simulate({ seed: 1, nodes: 1 })
  const { db } = cluster
  let app: App

  beforeAll(() =>
    cluster.run(async () => {
      app = await cluster.host({ name: 'test', modules: [Cart, echo, greet, mistaken, passes, indexer] })
      await seats.migrate(db)
    }),
  )
  afterAll(() => cluster.verify())

  const expectFailure = (call: () => unknown, message: string) =>
    cluster.run(() => expect(async () => call()).rejects.toThrow(message))

  it.each(IN_APPS)('app.%s refuses an extra argument', (_, make, message) =>
    expectFailure(() => make(untyped(app)), message),
  )

  it.each(IN_CLIENTS)('db.%s refuses an extra argument', (_, make, message) =>
    expectFailure(() => make(untyped(db)), message),
  )

  it.each(IN_TRANSACTIONS)('tx.%s refuses an extra argument', (_, make, message) =>
    expectFailure(() => db.transaction((tx) => make(untyped(tx))), message),
  )

  it.each(IN_TABLES)('%s of a table refuses an extra argument', (_, make, message) =>
    expectFailure(() => make(untyped(seats.in(db))), message),
  )

  it.each(IN_FUNCTIONS)('ctx.%s of a workflow function refuses an extra argument', (call, _, message) =>
    expectFailure(() => app.invoke(mistaken, call), message),
  )

  it.each(MISSING_IN_FUNCTIONS)('a workflow function that uses ctx.%s is told to use a step', (call, _, message) =>
    expectFailure(() => app.invoke(mistaken, call), message),
  )

  it.each(IN_CONSUMERS)('ctx.%s of a consumer refuses an extra argument', (call, _, message) =>
    cluster.run(async () => {
      await app.entity(Cart, call).add('pen')
      const failure = async () => (await app.consumer(indexer).status()).deadLetters.find(({ id }) => id === call)
      while ((await failure()) === undefined) await cluster.clock.sleep('1s')
      expect((await failure())!.error).toContain(message)
    }),
  )

  it('commands, views and tasks get all their arguments', () =>
    cluster.run(async () => {
      const cart = app.entity(Cart, 'a')
      const results = [await cart.echo(1, 2), await cart.query('values', 1, 2), ...(await app.invoke(passes))]
      expect(results).toEqual(Array(4).fill([1, 2]))
    }))

  it('a write to a table accepts the index that Array.from passes', () =>
    cluster.run(async () => {
      const rows = seats.in(db)
      await Promise.all(Array.from([{ id: 5 }], rows.put))
      expect(await rows.get([5])).toEqual({ id: 5 })
    }))
})
