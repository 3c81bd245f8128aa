import { entity, Refused } from 'holdfast/app'

interface Listing {
  table: string
  players: number
}

/** The tables at which somebody sits. They report to the lobby 'main'. */
export const Lobby = entity(
  'lobby',
  {
    initial: () => ({ tables: [] as Listing[] }),
    events: {
      reported(s, e: Listing) {
        s.tables = s.tables.filter(({ table }) => table !== e.table)
        if (e.players > 0) s.tables.push(e)
      },
    },
    groups: 1,
  },
  {
    commands: {
      // The messages of one table arrive in order, so its last report is the one that stays.
      report(t, table: string, players: number) {
        if (t.caller !== `table/${table}`) throw new Refused('TABLES_ONLY')
        t.emit('reported', { table, players })
      },
    },
    views: { tables: (s) => s.tables },
  },
)
