/** The ways in which a run can begin. */

import { createHandler } from '../../../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../../../src/app/http/limits.js'
import { HttpService } from '../../../../../src/app/http/service.js'
import {
  consumer,
  entity,
  expose,
  fn,
  graph,
  NonRetryableError,
  type StartOptions,
  schedule,
  task,
  workflow,
} from '../../../../../src/app/index.js'
import { silentLogger } from '../../../../../src/common/base/ports.js'
import type { SimHost } from '../../../../../src/testing/simulator/hosts/host.js'
import { SeededRandom } from '../../../../../src/testing/simulator/world/random.js'
import { errorOf, upTo } from '../../entities/fixtures.js'
import {
  addHost,
  arrivals,
  charge,
  charging,
  type Phase,
  pay,
  provide,
  type RestoreCase,
  shards,
  sleep,
  world,
} from './harness.js'

const id = 'order-1'
const LARGE = 'x'.repeat(300_000)
/** More runs than a shard counts in one generation. */
const MANY = 40

const payFn = fn('pay-fn', { shards }, (ctx, what: string) => provide(ctx.idempotencyKey, what[0]!))
const brief = graph('brief', { shards, retention: '1s' }, (w, what: string) => what && w.run(charge, what))
const list = task('list', () => (world.isRestored ? ['c', 'b', 'a', 'a'] : ['a', 'a', 'b']))
const growingList = task('growing-list', () => (world.isRestored ? [LARGE, 'a', 'a'] : ['a', 'a']))
/** After the restore, its runs finish in the opposite order. */
const render = workflow('render', { shards }, async (ctx, [page, text]: [number, string]) => {
  await ctx.sleep('wait', 100 * (world.isRestored ? 9 - page : 1 + page))
  return `${world.isRestored ? text : 'a'}${page}`.repeat(50_000)
})
const print = task('print', (ctx, pages: string[]) => provide(ctx.idempotencyKey, pages[0]![0]!))
const printing = (restoredText: string) =>
  graph('flow', { shards }, (w) =>
    w.run(
      print,
      w.map(
        render,
        upTo(8).map((page): [number, string] => [page, restoredText]),
      ),
    ),
  )
/** Its runs last until they are deleted, and one without an input charges nothing. */
const order = workflow('order', { shards }, async (ctx, what: string) => what && ctx.run(charge, what))
const byRunId = workflow('by-run-id', { shards }, (ctx, what: string) =>
  ctx.step('charge', () => provide(ctx.runId, what)),
)
const oncePerRun = workflow('once-per-run', { shards }, (ctx, what: string) =>
  ctx.step('charge', { subject: `invoice of ${ctx.runId}` }, charging(what)),
)
const refund = fn('refund', { shards }, (ctx, what: string) => provide(ctx.idempotencyKey, `refund ${what[0]}`))
/** Bills a list in pages of two, each of which ends with `padding`. */
const billingInPages = (padding: string[]) =>
  workflow('flow', { shards }, async (ctx) => {
    const customers = await ctx.run(list)
    for (const from of [0, 2]) await ctx.map(payFn, [...customers.slice(from, from + 2), ...padding])
  })
const declined = workflow('declined', { shards }, async (ctx) => {
  await ctx.run(charge, 'a').compensate((undo) => undo.run(charge, 'refund'))
  throw new NonRetryableError('out of stock')
})

/** Numbers its runs, so the same id belongs to another order if the commands come in another order. */
const Till = entity(
  'till',
  { shards, initialState: () => ({ count: 0 }), events: { sold: (state, _: string) => void state.count++ } },
  {
    commands: {
      sell: (ctx, what: string) => ctx.emit('sold', what),
      bill: (ctx, what: string) => ctx.send(pay, what).start(what),
      billLater: (ctx) => ctx.setTimer('due', '5s'),
      billByNumber(ctx, what: string) {
        ctx.emit('sold', what)
        ctx.send(pay, `sale-${ctx.state.count}`).start(what)
      },
    },
    timers: { due: (ctx) => ctx.send(pay, id).start('a') },
  },
)
/** Numbers its runs like the tutorial's product, so each incarnation uses the same names and inputs. */
const Stall = entity(
  'stall',
  { shards, retention: '1s', initialState: () => ({ count: 0 }), events: { sold: (state) => void state.count++ } },
  {
    commands: {
      open() {},
      sell(ctx) {
        ctx.emit('sold')
        ctx.send(pay, ctx.scopedId(`sale-${ctx.state.count}`)).start('a')
      },
    },
  },
)
const Clerk = entity(
  'clerk',
  { shards, initialState: () => ({}), events: {} },
  { commands: { pass: (ctx, what: string) => ctx.send(Till, '1').bill(what) } },
)
const billing = consumer('billing', { source: Till }, (commits, ctx) => {
  for (const [, what] of commits.flatMap(({ events }) => events)) ctx.send(pay, what).start(what)
})

