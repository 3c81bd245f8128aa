import { entity } from 'holdfast/app'

const MAX_ORDERS = 20

export interface OrderSummary {
  /** The id of the checkout run. */
  id: string
  cents: number
  status: 'placed' | 'ready' | 'confirmed' | 'undone'
}

/** A customer's latest orders, for the page to watch. Checkout runs report their progress here. */
export const Orders = entity(
  'orders',
  {
    initialState: () => ({ latest: [] as OrderSummary[] }),
    events: {
      reported(state, order: OrderSummary) {
        state.latest = [order, ...state.latest.filter(({ id }) => id !== order.id)].slice(0, MAX_ORDERS)
      },
    },
    shards: 4,
  },
  {
    commands: {
      report(ctx, status: OrderSummary['status'], cents: number) {
        // A workflow step calls as `workflow/runId`.
        ctx.emit('reported', { id: ctx.caller!.slice('checkout/'.length), status, cents })
      },
    },
    views: { latest: (state) => state.latest },
  },
)
