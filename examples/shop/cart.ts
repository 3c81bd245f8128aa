import { entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'
import { Address, type Line, MAX_QUANTITY, Sku, totalCents } from './catalog.js'
import { checkout } from './checkout.js'

/** A shopping cart. The id is the customer's name. */
export const Cart = entity(
  'cart',
  {
    retention: '1d',
    initialState: () => ({ quantities: new Map<Sku, number>(), checkouts: 0 }),
    events: {
      changed(state, { sku, quantity }: Line) {
        if (quantity === 0) state.quantities.delete(sku)
        else state.quantities.set(sku, quantity)
      },
      checkedOut(state) {
        state.quantities.clear()
        state.checkouts++
      },
    },
    shards: 4,
  },
  {
    schemas: {
      add: [Sku, z.int()],
      setQuantity: [Sku, z.int().min(0).max(MAX_QUANTITY)],
      checkOut: [Address],
    },
    commands: {
      /** A negative count removes. A page sends the change and not the sum, because its copy of the cart can lag. */
      add(ctx, sku: Sku, count: number) {
        const quantity = Math.max(0, (ctx.state.quantities.get(sku) ?? 0) + count)
        if (quantity > MAX_QUANTITY) throw new RejectedError('TOO_MANY_ITEMS')
        ctx.emit('changed', { sku, quantity })
      },
      setQuantity: (ctx, sku: Sku, quantity: number) => ctx.emit('changed', { sku, quantity }),
      checkOut(ctx, address: string) {
        const lines = linesOf(ctx.state.quantities)
        if (lines.length === 0) throw new RejectedError('EMPTY_CART')
        // One commit empties the cart and starts the run, so a double click cannot order twice.
        ctx.emit('checkedOut')
        const runId = ctx.scopedId(`cart-${ctx.state.checkouts}`)
        ctx
          .send(checkout, runId)
          .start({ customer: ctx.id, address, lines }, { owner: ctx.id, labels: { customer: ctx.id } })
        return runId
      },
    },
    views: {
      contents(state) {
        const lines = linesOf(state.quantities)
        return { lines, cents: totalCents(lines) }
      },
    },
  },
)

function linesOf(quantities: ReadonlyMap<Sku, number>): Line[] {
  return [...quantities].map(([sku, quantity]) => ({ sku, quantity }))
}
