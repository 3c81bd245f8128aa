import { entity } from 'holdfast/app'

export interface Standing {
  name: string
  points: number
  wins: number
  matches: number
}

/** The totals of one player, whose name is the id. A match's message arrives exactly once, whichever process dies. */
export const Player = entity(
  'player',
  {
    retention: '7d',
    initialState: (name): Standing => ({ name, points: 0, wins: 0, matches: 0 }),
    events: {
      played(state, { points, hasWon }: { points: number; hasWon: boolean }) {
        state.points += points
        state.wins += hasWon ? 1 : 0
        state.matches++
      },
    },
    // The leaderboard is the end of this index.
    indexes: { byPoints: { on: ['points'], include: ['name'] } },
    shards: 16,
  },
  {
    // A player who has not finished a match has totals too.
    createdBy: 'any',
    commands: {
      record(ctx, points: number, hasWon: boolean) {
        ctx.emit('played', { points, hasWon })
      },
    },
    views: { totals: (state) => state },
  },
)
