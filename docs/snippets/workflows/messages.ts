import { RejectedError, workflow } from 'holdfast/app'
import { z } from 'zod'

export const log: string[] = []
const payBack = (order: string, _idempotencyKey: string) => log.push(`refund ${order}`)

export const refunds = workflow('refunds', async (ctx, orders: string[]) => {
  for (const order of orders) {
    ctx.publish('pending', order)
    const isApproved = await ctx.waitForSignal<boolean>('verdict', { question: order })
    if (isApproved) await ctx.step('refund', { subject: order }, (step) => payBack(order, step.idempotencyKey))
  }
})

const messages = {
  signals: { add: z.string() },
  updates: { pay: { output: z.number() } },
  published: { items: z.array(z.string()) },
}

export const cart = workflow('cart', messages, async (ctx) => {
  const items: string[] = []
  let isPaid = false
  ctx.publish('items', () => items)
  ctx.onSignal('add', (item) => items.push(item))
  ctx.onUpdate('pay', () => {
    if (items.length === 0) throw new RejectedError('EMPTY_CART')
    isPaid = true
    return items.length
  })
  return (await ctx.condition(() => isPaid, { timeout: '7d' })) ? items : []
})

export const rental = workflow('rental', async (ctx) => {
  try {
    await ctx.step('unlock', () => log.push('unlock'))
    return await ctx.race(
      () => ctx.waitForSignal('return').then(() => 'returned'),
      () => ctx.sleep('limit', '2h').then(() => 'overdue'),
    )
  } finally {
    await ctx.nonCancellable(() => ctx.step('lock', () => log.push('lock')))
  }
})
