import type { Holdfast } from 'holdfast'
import { type TaskContext, task } from 'holdfast/app'
import { type RowPage, table } from 'holdfast/tables'
import { z } from 'zod'
import { Order, totalCents } from './catalog.js'

/** An order moves only forward in this list. */
const Status = z.enum(['placed', 'ready', 'confirmed', 'undone'])
type Status = z.infer<typeof Status>

const OrderRow = Order.extend({
  id: z.string(),
  /** The checkout. Its id can be used again once the run has been deleted, so it is not the primary key. */
  runId: z.string(),
  cents: z.int(),
  placedAt: z.date(),
  status: Status,
  trackingNumbers: z.array(z.string()),
})
type OrderRow = z.infer<typeof OrderRow>

export const orders = table('orders', {
  schema: OrderRow,
  key: ['id'],
  indexes: {
    byCustomer: { on: ['customer', 'placedAt'] },
    byCustomerAndStatus: { on: ['customer', 'status', 'placedAt'] },
  },
})

export const OrderQuery = z.object({
  status: Status.optional(),
  cursor: z.string().optional(),
  limit: z.coerce.number().int().min(1).max(100).default(20),
})

/** Returns a page of a customer's orders, newest first. Even a forged cursor cannot lead outside the prefix. */
export function listOrders(
  db: Holdfast,
  customer: string,
  { status, ...page }: z.infer<typeof OrderQuery>,
): Promise<RowPage<OrderRow>> {
  const { byCustomer, byCustomerAndStatus } = orders.in(db).index
  return status === undefined
    ? byCustomer.scanPage({ ...page, prefix: [customer], reverse: true })
    : byCustomerAndStatus.scanPage({ ...page, prefix: [customer, status], reverse: true })
}

// A task can run twice, and an attempt that was given up can still finish after later steps. These three tolerate both.

/** Returns the id of the order. */
export const placeOrder = task('place-order', async (ctx, order: Order) => {
  const id = ctx.idempotencyKey
  await ctx.db.transaction(async (tx) => {
    if ((await orders.in(tx).get([id])) === undefined) await orders.in(tx).insert(newRow(ctx, id, order))
  })
  return id
})

export const advanceOrder = task(
  'advance-order',
  async (ctx, id: string, status: Status, trackingNumbers: string[]) => {
    const isBehind = (row: OrderRow) => Status.options.indexOf(row.status) < Status.options.indexOf(status)
    await orders.in(ctx.db).update([id], (row) => (isBehind(row) ? { ...row, status, trackingNumbers } : row))
  },
)

/** Compensates `placeOrder`, even if that has not written its row yet. */
export const undoOrder = task('undo-order', (ctx, order: Order) => {
  const id = ctx.compensates!
  return ctx.db.transaction(async (tx) => {
    const row = (await orders.in(tx).get([id])) ?? newRow(ctx, id, order)
    await orders.in(tx).put({ ...row, status: 'undone', trackingNumbers: [] })
  })
})

function newRow({ app, runId }: TaskContext, id: string, order: Order): OrderRow {
  const placedAt = new Date(app.nowMs())
  return { ...order, id, runId, cents: totalCents(order.lines), placedAt, status: 'placed', trackingNumbers: [] }
}
