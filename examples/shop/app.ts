// Everything that a host of the shop runs.
export { Account } from './account.js'
export { Cart } from './cart.js'
export { checkout } from './checkout.js'
export { Orders } from './orders.js'
export { bookLabel, cancelLabel, pack, recallParcel, shipParcel } from './shipping.js'
export { Stock } from './stock.js'
