import { workflow } from 'holdfast/app'

export const parcel = workflow('parcel', { version: 2 }, async (ctx) => {
  await ctx.step('book a courier', () => 'booked')
  await ctx.waitForSignal('delivered')
  return 'delivered'
})
