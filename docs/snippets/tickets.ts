import { defineApp, entity, expose, RejectedError, workflow } from 'holdfast/app'

export const Show = entity(
  'show',
  {
    initialState: () => ({ seats: 0, bookings: 0 }),
    events: {
      offered(state, seats: number) {
        state.seats += seats
      },
      booked(state) {
        state.seats -= 1
        state.bookings += 1
      },
    },
  },
  {
    createdBy: ['offer'],
    commands: {
      offer: (ctx, seats: number) => ctx.emit('offered', seats),
      book(ctx): string {
        if (ctx.state.seats === 0) throw new RejectedError('SOLD_OUT') // one command at a time: no race
        ctx.emit('booked')
        const id = ctx.scopedId(`booking-${ctx.state.bookings}`)
        ctx.send(booking, id).start(ctx.id) // commits together with the event
        return id
      },
    },
    views: { seats: (state) => state.seats },
  },
)

export const booking = workflow('booking', async (ctx, show: string): Promise<void> => {
  const isPaid = await ctx.waitForSignal('paid', { timeout: '10m' }) // survives crashes and deploys
  if (!isPaid) await ctx.call(Show, show).offer(1) // exactly once
})

export default defineApp({
  authenticate: () => null, // your login goes here
  expose: [expose(Show, { commands: ['book'], views: ['seats'], authorize: 'everybody' })],
  async fetch(request, { app }) {
    if (new URL(request.url).pathname !== '/paid') return new Response('not found', { status: 404 })
    await app.getRun(booking, await request.text()).signal('paid') // a payment webhook: check its signature first
    return new Response('ok')
  },
})
