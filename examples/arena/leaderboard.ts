import { entity } from 'holdfast/app'

const PLACES = 10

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
    initialState: (name): Standing => ({ name, points: 0, wins: 0, matches: 0 }),
    events: {
      played(state, { points, hasWon }: { points: number; hasWon: boolean }) {
        state.points += points
        state.wins += hasWon ? 1 : 0
        state.matches++
      },
    },
    shards: 16,
  },
  {
    commands: {
      record(ctx, points: number, hasWon: boolean) {
        ctx.emit('played', { points, hasWon })
        ctx.send(Leaderboard, 'main').report(ctx.state)
      },
    },
    views: { totals: (state) => state },
  },
)

/** The best players. Totals only grow, so it can forget everybody else. Its id is 'main'. */
export const Leaderboard = entity(
  'leaderboard',
  {
    initialState: () => ({ top: [] as Standing[] }),
    events: {
      reported(state, standing: Standing) {
        const others = state.top.filter(({ name }) => name !== standing.name)
        state.top = [...others, standing].sort((a, b) => b.points - a.points).slice(0, PLACES)
      },
    },
    shards: 1,
  },
  {
    commands: { report: (ctx, standing: Standing) => ctx.emit('reported', standing) },
    views: { top: (state) => state.top },
  },
)
