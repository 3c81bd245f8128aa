import { entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'
import { nameOf, tenantOf } from '../lib/ids'
import { payment } from './payment'

/** The user is null once they have been erased. */
type Bid = { user: string | null; dollars: number }
export type Status = 'open' | 'unsold' | 'won' | 'paying' | 'declined' | 'paid'

/** Each bidder has an index entry, and an entity should stay below 200. Older bids expire with the entity's history. */
const BIDS_KEPT = 100
const WEEK_SECONDS = 7 * 24 * 3_600

export const wordsOf = (text: string): string[] => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []

export const Auction = entity(
  'auction',
  {
    retention: '7d', // A week of bids, to settle disputes.
    initialState: () => ({
      tenant: '',
      title: '',
      words: [] as string[],
      status: 'open' as Status,
      endsAt: new Date(0),
      price: 0,
      bids: [] as Bid[],
      payments: 0,
    }),
    events: {
      opened(state, lot: { tenant: string; title: string; endsAt: Date }) {
        Object.assign(state, lot, { words: wordsOf(lot.title) })
      },
      bidPlaced(state, bid: Bid) {
        state.price = bid.dollars
        state.bids.push(bid)
        if (state.bids.length > BIDS_KEPT) state.bids.shift()
      },
      statusChanged(state, status: Status) {
        state.status = status
        if (status === 'paying') state.payments++
      },
      forgot(state, user: string) {
        for (const bid of state.bids) if (bid.user === user) bid.user = null
      },
    },
    indexes: {
      ending: { on: ['tenant', 'status', 'endsAt'], include: ['title', 'price'] },
      search: { on: ['tenant', 'words', 'endsAt'], include: ['title', 'price', 'status'] },
      byBidder: { on: ['bids.user', 'endsAt'], include: ['title', 'price', 'status'] },
    },
  },
  {
    createdBy: ['open'],
    schemas: {
      open: [z.string().trim().min(1).max(80), z.int().min(1).max(WEEK_SECONDS)],
      bid: [z.int().min(1).max(1_000_000)],
      pay: [z.string().max(100)],
    },
    commands: {
      open(ctx, title: string, seconds: number) {
        if (ctx.exists) throw new RejectedError('EXISTS')
        const endsAt = new Date(ctx.nowMs + 1_000 * seconds)
        ctx.emit('opened', { tenant: tenantOf(ctx.id), title, endsAt })
        ctx.setTimer('close', endsAt)
      },
      bid(ctx, dollars: number) {
        const { endsAt, price } = ctx.state
        if (ctx.nowMs >= endsAt.getTime()) throw new RejectedError('CLOSED', 'This auction has ended.')
        if (dollars <= price) throw new RejectedError('TOO_LOW', `Bid more than $${price}.`)
        ctx.emit('bidPlaced', { user: ctx.caller, dollars })
      },
      pay(ctx, card: string) {
        const { tenant, status, price, bids, payments } = ctx.state
        const user = bids.at(-1)?.user
        if (!user || user !== ctx.caller) throw new RejectedError('NOT_THE_WINNER', 'Only the winner can pay.')
        if (status !== 'won' && status !== 'declined') throw new RejectedError('NOT_DUE', 'No payment is due.')
        // The event and the start of the run are one commit, so a double click cannot pay twice.
        ctx.emit('statusChanged', 'paying')
        const run = ctx.send(payment, ctx.scopedId(`payment-${payments + 1}`))
        run.start({ auction: ctx.id, card, price }, { labels: { tenant, user } })
      },
      settle: (ctx, status: 'paid' | 'declined') => ctx.emit('statusChanged', status),
      forget: (ctx, user: string) => ctx.emit('forgot', user),
    },
    timers: {
      close: (ctx) => ctx.emit('statusChanged', ctx.state.bids.at(-1)?.user ? 'won' : 'unsold'),
    },
    views: {
      page({ title, status, endsAt, price, bids }) {
        const latest = bids.slice(-8).map(({ user, dollars }) => ({ name: user && nameOf(user), dollars }))
        return { title, status, endsAt, price, leader: bids.at(-1)?.user ?? null, bids: latest.reverse() }
      },
    },
  },
)
