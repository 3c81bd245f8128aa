import { graph, NonRetryableError, task } from 'holdfast/app'
import { carrier, type Parcel } from './carrier.js'
import { CATALOG, type Order } from './catalog.js'

/** Makes one parcel per warehouse. */
export function pack(orderId: string, { address, lines }: Order): Parcel[] {
  const warehouses = new Set(lines.map(({ sku }) => CATALOG[sku].warehouse))
  return [...warehouses].map((warehouse) => ({
    reference: `${orderId}/${warehouse}`,
    warehouse,
    address,
    lines: lines.filter(({ sku }) => CATALOG[sku].warehouse === warehouse),
  }))
}

export const bookLabel = task('book-label', { timeout: '5s', maxAttempts: 3 }, async (ctx, parcel: Parcel) => {
  const trackingNumber = await carrier.book(parcel, ctx.signal)
  if (trackingNumber === null)
    throw new NonRetryableError(`no delivery from ${parcel.warehouse} to ${parcel.address}`, { code: 'NO_DELIVERY' })
  return trackingNumber
})

export const cancelLabel = task('cancel-label', { timeout: '5s' }, (ctx, parcel: Parcel) => {
  return carrier.cancel(parcel.reference, ctx.signal)
})

export const shipParcel = graph('ship-parcel', { onFailure: 'fail', shards: 4 }, (w, parcel: Parcel) => {
  const label = w.run(bookLabel, parcel)
  // A booking that has timed out may still have reached the carrier.
  w.compensate(label).run(cancelLabel, parcel)
  return label
})

/** Undoes a `shipParcel` run that has completed. If this fails, the checkout is stuck until it is retried. */
export const recallParcel = graph('recall-parcel', { onFailure: 'fail', shards: 4 }, (w, parcel: Parcel) =>
  w.run(cancelLabel, parcel),
)
