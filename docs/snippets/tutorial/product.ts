import { entity, RejectedError } from 'holdfast/app'
import { order } from './order.js'

export const Product = entity(
  'product',
  {
    retention: '30d',
    initialState: () => ({ stock: 0, sales: 0 }),
    events: {
      restocked(state, count: number) {
        state.stock += count
      },
      sold(state) {
        state.stock -= 1
        state.sales += 1
      },
    },
  },
  {
    createdBy: ['restock'],
    commands: {
      restock(ctx, count: number) {
        if (!Number.isInteger(count) || count < 1) throw new RejectedError('INVALID_COUNT')
        ctx.emit('restocked', count)
        return ctx.state.stock
      },
      buy(ctx) {
        if (ctx.state.stock === 0) throw new RejectedError('SOLD_OUT')
        ctx.emit('sold')
        const orderId = ctx.scopedId(`sale-${ctx.state.sales}`)
        ctx.send(order, orderId).start(ctx.id)
        return orderId
      },
    },
    views: { stock: (state) => state.stock },
  },
)
