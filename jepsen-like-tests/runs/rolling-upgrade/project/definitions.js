// The app of the rolling upgrade. The next release runs this file unchanged, so it uses only the stable API.
import { consumer, entity, expose, exposeList, graph, task, workflow } from 'holdfast/app'

const AMOUNT = { '~standard': { version: 1, vendor: 'none', validate: (value) => ({ value: Number(value) }) } }
const SHARDS = { shards: 4 }

const accountModel = {
  shards: 8,
  initialState: () => ({ group: '', balance: 0 }),
  events: {
    deposited(state, { group, amount }) {
      state.group = group
      state.balance += amount
    },
  },
  indexes: { byGroup: { on: ['group'], include: ['balance'] } },
}

/** An id such as `page-3` puts the account into the group `page`. */
export const Account = entity('account', accountModel, {
  createdBy: 'any',
  schemas: { deposit: [AMOUNT] },
  commands: {
    deposit(ctx, amount) {
      ctx.emit('deposited', { group: ctx.id.split('-')[0], amount })
      return ctx.state.balance
    },
  },
  views: { balance: (state) => state.balance },
})

export const totals = consumer('totals', { source: Account, partitions: 2 }, async (batch, ctx) => {
  for (const { events } of batch) {
    for (const [, { group, amount }] of events) ctx.put([group], ((await ctx.get([group])) ?? 0) + amount)
  }
})

export const label = task('label', (_, id) => `label of ${id}`)

export const delivery = graph('delivery', SHARDS, (w, id) => {
  const printed = w.run(label, id)
  w.after(printed).call(Account, 'orders-delivered').deposit(1)
  return printed
})

/** Stays open until it gets its signal. */
export const order = workflow('order', SHARDS, async (ctx, id) => {
  const invoice = await ctx.step('invoice', () => `invoice of ${id}`)
  await ctx.call(Account, 'orders-placed').deposit(1)
  const courier = await ctx.waitForSignal('ship')
  await ctx.sleep('pack', '100ms')
  return [invoice, courier, await ctx.child(delivery, id)]
})

export const httpOptions = {
  authenticate: () => null,
  expose: [
    expose(Account, { commands: ['deposit'], views: ['balance'], authorize: 'everybody' }),
    exposeList(Account, 'byGroup', { prefix: ['page'], authorize: 'everybody' }),
  ],
}
