// The ticket sale: a show with its holds, the users' orders, the payment and the mailing.
import { entity, NonRetryableError, RejectedError, StepFailedError, task, workflow } from 'holdfast/app'
import { z } from 'zod'
import { type OrderState, SEATS, SHOW } from './model.js'

const HOLD_MS_MIN = 15_000
/** Deadlines are rounded up to a multiple of this, so that many holds expire together. */
const EXPIRY_INTERVAL_MS = 20_000

const Seat = z.int().min(0).lt(SEATS)

export interface Booking extends OrderState {
  order: string
}

async function callProvider(operation: string, key: string): Promise<void> {
  const response = await fetch(`${process.env.PROVIDER_URL}/${operation}/${key}`, { method: 'POST' })
  await response.text()
  if (response.status === 402) throw new NonRetryableError('the card was declined', { code: 'DECLINED' })
  if (!response.ok) throw new Error(`the provider answered ${response.status}`)
}

export const Order = entity(
  'order',
  {
    initialState: (): OrderState => ({ user: '', seat: 0, status: 'held' }),
    events: { recorded: (state, order: OrderState) => Object.assign(state, order) },
    indexes: {
      mine: { on: ['user'], include: ['seat', 'status'] },
      byStatus: { on: ['status'], include: ['user', 'seat'] },
    },
  },
  { createdBy: ['record'], commands: { record: (ctx, order: OrderState) => ctx.emit('recorded', order) } },
)

export const Show = entity(
  'show',
  {
    initialState: () => ({ bookings: new Map<number, Booking>() }),
    events: {
      booked: (state, booking: Booking) => state.bookings.set(booking.seat, booking),
      released: (state, seat: number) => state.bookings.delete(seat),
    },
  },
  {
    schemas: { hold: [Seat, z.string().regex(/^\w{1,20}$/)], pay: [Seat] },
    commands: {
      /** Returns the id of the order. The page makes up a new `reference` for each order. */
      hold(ctx, seat: number, reference: string): string {
        if (ctx.state.bookings.has(seat)) throw new RejectedError('SEAT_TAKEN')
        const user = ctx.caller!
        const order = `${user}.${reference}`
        ctx.emit('booked', { order, user, seat, status: 'held' })
        ctx.send(Order, order).record({ user, seat, status: 'held' })
        const deadlineMs = Math.ceil((ctx.nowMs + HOLD_MS_MIN) / EXPIRY_INTERVAL_MS) * EXPIRY_INTERVAL_MS
        ctx.setTimer(`expire:${seat}`, new Date(deadlineMs))
        return order
      },
      pay(ctx, seat: number): void {
        const booking = ctx.state.bookings.get(seat)
        if (booking?.user !== ctx.caller || booking.status !== 'held') throw new RejectedError('NOT_HELD')
        ctx.emit('booked', { ...booking, status: 'paying' })
        ctx.send(payment, booking.order).start(seat)
      },
      /** Returns false if the hold has expired during the payment. */
      confirm(ctx, seat: number, order: string): boolean {
        const booking = ctx.state.bookings.get(seat)
        if (booking?.order !== order) return false
        ctx.emit('booked', { ...booking, status: 'sold' })
        ctx.cancelTimer(`expire:${seat}`)
        ctx.send(Order, order).record({ user: booking.user, seat, status: 'sold' })
        return true
      },
    },
    timers: {
      expire(ctx, key): void {
        const { order, user, seat } = ctx.state.bookings.get(Number(key))!
        ctx.emit('released', seat)
        ctx.send(Order, order).record({ user, seat, status: 'expired' })
      },
    },
    views: {
      free: (state) => SEATS - state.bookings.size,
      orders: (state) => [...state.bookings.values()].map(({ order }) => order),
    },
  },
)

export const charge = task('charge', (_, order: string) => callProvider('charge', order))
export const refund = task('refund', (_, order: string) => callProvider('refund', order))

export const payment = workflow('payment', async (ctx, seat: number): Promise<boolean> => {
  const order = ctx.runId
  let hasTicket = false
  try {
    await ctx.run(charge, order)
    hasTicket = await ctx.call(Show, SHOW).confirm(seat, order)
  } catch (error) {
    if (!(error instanceof StepFailedError)) throw error
  }
  // A charge that has failed may still have gone through.
  if (!hasTicket) await ctx.run(refund, order)
  return hasTicket
})

export const letter = workflow('letter', (ctx, user: string) => ctx.step('send', () => callProvider('mail', user)))

export const mailing = workflow('mailing', async (ctx) => {
  const buyers = await ctx.step('find the buyers', async ({ app }) => {
    const users = new Set<string>()
    for await (const { user } of app.index(Order, 'byStatus').scan({ prefix: ['sold'] })) users.add(user)
    return [...users]
  })
  await ctx.map(letter, buyers, { collect: false })
})
