import { entity, RejectedError } from 'holdfast/app'

export const INITIAL_STOCK = 20
/** Stands in for a supplier. Without one, a few sign-ups could empty the shop for good with their welcome credit. */
const RESTOCK_DELAY = '5s'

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
        if (ctx.state.available === 0) ctx.setTimer('restock', RESTOCK_DELAY)
      },
      release(ctx, quantity: number) {
        // A restock may have replaced these units meanwhile.
        const missing = INITIAL_STOCK - ctx.state.available
        if (missing > 0) ctx.emit('changed', Math.min(quantity, missing))
      },
    },
    timers: {
      restock(ctx) {
        // The order that took the last units may have been undone.
        if (ctx.state.available === 0) ctx.emit('changed', INITIAL_STOCK)
      },
    },
    views: { available: (state) => state.available },
  },
)
