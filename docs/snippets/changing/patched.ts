import { workflow } from 'holdfast/app'

export const parcel = workflow('parcel', async (ctx) => {
  if (ctx.patched('insurance', ctx.runId)) await ctx.step('insure', () => 'insured')
  await ctx.step('pack', () => 'packed')
  await ctx.waitForSignal('collected')
  return 'sent'
})
