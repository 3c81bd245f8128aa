/** An app in which every place that runs code does what its caller asks: succeed, reject or throw. */
import { z } from 'zod'
import {
  consumer,
  entity,
  expose,
  exposeList,
  fn,
  type HttpAccess,
  NonRetryableError,
  RejectedError,
  task,
  workflow,
} from '../../../src/app/index.js'
import { HoldfastError } from '../../../src/common/base/errors.js'

/** `place:reject` or `place:throw` makes that place do so. Anything else lets it succeed. */
type Order = string

function obey(place: string, order: Order | null | undefined): true {
  if (order === `${place}:reject`) throw new RejectedError('NO')
  if (order === `${place}:throw`) throw new TypeError('a bug')
  if (order === `${place}:overload`) throw new HoldfastError('OVERLOADED', 'too many calls are pending')
  return true
}

/** Its id is the order for the code that has no other input. */
export const Till = entity(
  'till',
  {
    shards: 1,
    initialState: (id) => ({ shop: id, isLoaded: obey('load', id), orders: 0 }),
    events: {
      ordered(state, order: Order) {
        obey('reducer', order)
        state.orders++
      },
    },
    indexes: { byShop: { on: ['shop'] } },
  },
  {
    createdBy: 'any',
    schemas: { order: [z.string()], report: [z.string()] },
    commands: {
      order(ctx, order: Order) {
        obey('command', order)
        ctx.emit('ordered', order)
      },
      remind: (ctx) => ctx.setTimer('ring', '1s'),
      forward(ctx): void {
        ctx.send(Bank, 'a').refuse()
      },
    },
    timers: { ring: (ctx) => void obey('timer', ctx.id) },
    onRejected: (ctx) => void obey('onRejected', ctx.id),
    views: { report: (_, order: Order) => obey('view', order) },
  },
)

const Bank = entity(
  'bank',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: { refuse: () => obey('bank', 'bank:reject') } },
)

export const Game = entity(
  'game',
  { shards: 1, initialState: (id) => ({ id }), events: {} },
  {
    commands: { open() {} },
    presence: {
      grace: '1s',
      onConnect: (ctx) => void obey('onConnect', ctx.id),
      onDisconnect: (ctx) => void obey('onDisconnect', ctx.id),
    },
    live: {
      interval: '500ms',
      initialState: ({ id }) => ({ id }),
      tick: (ctx) => void obey('tick', ctx.id),
      views: { field: ({ id }) => obey('liveView', id) },
    },
  },
)

const audit = consumer('audit', { source: Till, partitions: 1, maxAttempts: 1 }, (batch) => {
  for (const { id } of batch) obey('consumer', id)
})

const charge = task('charge', { maxAttempts: 1 }, (_, order: Order) => {
  if (order === 'task:decline') throw new NonRetryableError('the card was declined')
  return obey('task', order)
})

export const checkout = workflow('checkout', { shards: 1, onFailure: 'fail' }, async (ctx, order: Order) => {
  obey('function', order)
  if (order === 'function:decline') throw new NonRetryableError('the cart is empty')
  await ctx.step('price', { maxAttempts: 1 }, () => {
    if (order === 'step:decline') throw new NonRetryableError('the item has no price')
    return obey('step', order)
  })
  await ctx.run(charge, order)
  if (order === 'run:wait') await ctx.sleep('wait', '1d')
})

const receipt = fn('receipt', { shards: 1, input: z.string() }, () => {})

export const modules = [Till, Bank, Game, audit, charge, checkout, receipt]

/** The caller's name is the order for the hooks. */
export function authenticate({ headers }: Request): string {
  const caller = headers.get('authorization')?.slice('Bearer '.length) ?? 'guest'
  obey('authenticate', caller)
  return caller
}

const authorize = ({ caller }: Pick<HttpAccess, 'caller'>) => caller !== 'authorize:deny' && obey('authorize', caller)

export const exposures = [
  expose(Till, { commands: ['order'], views: ['report'], authorize }),
  expose(Game, { live: { views: ['field'] }, authorize: 'everybody' }),
  expose(receipt, { labels: ({ caller }) => ({ isPaid: String(obey('labels', caller)) }), authorize: 'everybody' }),
  exposeList(Till, 'byShop', {
    prefix: ({ caller }) => [String(obey('prefix', caller))] as const,
    authorize: 'everybody',
  }),
]
