// Auctions with an index, and the same entity type without one.
import { type EntityContext, entity } from '../../../src/app/index.js'

export const TENANTS = 10
export const SHARDS = 64

function initialState(id: string) {
  const n = Number(id)
  return { tenant: `tenant-${n % TENANTS}`, endsAt: n, title: `Lot ${id}: an oak writing desk`, price: 100, visits: 0 }
}

type State = ReturnType<typeof initialState>

const events = {
  /** Each bid extends the auction, which moves its entry. */
  bid(state: State) {
    state.price++
    state.endsAt += 1_000
  },
  visited(state: State) {
    state.visits++
  },
}
const commands = {
  bid: (ctx: EntityContext<State, typeof events>) => ctx.emit('bid'),
  visit: (ctx: EntityContext<State, typeof events>) => ctx.emit('visited'),
}

export const Auction = entity(
  'auction',
  {
    shards: SHARDS,
    initialState,
    events,
    indexes: { ending: { on: ['tenant', 'endsAt'], include: ['title', 'price'] } },
  },
  { createdBy: 'any', commands },
)

export function withoutIndex(type: string) {
  return entity(type, { shards: SHARDS, initialState, events }, { commands })
}

export const PlainAuction = withoutIndex('plain')
export const definitions = [Auction, PlainAuction]
