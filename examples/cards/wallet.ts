import { entity, Refused } from 'holdfast/app'
import { Table } from './table.js'

export const FIRST_CHIPS = 1_000

/** The chips of a player that are not on a table. Its id is the player's name. */
export const Wallet = entity(
  'wallet',
  {
    initial: (owner) => ({ owner, chips: FIRST_CHIPS }),
    events: {
      paid(s, chips: number) {
        s.chips -= chips
      },
      received(s, chips: number) {
        s.chips += chips
      },
    },
    groups: 32,
  },
  {
    commands: {
      buyIn(t, table: string, chips: number) {
        if (t.caller !== t.id) throw new Refused('NOT_YOUR_WALLET')
        if (!Number.isInteger(chips) || chips < 1 || chips > t.state.chips) throw new Refused('BAD_AMOUNT')
        // Message and event are stored together, and the message arrives once, whichever process dies.
        t.send(Table, table).sit(t.id, chips)
        t.emit('paid', chips)
      },
      credit(t, chips: number) {
        // Only entities have a slash in their names.
        if (!t.caller?.startsWith('table/')) throw new Refused('TABLES_ONLY')
        t.emit('received', chips)
      },
    },
    // The table had no seat.
    refused(t, { args: [, chips] }) {
      t.emit('received', chips as number)
    },
    views: {
      chips(s, viewer: string | null) {
        if (viewer !== s.owner) throw new Refused('NOT_YOUR_WALLET')
        return s.chips
      },
    },
  },
)
