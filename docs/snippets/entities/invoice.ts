import { entity, workflow } from 'holdfast/app'

export const Invoice = entity(
  'invoice',
  { initialState: () => ({ isPaid: false }), events: { paid: (state) => (state.isPaid = true) } },
  {
    commands: {
      issue: (ctx): void => ctx.send(collect, ctx.scopedId('collect')).start(ctx.id),
      markPaid: (ctx) => ctx.emit('paid'),
    },
  },
)

export const collect = workflow('collect', async (ctx, invoice: string) => {
  await ctx.waitForSignal('payment')
  return ctx.call(Invoice, invoice).markPaid()
})
