// Keeps the console of `npm start` busy with orders for ten minutes. Some retry, and some get stuck for you to repair.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, HoldfastError } from 'holdfast'
import { createApp, graph, NonRetryableError, SkipBranch, task } from 'holdfast/app'
import { Counter } from '../entities/counter.js'
import { totals } from './totals.js'

const ORDERS = 300
const ORDER_INTERVAL_MS = 2_000

const pretend = (name: string, ms: number) =>
  task(name, ({ signal }, ..._inputs: unknown[]) => sleep(ms, 'done', { signal }))

const tasks = {
  priceOrder: pretend('price-order', 200),
  reserveStock: pretend('reserve-stock', 1_000),
  chargeCard: pretend('charge-card', 2_000),
  packParcel: pretend('pack-parcel', 20_000),
  requestReview: pretend('request-review', 200),
  giftWrap: task('gift-wrap', (_, order: number) => {
    if (order % 3 !== 0) throw new SkipBranch()
  }),
  sendInvoice: task('send-invoice', ({ attempt }) => {
    if (attempt < 3) throw new Error('the mail server is unavailable')
  }),
  ship: task('ship', (_, order: number) => {
    if (order % 50 === 5) throw new NonRetryableError('the carrier does not know this address')
  }),
}

const checkout = graph('checkout', { retention: '1h' }, (w, order: number) => {
  const priced = w.run(tasks.priceOrder, order)
  const stock = w.run(tasks.reserveStock, priced)
  const wrapping = w.after(priced).run(tasks.giftWrap, order)
  const payment = w.run(tasks.chargeCard, priced, w.waitForSignal('approval'))
  const invoice = w.after(payment).run(tasks.sendInvoice)
  const parcel = w.run(tasks.packParcel, stock, payment, w.optional(wrapping))
  const shipped = w.after(parcel, invoice).run(tasks.ship, order)
  return w.after(w.after(shipped).sleep('30s')).run(tasks.requestReview)
})

async function placeOrders(): Promise<void> {
  const db = await connect().catch(({ message }: Error) => {
    console.error(`${message}\nThis needs a cluster: run npm start in another terminal.`)
    process.exit(1)
  })
  const app = await createApp(db, { name: 'orders', modules: [tasks, checkout, Counter, totals] })
  for (let placed = 0; placed < ORDERS; placed++) {
    const order = await app.entity(Counter, 'orders').add(1)
    const run = await app.start(checkout, order, { id: `order-${order}` })
    await run.signal('approval')
    console.log(`http://127.0.0.1:7700/workflows/orders/checkout/run?id=${run.id}`)
    await sleep(ORDER_INTERVAL_MS)
  }
  console.log('That was the last order. This host goes on serving repairs until Ctrl-C.')
}

/** Ctrl-C closes the app, which ends the call in progress. */
function ignoreShutdown(error: unknown): void {
  if (!(error instanceof HoldfastError && error.code === 'CANCELLED')) throw error
}

if (process.argv.length > 2) console.log('Places orders on the cluster of `npm start`, until Ctrl-C. No options.')
else await placeOrders().catch(ignoreShutdown)
