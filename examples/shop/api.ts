import { expose, type HttpAccess } from 'holdfast/app'
import { Account } from './account.js'
import { Cart } from './cart.js'
import type { Order } from './catalog.js'
import { checkout } from './checkout.js'

/** The routes that Holdfast serves, in the shop's own server or at the gateway of a deployed shop. */
export const API = {
  basePath: '/api',
  openapi: true,
  expose: [
    expose(Cart, { commands: ['setQuantity', 'checkOut'], views: ['contents'], authorize: ownsEntity }),
    expose(Account, { views: ['balance'], authorize: ownsEntity }),
    expose(checkout, {
      operations: ['start', 'result', 'cancel'],
      signals: ['confirm'],
      authorize: ownsRun,
      labels: ({ caller }) => ({ customer: caller! }),
    }),
  ],
}

function ownsEntity({ caller, id }: HttpAccess): boolean {
  return id === caller
}

function ownsRun({ caller, id, operation, input }: HttpAccess): boolean {
  // The input says who pays, so checking the id is not enough.
  return id.startsWith(`${caller}/`) && (operation !== 'start' || (input as Order).customer === caller)
}
