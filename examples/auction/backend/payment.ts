import { NonRetryableError, workflow } from 'holdfast/app'
import { Auction } from './auction'

/** `card` is a provider's token. Never pass a card's number, because inputs are stored. */
type Sale = { auction: string; card: string; price: number }

const paidOrders = new Set<string>()

/**
 * Stands in for a payment provider, which would use the key to ignore a repeated request. Also give yours the auction as
 * the order's reference: after a restore from a backup, the winner may pay again with another card, and so another key.
 */
export const provider = {
  async charge({ auction, card }: Sale, _idempotencyKey: string): Promise<boolean> {
    if (card === 'test-valid') paidOrders.add(auction)
    return paidOrders.has(auction)
  },
}

export const payment = workflow('payment', (ctx, sale: Sale) =>
  // A cancel cannot call back a charge, so the auction must learn how it has ended.
  ctx.nonCancellable(async () => {
    const isPaid = await ctx.step('charge', { subject: ctx.runId }, (step) =>
      provider.charge(sale, step.idempotencyKey),
    )
    await ctx.call(Auction, sale.auction).settle(isPaid ? 'paid' : 'declined')
    if (!isPaid) throw new NonRetryableError('the card was declined')
  }),
)
