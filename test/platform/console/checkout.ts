/** An order workflow that pauses halfway, with steps in most statuses. The README shows its graph. */
import { once } from 'node:events'
import { graph, SkipBranch, task } from '../../../src/app/index.js'

const stub = (name: string, result: unknown) => task(name, (_, ..._inputs: unknown[]) => result)

export const priceOrder = stub('price-order', { total: 129 })
export const reserveStock = stub('reserve-stock', { warehouse: 'Leipzig' })
export const chargeCard = stub('charge-card', { receipt: 'r-5821' })
export const ship = stub('ship', 'shipped')
export const requestReview = stub('request-review', 'sent')
export const packParcel = task('pack-parcel', { concurrencyPerHost: 10 }, ({ signal }, ..._inputs: unknown[]) =>
  once(signal, 'abort'),
)
export const giftWrap = task('gift-wrap', () => {
  throw new SkipBranch()
})
export const sendInvoice = task('send-invoice', { maxAttempts: 100 }, () => {
  throw new Error('the mail server is unavailable')
})

export const checkout = graph('checkout', (w, order: { customer: string; items: string[] }) => {
  const priced = w.run(priceOrder, order)
  const stock = w.run(reserveStock, priced)
  const wrapping = w.after(priced).run(giftWrap)
  const payment = w.run(chargeCard, priced, w.waitForSignal('approval'))
  const invoice = w.after(payment).run(sendInvoice)
  const parcel = w.run(packParcel, stock, payment, w.optional(wrapping))
  const shipped = w.run(ship, parcel, invoice)
  return w.after(w.after(shipped).sleep('7d')).run(requestReview)
})
