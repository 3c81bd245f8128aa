import { workflow } from 'holdfast/app'
import { z } from 'zod'
import { Account, REVENUE } from './account.js'
import { Order, totalCents } from './catalog.js'
import { advanceOrder, placeOrder, undoOrder } from './orders.js'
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
  (w, order) => {
    const { customer, lines } = order
    const cents = totalCents(lines)

    const orderId = w.run(placeOrder, order)
    w.compensate(orderId).run(undoOrder, order)

    const reservations = lines.map(({ sku, quantity }) => {
      const reserved = w.after(orderId).call(Stock, sku).reserve(quantity)
      w.compensate(reserved).call(Stock, sku).release(quantity)
      return reserved
    })

    const paid = w
      .after(...reservations)
      .call(Account, customer)
      .debit(cents)
    w.compensate(paid).call(Account, customer).credit(cents)

    const labels = w.map(shipParcel, w.after(paid).run(pack, order))
    w.compensate(labels).each(recallParcel)

    const ready = w.run(advanceOrder, orderId, 'ready', labels)
    const confirmed = w.after(ready).waitForSignal('confirm', { timeout: '15m', onTimeout: 'fail' })

    // A cancel can arrive until the run has completed, so even this step needs a compensation.
    const earned = w.after(confirmed).call(Account, REVENUE).credit(cents)
    w.compensate(earned).call(Account, REVENUE).debit(cents)

    w.after(earned).run(advanceOrder, orderId, 'confirmed', labels)
    return labels
  },
)
