import { NonRetryableError, task, workflow } from 'holdfast/app'
import { provider } from './provider.js'

export interface Order {
  id: string
  cents: number
}

export const charge = task('charge', async (_, order: Order) => {
  const status = await provider.charge({ key: `charge:${order.id}`, cents: order.cents })
  if (status === 'declined') throw new NonRetryableError('the card was declined', { code: 'DECLINED' })
})

export const refund = task('refund', (_, order: Order) => provider.reverse(`charge:${order.id}`))

export const checkout = workflow('checkout', { onFailure: 'fail' }, async (ctx, order: Order) => {
  await ctx.run(charge, order).compensate((undo) => undo.run(refund, order))
  return `${order.id} is paid`
})
