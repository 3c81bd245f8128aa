// Everything that a host of the shop runs.
import type { Holdfast } from 'holdfast'
import { defineApp } from 'holdfast/app'
import { API } from './api.js'
import { addDemoCustomer, customers } from './customers.js'
import { authenticateAtGateway, serveSite } from './gateway.js'
import { orders } from './orders.js'

export { Account } from './account.js'
export { Cart } from './cart.js'
export { checkout, undoOrder } from './checkout.js'
export { eraseCustomer } from './erase.js'
export { Quota } from './quota.js'
export { bookLabel, cancelLabel, recallParcel, shipParcel } from './shipping.js'
export { Stock } from './stock.js'

/** Creates the tables, and builds new indexes. `holdfast deploy` calls it, and so does main.ts. */
export async function migrate(db: Holdfast): Promise<void> {
  for (const table of [customers, orders]) await table.migrate(db, { onProgress: console.log })
  // True only under `holdfast dev`.
  if (process.env.NODE_ENV === 'development') await addDemoCustomer(db)
}

export default defineApp({
  migrate,
  permissions: ['read:["shop",*]', 'write:["shop",*]'],
  ...API,
  authenticate: authenticateAtGateway,
  fetch: serveSite,
})
