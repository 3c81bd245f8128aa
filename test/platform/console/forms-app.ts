/** An app for the console's forms. Together with `chat.ts`, it can bring each of them onto a page. */
import { entity, fn, schedule, workflow } from '../../../src/app/index.js'

/** The inputs of all charges so far. */
export const charges: string[] = []

export const Account = entity(
  'account',
  {
    shards: 1,
    initialState: () => ({ cents: 0, memo: '' }),
    indexes: { byCents: { on: ['cents'] } },
    events: {
      added(state, cents: number) {
        state.cents += cents
      },
      noted(state, memo: string) {
        state.memo = memo
      },
    },
  },
  {
    createdBy: 'any',
    commands: {
      add: (ctx, cents: number) => ctx.emit('added', cents),
      note: (ctx, memo: string) => ctx.emit('noted', memo),
    },
    views: { cents: (state) => state.cents },
  },
)

export const pay = workflow('pay', { shards: 1 }, async (ctx, order: string) => {
  await ctx.step('charge', () => void charges.push(order))
})

export const approval = workflow('approval', { shards: 1 }, async (ctx) => {
  ctx.onUpdate('ask', () => 'waiting')
  await ctx.waitForSignal('approve')
})

export const dunning = workflow('dunning', { shards: 1 }, (ctx) => ctx.sleep('grace', '3d'))

export const tick = fn('tick', { shards: 1 }, (_, _label: string) => {})
export const yearlyWith = (input: string) => schedule('annual', { cron: '0 3 2 1 *', overlap: 'allow', input }, tick)

export const modules = [Account, pay, approval, dunning, tick, yearlyWith('first')]
