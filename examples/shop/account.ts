import { entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'

/** The shop's own account. No customer can have this name. */
export const REVENUE = 'shop-revenue'
export const WELCOME_CENTS = 10_000

const Cents = z.int().positive()

/** Store credit. The id is the customer's name. */
export const Account = entity(
  'account',
  {
    retention: '30d', // A month of history, to explain a balance.
    initialState: (id) => ({ cents: id === REVENUE ? 0 : WELCOME_CENTS }),
    events: {
      changed(state, cents: number) {
        state.cents += cents
      },
    },
    shards: 4,
  },
  {
    schemas: { debit: [Cents], credit: [Cents] },
    commands: {
      debit(ctx, cents: number) {
        if (cents > ctx.state.cents) throw new RejectedError('NO_FUNDS')
        ctx.emit('changed', -cents)
      },
      credit: (ctx, cents: number) => ctx.emit('changed', cents),
    },
    views: { balance: (state) => state.cents },
  },
)
