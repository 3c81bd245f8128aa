import { consumer, entity, expose, exposeList, graph, limit, task, workflow } from 'holdfast/app'
import { z } from 'zod'

const storage = { shards: 2, retention: '20s' } as const

/** A few of these live for the whole run. */
export const Tally = entity(
  'tally',
  { ...storage, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
  {
    commands: { add: (ctx) => ctx.emit('added') },
    views: { count: ({ count }) => count, mine: { perCaller: ({ caller }) => caller } },
    presence: { onConnect() {}, onDisconnect() {} },
  },
)

/** Each of these has a new id, and deletes itself. */
export const Ticket = entity(
  'ticket',
  {
    ...storage,
    initialState: () => ({ owner: '' }),
    indexes: { byOwner: { on: ['owner'] } },
    events: { opened: (state, owner: string) => void Object.assign(state, { owner }) },
  },
  {
    createdBy: 'any',
    schemas: { open: [z.string()] },
    commands: {
      open: (ctx, owner: string) => ctx.emit('opened', owner),
      close: (ctx) => ctx.setTimer('remove', 200),
    },
    timers: { remove: (ctx) => ctx.delete() },
    views: { owner: ({ owner }) => owner },
    live: {
      interval: 50,
      input: z.int(),
      initialState: () => ({ ticks: 0 }),
      tick: (_, world) => void world.ticks++,
      views: { world: (world) => world },
    },
  },
)

const audit = consumer('audit', { source: Ticket, partitions: 1 }, (batch, ctx) => {
  for (const { id } of batch) ctx.put(['latest'], id)
  ctx.send(Tally, 'audits').add()
})

const perOrder = limit('per-order', { concurrency: 1, perKey: true })
const double = task('double', (_, n: number) => 2 * n)

export const quadruple = graph(
  'quadruple',
  { ...storage, limit: (n: number) => perOrder.key(`${n % 16}`) },
  (w, n: number) => w.run(double, w.run(double, n)),
)

export const approval = workflow('approval', storage, async (ctx, n: number) => {
  await ctx.step('draft', (step) => step.write(`draft ${n}`))
  await ctx.sleep('pause', 10)
  return ctx.waitForSignal<number>('verdict', { timeout: '1h' })
})

export const definitions = [Tally, Ticket, audit, perOrder, double, quadruple, approval]

export const httpOptions = {
  // All pages share one address.
  clientLimits: { perAddress: false } as const,
  authenticate: (request: Request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Tally, { commands: ['add'], views: ['count', 'mine'], authorize: 'everybody' }),
    expose(Ticket, { commands: ['open', 'close'], live: { views: ['world'], input: true }, authorize: 'everybody' }),
    exposeList(Ticket, 'byOwner', { prefix: ({ caller }) => [caller], authorize: 'everybody' }),
  ],
}
