import { hash } from 'node:crypto'
import type { Line } from './catalog.js'

export interface Parcel {
  readonly reference: string
  readonly warehouse: string
  readonly address: string
  readonly lines: readonly Line[]
}

/** What the shop needs from a parcel service. */
export interface Carrier {
  /** Books at most one label per reference. Returns its tracking number, or null if the parcel is refused. */
  book(parcel: Parcel, signal: AbortSignal): Promise<string | null>
  /** Cancels the label, if there is one, and refuses the reference from now on. */
  cancel(reference: string, signal: AbortSignal): Promise<void>
}

/** A stand-in that only prints. It does not deliver from Porto to Atlantis. */
export const carrier: Carrier = {
  async book({ reference, warehouse, address }) {
    if (warehouse === 'Porto' && /atlantis/i.test(address)) return null
    console.log(`carrier: booked ${reference}`)
    return hash('sha256', reference).slice(0, 8).toUpperCase()
  },
  async cancel(reference) {
    console.log(`carrier: cancelled ${reference}`)
  },
}
