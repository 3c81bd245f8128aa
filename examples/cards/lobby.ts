import { entity, RejectedError } from 'holdfast/app'

export interface Listing {
  table: string
  players: number
}

/** Lists the tables that have players. Tables report to the lobby with the id 'main'. */
export const Lobby = entity(
  'lobby',
  {
    initialState: () => ({ tables: [] as Listing[] }),
    events: {
      reported(s, e: Listing) {
        s.tables = s.tables.filter(({ table }) => table !== e.table)
        if (e.players > 0) s.tables.push(e)
      },
    },
    shards: 1,
  },
  {
    commands: {
      // The messages of one table arrive in order, so its last report is the one that stays.
      report(ctx, table: string, players: number) {
        if (ctx.caller !== `table/${table}`) throw new RejectedError('TABLES_ONLY')
        ctx.emit('reported', { table, players })
      },
    },
    views: { tables: (s) => s.tables },
  },
)