const invoke =
  (name: string, input?: unknown, options?: StartOptions): Phase =>
  (app) =>
    app.invoke(name, input, { id, ...options })
const wait =
  (ms: number): Phase =>
  () =>
    sleep(ms)

function inTurn(...phases: Phase[]): Phase {
  return async (app) => {
    for (const phase of phases) await phase(app)
  }
}

function forArrivals(action: (app: SimHost, what: string) => Promise<unknown>): Phase {
  return async (app) => {
    for (const what of arrivals()) await action(app, what)
  }
}

function invokeAndDelete(name: string, input?: unknown, runId = id): Phase {
  return inTurn(invoke(name, input, { id: runId }), (app) => app.getRun(name, runId).delete(), wait(100))
}

function post(caller: string): Phase {
  const run = <T>(_: unknown, action: () => T) => action()
  return async (app) => {
    const deps = {
      app,
      db: app.db,
      name: 'test',
      graceMs: 0,
      clock: app.process.clock,
      random: new SeededRandom(1),
      logger: silentLogger,
      userCode: { runEntity: run, runHandler: run },
      limits: gatewayLimits,
      newRunId: () => app.idempotencyKey(),
    }
    const server = new HttpService(deps, {
      authenticate: () => caller,
      expose: [expose(pay, { operations: ['start'], authorize: 'everybody' })],
    })
    const headers = { 'content-type': 'application/json', 'idempotency-key': 'click' }
    await createHandler(server).fetch(
      new Request('http://localhost/-/runs/pay', { method: 'POST', headers, body: '"a"' }),
    )
    await server.close()
  }
}

const expireOthers =
  (count: number): Phase =>
  async (app) => {
    await Promise.all(upTo(count).map(() => app.invoke(brief, '')))
    await sleep(4_000)
  }

const deleteOthers = inTurn(...upTo(MANY).map((n) => invokeAndDelete('order', '', `other-${n}`)))
const deleteOrder: Phase = inTurn((app) => app.getRun(order, id).delete(), wait(100))
const placeOrder = invoke('order', 'a')

const openStall: Phase = (app) => app.entity(Stall, '1').open()
const sell: Phase = inTurn((app) => app.entity(Stall, '1').sell(), wait(100))
const closeStall: Phase = (app) => app.deleteEntity(Stall, '1')
const untilPurged = wait(4_000)

const purgeOtherStalls: Phase = async (app) => {
  for (const n of upTo(MANY)) {
    await app.entity(Stall, `other-${n}`).open()
    await app.deleteEntity(Stall, `other-${n}`)
  }
  await untilPurged(app)
}

