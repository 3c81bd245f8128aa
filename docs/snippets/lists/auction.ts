import { entity, NonRetryableError, RejectedError, workflow } from 'holdfast/app'
import { z } from 'zod'

export interface Bid {
  user: string
  cents: number
}

/** Older bids expire with the entity's history. */
const BIDS_KEPT = 50

/** Users and auctions have ids such as `acme:ann`. */
export const tenantOf = (id: string) => id.split(':')[0]!

export const payment = workflow('payment', { shards: 4, onFailure: 'fail' }, async (ctx, bid: Bid) => {
  if (!(await ctx.waitForSignal('paid', { timeout: '2d' }))) throw new NonRetryableError(`${bid.user} has not paid`)
})

export const Auction = entity(
  'auction',
  {
    shards: 4,
    initialState: (id) => ({
      tenant: tenantOf(id),
      title: '',
      words: [] as string[],
      status: 'new' as 'new' | 'open' | 'closed',
      endsAt: 0,
      price: 0,
      bids: [] as Bid[],
    }),
    indexes: {
      ending: { on: ['tenant', 'status', 'endsAt'], include: ['title', 'price'] },
      byBidder: { on: ['bids.user'], include: ['title', 'price'] },
      search: { on: ['tenant', 'words'], include: ['title'] },
    },
    events: {
      opened(state, { title, endsAt }: { title: string; endsAt: number }) {
        Object.assign(state, { title, endsAt, status: 'open' })
        state.words = title.toLowerCase().split(/\s+/)
      },
      bidPlaced(state, bid: Bid) {
        state.bids.push(bid)
        if (state.bids.length > BIDS_KEPT) state.bids.shift()
        state.price = bid.cents
      },
      closed(state) {
        state.status = 'closed'
      },
      forgot(state, user: string) {
        for (const bid of state.bids) if (bid.user === user) bid.user = 'deleted'
      },
    },
  },
  {
    createdBy: ['open'],
    schemas: { open: [z.string().min(1).max(200), z.int().positive()], bid: [z.int().positive()] },
    commands: {
      open(ctx, title: string, durationMs: number) {
        if (ctx.exists) throw new RejectedError('EXISTS')
        ctx.emit('opened', { title, endsAt: ctx.nowMs + durationMs })
        ctx.setTimer('close', durationMs)
      },
      bid(ctx, cents: number) {
        if (!ctx.caller || tenantOf(ctx.caller) !== ctx.state.tenant) throw new RejectedError('FORBIDDEN')
        if (ctx.state.status !== 'open') throw new RejectedError('CLOSED')
        if (cents <= ctx.state.price) throw new RejectedError('TOO_LOW')
        ctx.emit('bidPlaced', { user: ctx.caller, cents })
      },
      forget: (ctx, user: string) => ctx.emit('forgot', user),
    },
    timers: {
      close(ctx) {
        const best = ctx.state.bids.at(-1)
        ctx.emit('closed')
        if (best === undefined) return
        const labels = { tenant: ctx.state.tenant, user: best.user }
        ctx.send(payment, ctx.scopedId('payment')).start(best, { labels })
      },
    },
  },
)
