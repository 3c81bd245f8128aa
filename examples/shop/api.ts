import { expose, type HttpAccess } from 'holdfast/app'
import { Account } from './account.js'
import { Cart } from './cart.js'
import { checkout } from './checkout.js'
import { chargeQuota } from './quota.js'

/** The routes that Holdfast serves, in the shop's own server or at the gateway of a deployed shop. */
export const API = {
  basePath: '/api',
  openapi: true,
  expose: [
    expose(Cart, {
      commands: ['add', 'setQuantity', 'checkOut'],
      views: ['contents'],
      authorize: (access) => ownsEntity(access) && (access.name !== 'checkOut' || admitOrder(access)),
    }),
    expose(Account, { views: ['balance'], authorize: ownsEntity }),
    expose(checkout, {
      operations: ['start', 'result', 'cancel'],
      signals: ['confirm'],
      // Only its owner can use a run. The input says who pays, so a start must check that too.
      authorize: (access) =>
        access.operation !== 'start' || (access.input.customer === access.caller && admitOrder(access)),
      authorizeId: ({ caller, id }) => caller !== null && id.startsWith(`${caller}/`),
      labels: ({ caller }) => ({ customer: caller! }),
    }),
  ],
}

function ownsEntity({ caller, id }: HttpAccess): boolean {
  return id === caller
}

async function admitOrder({ app, address }: HttpAccess): Promise<boolean> {
  await chargeQuota(app, address)
  return true
}
