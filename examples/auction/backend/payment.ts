import { NonRetryableError, workflow } from 'holdfast/app'
import { Auction } from './auction'

/** `card` is a provider's token. Never pass a card's number, because inputs are stored. */
type Sale = { auction: string; card: string; price: number }

/** Stands in for a payment provider, which would use the key to ignore a repeated request. */
async function charge({ card }: Sale, _idempotencyKey: string): Promise<boolean> {
  return card === 'test-valid'
}

export const payment = workflow('payment', async (ctx, sale: Sale) => {
  const isPaid = await ctx.step('charge', { subject: ctx.runId }, (step) => charge(sale, step.idempotencyKey))
  await ctx.call(Auction, sale.auction).settle(isPaid ? 'paid' : 'declined')
  if (!isPaid) throw new NonRetryableError('the card was declined')
})
