import { type App, consumer, entity, fn, graph, schedule, task, workflow } from '../../../../src/app/index.js'
import { join } from '../../../app/runtime/entities/presence-fixture.js'

/** Every kind of work that an app starts by itself. */
export const WORK = ['child', 'consumer', 'message', 'presence', 'run', 'schedule', 'task', 'tick', 'timer']
/** The work of `openWork` becomes due after this time. */
export const DUE_MS = 10_000

/** What the app does to the outside world. While `isDown`, calls hang, which keeps their work pending. */
export class Provider {
  readonly calls: { work: string; key: string }[] = []
  isDown = false

  get work(): string[] {
    return [...new Set(this.calls.map(({ work }) => work))].sort()
  }
}

/** Defines an app in which each kind of work calls the provider with `key`. */
export function shop(provider: Provider, key: string): object[] {
  const act = (work: string) => void provider.calls.push({ work, key })
  const call = async (work: string) => (provider.isDown ? new Promise<void>(() => {}) : act(work))
  const Ledger = entity(
    'ledger',
    { shards: 1, initialState: () => ({}), events: {} },
    { commands: { book: () => act('message') } },
  )
  const Cart = entity(
    'cart',
    {
      shards: 1,
      initialState: () => ({ items: 0 }),
      events: { added: (state) => void state.items++ },
      indexes: { bySize: { on: ['items'] } },
    },
    {
      createdBy: 'any',
      commands: {
        add(ctx) {
          ctx.emit('added')
          ctx.setTimer('remind', DUE_MS)
        },
        checkOut: (ctx) => void ctx.send(Ledger, 'main').book(),
      },
      timers: { remind: () => act('timer') },
      views: { items: (state) => state.items },
    },
  )
  const Room = entity(
    'room',
    { shards: 1, initialState: () => ({}), events: {} },
    {
      commands: { open() {} },
      presence: { onDisconnect: () => act('presence') },
      live: { initialState: () => ({}), tick: () => act('tick'), views: {} },
    },
  )
  const sleeper = (name: string) =>
    workflow(name, { shards: 1 }, async (ctx) => {
      await ctx.sleep('wait', DUE_MS)
      await ctx.step('charge', () => act(name))
    })
  const child = sleeper('child')
  const parent = workflow('parent', { shards: 1 }, async (ctx) => void (await ctx.child(child, undefined)))
  const charge = task('charge', () => call('task'))
  const report = fn('report', { shards: 1 }, () => act('schedule'))
  return [
    Ledger,
    Cart,
    Room,
    sleeper('run'),
    child,
    parent,
    charge,
    graph('order', { shards: 1 }, (w) => w.run(charge)),
    report,
    schedule('reports', { cron: '*/10 * * * * *' }, report),
    consumer('mailer', { source: Cart, partitions: 1 }, () => call('consumer')),
  ]
}

/** Leaves work of every kind pending, except for a message, which only a paused app holds back. */
export async function openWork(app: App): Promise<void> {
  await app.entity('cart', 'a').add!()
  await app.entity('room', 'a').open!()
  join(app, 'ann')
  for (const name of ['run', 'parent', 'order']) await app.start(name, undefined, { id: 'a' })
}
