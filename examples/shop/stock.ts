import { entity, RejectedError } from 'holdfast/app'

export const INITIAL_STOCK = 20

/** The units of a product that no order has reserved. The id is the SKU. */
export const Stock = entity(
  'stock',
  {
    retention: '7d',
    initialState: () => ({ available: INITIAL_STOCK }),
    events: {
      changed(state, quantity: number) {
        state.available += quantity
      },
    },
    shards: 4,
  },
  {
    commands: {
      reserve(ctx, quantity: number) {
        if (quantity > ctx.state.available) throw new RejectedError('OUT_OF_STOCK')
        ctx.emit('changed', -quantity)
      },
      release: (ctx, quantity: number) => ctx.emit('changed', quantity),
    },
    views: { available: (state) => state.available },
  },
)
