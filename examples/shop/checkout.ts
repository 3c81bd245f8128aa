import { NonRetryableError, workflow } from 'holdfast/app'
import { z } from 'zod'
import { Account, REVENUE } from './account.js'
import { Order, totalCents } from './catalog.js'
import { type OrderKey, placeOrder, updateOrder } from './orders.js'
import { pack, recallParcel, shipParcel } from './shipping.js'
import { Stock } from './stock.js'

/** Returns the tracking numbers. An order that fails, is cancelled or is not confirmed in time is undone. */
export const checkout = workflow(
  'checkout',
  {
    input: Order,
    signals: { confirm: z.object({ acceptTerms: z.literal(true) }) },
    onFailure: 'fail',
    shards: 4,
  },
  async (ctx, order) => {
    const { runId, nowMs } = ctx
    // The carrier recognizes parcels by this id. Unlike a time, it is the same if the run is repeated after a restore.
    const id = ctx.uuid()
    const key: OrderKey = [order.customer, id]
    const cents = totalCents(order.lines)

    await ctx
      .transaction('place-order', (tx) => placeOrder(tx, { ...order, id, runId, cents, placedAt: new Date(nowMs) }))
      .compensate((undo) => undo.child(undoOrder, key))

    const reservations = order.lines.map(({ sku, quantity }) =>
      ctx
        .call(Stock, sku)
        .reserve(quantity)
        .compensate((undo) => undo.call(Stock, sku).release(quantity)),
    )
    await Promise.all(reservations)

    await ctx
      .call(Account, order.customer)
      .debit(cents)
      .compensate((undo) => undo.call(Account, order.customer).credit(cents))

    const trackingNumbers = await ctx.map(shipParcel, pack(id, order)).compensate((undo) => undo.each(recallParcel))
    await ctx.transaction('mark-ready', (tx) => updateOrder(tx, key, { status: 'ready', trackingNumbers }))

    const confirmation = await ctx.waitForSignal('confirm', { timeout: '15m' })
    if (confirmation === undefined)
      throw new NonRetryableError('the order was not confirmed', { code: 'NOT_CONFIRMED' })

    // A cancel can arrive until the run has completed, so even this step needs a compensation.
    await ctx
      .call(Account, REVENUE)
      .credit(cents)
      .compensate((undo) => undo.call(Account, REVENUE).debit(cents))

    await ctx.transaction('mark-confirmed', (tx) => updateOrder(tx, key, { status: 'confirmed', trackingNumbers }))
    return trackingNumbers
  },
)

/** Starts only if the order was placed, and only once no other transaction of its checkout can commit. */
export const undoOrder = workflow('undo-order', { shards: 4 }, (ctx, key: OrderKey) =>
  ctx.transaction('mark-undone', (tx) => updateOrder(tx, key, { status: 'undone', trackingNumbers: [] })),
)
