import { workflow } from 'holdfast/app'

export const order = workflow('order', async (ctx, product: string) => {
  const price = await ctx.step('look up the price', ({ db }) => db.get<number>(['shop', 'price', product]))
  const receipt = await ctx.step('charge', { subject: product }, async () => {
    // A real shop would call its payment provider here.
    return `paid $${price}`
  })
  const trackingCode = await ctx.waitForSignal<string>('shipped')
  return `${receipt}, shipped as ${trackingCode}`
})
