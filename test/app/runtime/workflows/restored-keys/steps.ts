/** Crosses the places that hand out a key with the ways in which a function comes to them. */
import { graph, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import {
  arrival,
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

type Context = WorkflowContext<unknown>
type Charge = (ctx: Context, what: string) => Promise<unknown>

interface Program {
  readonly title: string
  readonly body: (ctx: Context, buy: (what: string) => Promise<unknown>) => Promise<unknown>
  /** What callers do once the run has started. */
  readonly drive?: Phase
  readonly charged: readonly string[]
}

const id = 'order-1'

/** These say what they are for. */
const DESCRIBED: Record<string, Charge> = {
  'a task': (ctx, what) => ctx.run(charge, what),
  'an inline step with a subject': (ctx, what) => ctx.step('charge', { subject: what }, charging(what)),
  'a child': (ctx, what) => ctx.child(pay, what),
}
const OPAQUE: Record<string, Charge> = {
  'an inline step': (ctx, what) => ctx.step('charge', charging(what)),
  'ctx.uuid': (ctx, what) => chargeWithKey(ctx, ctx.uuid(), what),
  'ctx.random': (ctx, what) => chargeWithKey(ctx, String(ctx.random()), what),
}

function chargeWithKey(ctx: Context, key: string, what: string) {
  return ctx.step('charge', () => provide(key, what))
}

function send(method: 'signal' | 'update', items: () => string[]): Phase {
  return async (app) => {
    for (const what of items()) {
      await app.getRun('flow', id)[method]('buy', what)
      await sleep(300)
    }
  }
}

const cancel: Phase = async (app) => {
  await sleep(500)
  await app.getRun('flow', id).cancel()
}
const forever = (ctx: Context) => ctx.waitForSignal('never')
const check = (ctx: Context, what: string) => ctx.step('check', () => arrival(what).then(() => what))

function inboxPrograms(order: string, items: () => string[]): Program[] {
  const charged = ['a', 'b']
  return [
    {
      title: `signals ${order}`,
      async body(ctx, buy) {
        for (;;) await buy(await ctx.waitForSignal<string>('buy'))
      },
      drive: send('signal', items),
      charged,
    },
    {
      title: `updates ${order}`,
      body(ctx, buy) {
        ctx.onUpdate('buy', (what: unknown) => buy(String(what)))
        return forever(ctx)
      },
      drive: send('update', items),
      charged,
    },
    {
      title: `signals that a handler queues ${order}`,
      async body(ctx, buy) {
        const queue: unknown[] = []
        ctx.onSignal('buy', (what: unknown) => void queue.push(what))
        await ctx.condition(() => queue.length === 2)
        await ctx.sleep('pause', 10)
        for (const what of queue) await buy(String(what))
      },
      drive: send('signal', items),
      charged,
    },
  ]
}

/** The function sees the same after the restore. */
const UNCHANGED: Program[] = [
  ...inboxPrograms('in the same order', () => ['a', 'b']),
  { title: 'equal work in one turn', body: (_, buy) => Promise.all([buy('a'), buy('a')]), charged: ['a', 'a'] },
  {
    title: 'a Promise.all whose steps end in another order',
    body: async (ctx, buy) => buy((await Promise.all([check(ctx, 'a'), check(ctx, 'b')])).join('')),
    charged: ['ab'],
  },
  {
    title: 'a race with the same winner',
    body: (ctx, buy) =>
      ctx
        .race(
          () => forever(ctx),
          () => ctx.sleep('limit', 10),
        )
        .then(() => buy('a')),
    charged: ['a'],
  },
  {
    title: 'a cancellation',
    body: (ctx, buy) => forever(ctx).finally(() => ctx.nonCancellable(() => buy('fee'))),
    drive: cancel,
    charged: ['fee'],
  },
]

/** The function does the same work in another order. */
const REORDERED: Program[] = [
  ...inboxPrograms('in another order', arrivals),
  {
    title: 'branches in another order',
    body: (ctx, buy) => Promise.all(['a', 'b'].map(async (what) => buy(await check(ctx, what)))),
    charged: ['a', 'b'],
  },
  {
    title: 'callbacks that fill a list in another order',
    async body(ctx, buy) {
      const ready: string[] = []
      await Promise.all(['a', 'b'].map((what) => check(ctx, what).then(() => ready.push(what))))
      for (const what of ready) await buy(what)
    },
    charged: ['a', 'b'],
  },
]

/** The function does other work in the same place. */
const DIVERGING: Program[] = [
  {
    title: 'another result',
    body: async (ctx, buy) => buy(await ctx.step('next', () => arrivals()[0]!)),
    charged: ['a', 'b'],
  },
  {
    title: 'another input of a round',
    body: async (ctx) => ctx.continueAsNew(await ctx.step('next', () => arrivals()[0]!)),
    charged: ['a', 'b'],
  },
  {
    title: 'another winner of ctx.race',
    body: async (ctx, buy) =>
      buy(
        await ctx.race(
          () => check(ctx, 'a'),
          () => check(ctx, 'b'),
        ),
      ),
    charged: ['a', 'b'],
  },
  {
    title: 'another winner of Promise.race, which is awaited after both have ended',
    async body(ctx, buy) {
      const winner = Promise.race([check(ctx, 'a'), check(ctx, 'b')])
      await ctx.sleep('pause', 500)
      await buy(await winner)
    },
    charged: ['a', 'b'],
  },
  {
    title: 'a signal in place of a cancellation',
    async body(ctx, buy) {
      const what = await ctx.waitForSignal<string>('buy').catch(() => 'fee')
      await ctx.nonCancellable(() => buy(what))
    },
    drive: (app) => (world.isRestored ? send('signal', () => ['a']) : cancel)(app),
    charged: ['a', 'fee'],
  },
]

/** The run starts before the backup, so the restored one replays a result that the original has received live. */
function cross(places: Record<string, Charge>, programs: readonly Program[]): RestoreCase[] {
  return programs.flatMap(({ title, body, drive, charged }) =>
    Object.entries(places).map(([place, buy]): RestoreCase => {
      const flow = workflow('flow', { shards }, async (ctx: Context, input: unknown) => {
        if (typeof input === 'string') return buy(ctx, input)
        await ctx.step('load', () => ({ at: new Date(0), cents: 1.5, tags: new Set(['x'.repeat(600)]) }))
        await ctx.waitForSignal('go')
        return body(ctx, (what) => buy(ctx, what))
      })
      return {
        title: `${place} after ${title}`,
        modules: [flow],
        before: (app) => app.start(flow, undefined, { id }),
        async lost(app) {
          await app.getRun(flow, id).signal('go')
          await sleep(world.isRestored ? 8_000 : 100)
          await drive?.(app)
        },
        charged,
      }
    }),
  )
}

const refund = task('refund', ({ idempotencyKey, compensates }) =>
  provide(idempotencyKey, `refund of ${world.charges.get(compensates!)}`),
)
const SAGAS = {
  graph: graph('flow', { shards }, (w) => {
    w.compensate(w.run(charge, w.waitForSignal<string>('buy'))).run(refund)
    return w.waitForSignal('never')
  }),
  workflow: workflow('flow', { shards }, async (ctx) => {
    await ctx.run(charge, await ctx.waitForSignal<string>('buy')).compensate((undo) => undo.run(refund))
    await ctx.waitForSignal('never')
  }),
}

function sagas(items: () => string[], charged: string[]): RestoreCase[] {
  return Object.entries(SAGAS).map(([kind, flow]) => ({
    title: `a task of a cancelled ${kind}, and its compensation`,
    modules: [flow, refund],
    async lost(app) {
      await app.start('flow', undefined, { id })
      await send('signal', items)(app)
      await cancel(app)
    },
    charged,
  }))
}

export const REPEATED_STEPS = [
  ...cross(DESCRIBED, REORDERED),
  ...cross({ ...OPAQUE, ...DESCRIBED }, UNCHANGED),
  ...sagas(() => ['a'], ['a', 'refund of a']),
]
export const DIFFERENT_STEPS = [
  ...cross({ ...OPAQUE, ...DESCRIBED }, DIVERGING),
  ...sagas(() => arrivals().slice(0, 1), ['a', 'b', 'refund of a', 'refund of b']),
]
/** Nothing tells these from different work. */
export const UNRECOGNIZABLE_STEPS = cross(OPAQUE, REORDERED)
