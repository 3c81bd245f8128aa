import { workflow } from 'holdfast/app'

export const parcel = workflow('parcel', async (ctx) => {
  ctx.deprecatePatch('insurance')
  await ctx.step('insure', () => 'insured')
  await ctx.step('pack', () => 'packed')
  await ctx.waitForSignal('collected')
  return 'sent'
})