export const REPEATED_STARTS: RestoreCase[] = [
  { title: "a workflow under the caller's id", modules: [], lost: invoke('pay', 'a'), charged: ['a'] },
  { title: 'a fn', modules: [payFn], lost: invoke('pay-fn', 'a'), charged: ['a'] },
  { title: 'a run with a large input', modules: [payFn], lost: invoke('pay-fn', LARGE), charged: ['x'] },
  { title: 'a request that a page sends again', modules: [], lost: post('ann'), charged: ['a'] },
  {
    title: 'the child of a run with a generated id',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        await ctx.sleep('trial', '5s')
        await ctx.child(pay, 'a')
      }),
    ],
    before: (app) => app.start('flow'),
    lost: wait(15_000),
    charged: ['a'],
  },
  {
    title: 'a child with a chosen id, under another parent',
    modules: [workflow('flow', { shards }, (ctx) => ctx.child(pay, 'a', { id }))],
    lost: (app) => app.invoke('flow'),
    charged: ['a'],
  },
  {
    title: 'children that use their ids as keys, and start in another order',
    modules: [
      byRunId,
      workflow('flow', { shards }, async (ctx) => {
        for (const what of await ctx.step('list', arrivals)) await ctx.child(byRunId, what)
      }),
    ],
    lost: invoke('flow'),
    charged: ['a', 'b'],
  },
  {
    title: "the items of a workflow's map whose list has changed",
    modules: [list, workflow('flow', { shards }, async (ctx) => ctx.map(pay, await ctx.run(list)))],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c'],
    ignored: ['a', 'a', 'b'],
  },
  {
    title: "the items of a graph's map whose list has changed",
    modules: [list, graph('flow', { shards }, (w) => w.map(pay, w.run(list)))],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c'],
    ignored: ['a', 'a', 'b'],
  },
  {
    title: 'the items of maps that start in another order',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        for (const what of await ctx.step('list', arrivals)) await ctx.map(pay, [what, 'c'])
      }),
    ],
    lost: invoke('flow'),
    charged: ['a', 'b', 'c', 'c'],
  },
  {
    title: 'items that move to the map of another page',
    modules: [list, payFn, billingInPages([])],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c'],
    ignored: ['a', 'a', 'b'],
  },
  {
    title: 'items that move to the map of another page, which is stored apart',
    modules: [list, payFn, billingInPages([LARGE])],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c', 'x', 'x'],
    ignored: ['a', 'a', 'b', 'x', 'x'],
  },
  {
    title: 'the items of a map that now follows a child of the same workflow',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        if (await ctx.step('check', () => world.isRestored)) await ctx.child(pay, 'b')
        await ctx.map(pay, ['a'])
      }),
    ],
    lost: invoke('flow'),
    charged: ['a', 'b'],
    ignored: ['a'],
  },
  {
    title: "steps whose subject is the id of a map's child, if the list has changed",
    modules: [list, oncePerRun, graph('flow', { shards }, (w) => w.map(oncePerRun, w.run(list)))],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c'],
    ignored: ['a', 'a', 'b'],
  },
  ...Object.entries({
    function: workflow('flow', { shards }, async (ctx) => {
      await ctx.map(pay, await ctx.run(list)).compensate((undo) => undo.each(refund))
      return ctx.waitForSignal('ship')
    }),
    graph: graph('flow', { shards }, (w) => {
      const paid = w.map(pay, w.run(list))
      w.compensate(paid).each(refund)
      return w.waitForSignal('ship')
    }),
  }).map(([kind, flow]) => ({
    title: `the compensations of a ${kind}'s map whose list has changed`,
    modules: [list, refund, flow],
    lost: inTurn(
      (app) => app.start('flow', undefined, { id }),
      wait(2_000),
      (app) => app.getRun('flow', id).cancel(),
    ),
    charged: ['a', 'a', 'b', 'c', 'refund a', 'refund a', 'refund b', 'refund c'],
    ignored: ['a', 'a', 'b', 'refund a', 'refund a', 'refund b'],
  })),
  {
    title: 'the compensations of maps that are declared after another number of maps',
    modules: [
      list,
      refund,
      workflow('flow', { shards }, async (ctx) => {
        const maps = (await ctx.run(list)).map((what) => ctx.map(pay, [what]))
        await Promise.all(maps.map((map) => map.compensate((undo) => undo.each(refund))))
        throw new NonRetryableError('out of stock')
      }),
    ],
    lost: (app) => errorOf(invoke('flow')(app)),
    charged: ['a', 'a', 'b', 'c', 'refund a', 'refund a', 'refund b', 'refund c'],
    ignored: ['a', 'a', 'b', 'refund a', 'refund a', 'refund b'],
  },
  {
    title: 'the compensations of a map that a lost restart has kept',
    modules: [
      refund,
      workflow('flow', { shards }, async (ctx) => {
        await ctx.map(pay, ['a']).compensate((undo) => undo.each(refund))
        return ctx.waitForSignal('ship')
      }),
    ],
    before: (app) => app.start('flow', undefined, { id }),
    lost: inTurn(
      (app) => app.getRun('flow', id).restart('ship'),
      (app) => app.getRun('flow', id).cancel(),
    ),
    after: inTurn((app) => app.getRun('flow', id).cancel(), wait(2_000)),
    charged: ['a', 'refund a'],
    ignored: ['refund a'],
  },
  {
    title: 'the items of a list that is stored apart',
    modules: [payFn, workflow('flow', { shards }, (ctx) => ctx.map(payFn, ['a', 'a', LARGE]))],
    lost: invoke('flow'),
    charged: ['a', 'a', 'x'],
  },
  {
    title: 'the items of a list that is stored apart, and has changed',
    modules: [
      list,
      payFn,
      workflow('flow', { shards }, async (ctx) => ctx.map(payFn, [...(await ctx.run(list)), LARGE])),
    ],
    lost: invoke('flow'),
    charged: ['a', 'a', 'b', 'c', 'x'],
    ignored: ['a', 'a', 'b', 'x'],
  },
  {
    title: 'the items of a list that is stored apart only after the restore',
    modules: [growingList, payFn, graph('flow', { shards }, (w) => w.map(payFn, w.run(growingList)))],
    lost: invoke('flow'),
    charged: ['a', 'a', 'x'],
    ignored: ['a', 'a'],
  },
  {
    title: "a graph's step that takes the large results of a map, which arrive in another order",
    modules: [render, print, printing('a')],
    lost: invoke('flow'),
    charged: ['a'],
  },
  {
    title: "a graph's step that takes the large results of a map, which have changed",
    modules: [render, print, printing('b')],
    lost: invoke('flow'),
    charged: ['a', 'b'],
    ignored: [],
  },
  {
    title: 'runs that commands start in another order',
    modules: [Till],
    lost: forArrivals((app, what) => app.entity(Till, '1').bill(what)),
    charged: ['a', 'b'],
  },
  {
    title: 'runs that messages start in another order',
    modules: [Till, Clerk],
    lost: forArrivals((app, what) => app.entity(Clerk, '1').pass(what)),
    charged: ['a', 'b'],
  },
  {
    title: 'runs that a consumer starts in another order',
    modules: [Till, billing],
    lost: inTurn(
      forArrivals((app, what) => app.entity(Till, '1').sell(what)),
      wait(15_000),
    ),
    charged: ['a', 'b'],
  },
  {
    title: 'a run that a timer starts',
    modules: [Till],
    before: (app) => app.entity(Till, '1').billLater(),
    lost: wait(15_000),
    charged: ['a'],
  },
  { title: 'a run under a scoped id', modules: [Stall], before: openStall, lost: sell, charged: ['a'] },
  {
    title: 'the runs of two incarnations that both began in the lost history',
    modules: [Stall],
    lost: inTurn(sell, closeStall, sell),
    charged: ['a', 'a'],
  },
  {
    title: 'a run of a new incarnation, if only the restored cluster has purged the one before',
    modules: [Stall],
    before: inTurn(openStall, closeStall),
    lost: sell,
    after: inTurn(untilPurged, sell),
    charged: ['a'],
  },
  {
    title: 'a run of a new incarnation, if the restored cluster has purged the one before, and many others',
    modules: [Stall],
    before: inTurn(openStall, closeStall),
    lost: sell,
    after: inTurn(purgeOtherStalls, sell),
    charged: ['a'],
  },
  {
    title: 'the runs of two lost incarnations, if the restored cluster purges many others in between',
    modules: [Stall],
    lost: inTurn(sell, closeStall, sell),
    after: inTurn(sell, closeStall, purgeOtherStalls, sell),
    charged: ['a', 'a'],
  },
  {
    title: 'a run of a new entity, in a shard that has purged many others since',
    modules: [Stall],
    lost: sell,
    after: inTurn(purgeOtherStalls, sell),
    charged: ['a'],
  },
  {
    title: 'an occurrence of a schedule, but not the next one',
    modules: [schedule('minutely', { cron: '* * * * *', input: 'a' }, pay)],
    before: wait(0),
    lost: (app) => sleep(61_000 - (app.nowMs() % 60_000)),
    charged: ['a', 'a'],
    ignored: ['a'],
  },
  {
    title: 'runs that a workflow starts with ctx.send and in a step',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        await ctx.send(pay, ctx.uuid()).start('a')
        await ctx.step('start', ({ app, idempotencyKey }) => app.invoke(pay, 'b', { id: idempotencyKey }))
      }),
    ],
    lost: invoke('flow'),
    charged: ['a', 'b'],
  },
  {
    title: 'each round of continueAsNew',
    modules: [
      workflow('flow', { shards }, async (ctx, left: number) => {
        await ctx.run(charge, 'a')
        return left === 0 ? null : ctx.continueAsNew(left - 1)
      }),
    ],
    lost: invoke('flow', 1),
    charged: ['a', 'a'],
  },
  {
    title: 'signals with a start, in another order',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        for (;;) await ctx.run(charge, await ctx.waitForSignal<string>('buy'))
      }),
    ],
    lost: forArrivals((app, data) => app.start('flow', undefined, { id, withSignal: { name: 'buy', data } })),
    charged: ['a', 'b'],
  },
  {
    title: 'a step before and after a restart',
    modules: [],
    lost: inTurn(invoke('pay', 'a'), (app) => app.getRun(pay, id).restart('charge')),
    charged: ['a', 'a'],
  },
  {
    title: 'a failed run and its retry, with their compensations',
    modules: [declined],
    lost: inTurn(
      (app) => errorOf(invoke('declined')(app)),
      (app) => app.getRun(declined, id).retry(),
    ),
    charged: ['a', 'a', 'refund', 'refund'],
  },
  {
    title: 'a child that has undone its work, and its retry',
    modules: [declined, graph('flow', { shards }, (w) => w.child(declined, undefined))],
    lost: inTurn(
      (app) => errorOf(invoke('flow')(app)),
      (app) => app.getRun('flow', id).retry(),
    ),
    charged: ['a', 'a', 'refund', 'refund'],
  },
  {
    title: 'runs that reuse an id in another order',
    modules: [],
    lost: forArrivals((app, what) => app.invoke(pay, what, { id, reuseId: 'ifEnded' })),
    charged: ['a', 'b'],
  },
  {
    title: 'a run in a shard from which another has been deleted since',
    modules: [],
    lost: invoke('pay', 'a'),
    after: inTurn(invokeAndDelete('pay', 'b', 'order-2'), invoke('pay', 'a')),
    charged: ['a', 'b'],
    ignored: ['a'],
  },
  ...[5, MANY].map((others) => ({
    title: `a run in a shard in which ${others} other runs have expired since`,
    modules: [brief],
    lost: invoke('brief', 'a'),
    after: inTurn(expireOthers(others), invoke('brief', 'a')),
    charged: ['a'],
  })),
  {
    title: 'a run in a shard from which many others have been deleted since',
    modules: [order],
    lost: placeOrder,
    after: inTurn(deleteOthers, placeOrder),
    charged: ['a'],
  },
  {
    title: 'a run under the id of an erased one, if the restored cluster erases many others first',
    modules: [order],
    before: invoke('order', ''),
    lost: inTurn(deleteOrder, placeOrder),
    after: inTurn(deleteOthers, deleteOrder, placeOrder),
    charged: ['a'],
  },
  {
    title: 'a run under the id of one from an earlier generation, if the restored cluster erases many others first',
    modules: [order],
    before: inTurn(invoke('order', ''), deleteOthers),
    lost: inTurn(deleteOrder, placeOrder),
    after: inTurn(deleteOthers, deleteOrder, placeOrder),
    charged: ['a'],
  },
  {
    title: 'three lost runs with one id, if the restored cluster erases many others in between',
    modules: [order],
    lost: inTurn(placeOrder, deleteOrder, placeOrder, deleteOrder, placeOrder),
    after: inTurn(placeOrder, deleteOrder, deleteOthers, placeOrder, deleteOrder, placeOrder),
    charged: ['a', 'a', 'a'],
  },
]

