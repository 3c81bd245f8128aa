import { entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'
import { Table } from './table.js'

export const FIRST_CHIPS = 1_000

/** The chips of a player that are not on a table. Its id is the player's name. */
export const Wallet = entity(
  'wallet',
  {
    retention: '30d', // A month of history, to explain a balance.
    initialState: (owner) => ({ owner, chips: FIRST_CHIPS }),
    events: {
      paid(s, chips: number) {
        s.chips -= chips
      },
      received(s, chips: number) {
        s.chips += chips
      },
    },
    shards: 32,
  },
  {
    schemas: { buyIn: [z.string().min(1).max(64), z.int()] },
    commands: {
      buyIn(ctx, table: string, chips: number) {
        if (ctx.caller !== ctx.id) throw new RejectedError('NOT_YOUR_WALLET')
        if (chips < 1 || chips > ctx.state.chips) throw new RejectedError('BAD_AMOUNT')
        // Message and event are stored together, and the message arrives once, whichever process dies.
        ctx.send(Table, table).sit(ctx.id, chips)
        ctx.emit('paid', chips)
      },
      credit(ctx, chips: number) {
        // Only entities have a slash in their names.
        if (!ctx.caller?.startsWith('table/')) throw new RejectedError('TABLES_ONLY')
        ctx.emit('received', chips)
      },
    },
    // The table had no free seat, so refund the buy-in.
    onRejected(ctx, { args: [, chips] }) {
      ctx.emit('received', chips as number)
    },
    views: {
      chips: {
        perCaller({ state, caller }) {
          if (caller !== state.owner) throw new RejectedError('NOT_YOUR_WALLET')
          return state.chips
        },
      },
    },
  },
)
