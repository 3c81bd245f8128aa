import { workflow } from '../../../src/app/index.js'

/** One in this many subscriptions has a discount. */
export const DISCOUNT_EVERY = 100

/** A subscription that has been billed for three months, and waits. `discountStep` names a step that few runs take. */
export function subscriptionWith(discountStep: string) {
  return workflow('subscription', async (ctx, customer: number) => {
    let months = 0
    ctx.publish('months', () => months)
    if (customer % DISCOUNT_EVERY === 0) await ctx.step(discountStep, () => 10)
    for (; months < 3; months++) await ctx.step('charge', () => ({ invoice: `${customer}-${months}`, cents: 1_250 }))
    await ctx.sleep('month', '30d')
  })
}

export const definitions = [subscriptionWith('discount')]