export const DIFFERENT_STARTS: RestoreCase[] = [
  { title: 'two generated ids', modules: [], lost: (app) => app.invoke(pay, 'a'), charged: ['a', 'a'] },
  {
    title: 'the items of equal maps, of their compensations, and of a retry',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        for (const _ of upTo(2)) await ctx.map(pay, ['a', 'a']).compensate((undo) => undo.each(pay))
        throw new NonRetryableError('out of stock')
      }),
    ],
    before: (app) => errorOf(invoke('flow')(app)),
    lost: wait(0),
    after: inTurn((app) => app.getRun('flow', id).retry(), wait(5_000)),
    charged: upTo(16).map(() => 'a'),
  },
  {
    title: 'two equal compensations of one map',
    modules: [
      refund,
      workflow('flow', { shards }, async (ctx) => {
        await ctx.map(pay, ['a']).compensate((undo) => {
          undo.each(refund)
          undo.each(refund)
        })
        throw new NonRetryableError('out of stock')
      }),
    ],
    lost: wait(0),
    after: (app) => errorOf(invoke('flow')(app)),
    charged: ['a', 'refund a', 'refund a'],
  },
  {
    title: 'the items of equal maps before and after a replay',
    modules: [
      workflow('flow', { shards }, async (ctx) => {
        await ctx.map(pay, ['a'])
        await ctx.waitForSignal('next-month')
        await ctx.map(pay, ['a'])
      }),
    ],
    before: (app) => app.start('flow', undefined, { id }),
    lost: wait(0),
    after: inTurn((app) => app.getRun('flow', id).signal('next-month'), invoke('flow')),
    charged: ['a', 'a'],
  },
  {
    title: 'orders that get the same number from an entity',
    modules: [Till],
    lost: (app) => app.entity(Till, '1').billByNumber(arrivals()[0]!),
    charged: ['a', 'b'],
  },
  ...[wait(0), purgeOtherStalls].map((meanwhile) => ({
    title: `the first sales of incarnations that are purged after a restore${meanwhile === purgeOtherStalls ? ', with many others' : ''}`,
    modules: [Stall],
    before: inTurn(sell, closeStall),
    lost: wait(0),
    after: inTurn(...upTo(2).flatMap(() => [meanwhile, untilPurged, sell, closeStall])),
    charged: ['a', 'a', 'a'],
  })),
  {
    title: 'one id and input, reused many times',
    modules: [],
    before: inTurn(...upTo(MANY).map(() => invoke('pay', 'a', { reuseId: 'ifEnded' }))),
    lost: wait(0),
    after: invoke('pay', 'a', { reuseId: 'ifEnded' }),
    charged: upTo(MANY + 1).map(() => 'a'),
  },
  ...[0, MANY].map((others) => ({
    title: `one id and input after its retention, and that of ${others} other runs`,
    modules: [brief],
    before: inTurn(invoke('brief', 'a'), expireOthers(others), invoke('brief', 'a'), expireOthers(others)),
    lost: wait(0),
    after: invoke('brief', 'a'),
    charged: ['a', 'a', 'a'],
  })),
  ...[0, MANY].map((others) => ({
    title: `one id and input that expire after a restore, with ${others} other runs`,
    modules: [brief],
    lost: wait(0),
    after: inTurn(...upTo(3).flatMap(() => [expireOthers(others), invoke('brief', 'a')])),
    charged: ['a', 'a', 'a'],
  })),
  {
    title: 'one id and input that are deleted after a restore more often than a generation counts',
    modules: [order],
    lost: wait(0),
    after: inTurn(...upTo(MANY).flatMap(() => [placeOrder, deleteOrder])),
    charged: upTo(MANY).map(() => 'a'),
  },
  {
    title: 'one id and input after the run was deleted with its child',
    modules: [workflow('flow', { shards }, (ctx) => Promise.all([ctx.run(charge, 'a'), ctx.child(pay, 'b')]))],
    before: inTurn(invokeAndDelete('flow'), invokeAndDelete('flow')),
    lost: wait(0),
    after: invoke('flow'),
    charged: ['a', 'a', 'a', 'b', 'b', 'b'],
  },
  {
    title: 'two workflows',
    modules: [workflow('flow', { shards }, (ctx, what: string) => ctx.step('charge', charging(what)))],
    lost: invoke('pay', 'a'),
    after: invoke('flow', 'a'),
    charged: ['a', 'a'],
  },
  {
    title: 'two apps',
    modules: [],
    lost: invoke('pay', 'a'),
    after: async () => invoke('pay', 'a')(await addHost('other', [])),
    charged: ['a', 'a'],
  },
  {
    title: 'two apps with one name in two clusters',
    modules: [],
    lost: async () => invoke('pay', 'a')(await addHost('other', [])),
    charged: ['a', 'a'],
  },
  ...['owner', 'fairnessKey'].map((option) => ({
    title: `two tenants that differ only in their ${option}`,
    modules: [],
    lost: invoke('pay', 'a', { [option]: 'ann' }),
    after: invoke('pay', 'a', { [option]: 'bob' }),
    charged: ['a', 'a'],
  })),
  { title: 'two users who send one request', modules: [], lost: post('ann'), after: post('bob'), charged: ['a', 'a'] },
]
