import type { Holdfast, Transaction } from 'holdfast'
import { type RowPage, table } from 'holdfast/tables'
import { z } from 'zod'
import { Order } from './catalog.js'

const Status = z.enum(['placed', 'ready', 'confirmed', 'undone'])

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
export type OrderKey = [customer: string, id: string]
type Progress = Pick<OrderRow, 'status' | 'trackingNumbers'>

export const orders = table('orders', {
  schema: OrderRow,
  // The customer comes first, so that one customer's orders can be restored from a backup.
  key: ['customer', 'id'],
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

export async function placeOrder(tx: Transaction, order: Omit<OrderRow, keyof Progress>): Promise<void> {
  await orders.in(tx).insert({ ...order, status: 'placed', trackingNumbers: [] })
}

export async function updateOrder(tx: Transaction, key: OrderKey, progress: Progress): Promise<void> {
  await orders.in(tx).update(key, (row) => ({ ...row, ...progress }))
}
