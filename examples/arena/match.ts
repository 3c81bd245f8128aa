import { entity } from 'holdfast/app'
import { z } from 'zod'
import { botInput } from './bot.js'
import { Player } from './leaderboard.js'
import { Lobby } from './lobby.js'
import { advance, FIELD, newWorld, seenBy } from './world.js'

export const SEATS = 6
export const COUNTDOWN_MS = 3_000
export const MATCH_MS = 60_000
const BOTS = ['Bolt', 'Cog', 'Dynamo', 'Flux', 'Gizmo', 'Widget']

export interface MatchState {
  phase: 'countdown' | 'playing' | 'over'
  untilMs: number
  seats: { name: string; isBot: boolean; score: number }[]
}

/** The clock and the scores are durable. Where runners and gems are is live state, which a crash rewinds a little. */
export const Match = entity(
  'match',
  {
    retention: '1h', // Nobody needs the history of a finished match.
    initialState: (): MatchState => ({ phase: 'countdown', untilMs: 0, seats: [] }),
    events: {
      seated: (state, seat: { name: string; isBot: boolean }) => void state.seats.push({ ...seat, score: 0 }),
      entered: (state, next: Pick<MatchState, 'phase' | 'untilMs'>) => void Object.assign(state, next),
      scored(state, { seat, points }: { seat: number; points: number }) {
        state.seats[seat]!.score += points
      },
    },
    expireAfter: '1d',
    shards: 16,
  },
  {
    createdBy: ['open'],
    commands: {
      open(ctx, players: string[]) {
        for (const name of players) ctx.emit('seated', { name, isBot: false })
        for (const name of BOTS.slice(players.length, SEATS)) ctx.emit('seated', { name, isBot: true })
        ctx.emit('entered', { phase: 'countdown', untilMs: ctx.nowMs + COUNTDOWN_MS })
        ctx.setTimer('start', COUNTDOWN_MS)
      },
    },
    // Ticks stop when the last player leaves, but timers do not, so an abandoned match ends too.
    timers: {
      start(ctx) {
        ctx.emit('entered', { phase: 'playing', untilMs: ctx.nowMs + MATCH_MS })
        ctx.setTimer('end', MATCH_MS)
      },
      end(ctx) {
        ctx.emit('entered', { phase: 'over', untilMs: ctx.nowMs })
        const best = Math.max(1, ...ctx.state.seats.map(({ score }) => score))
        for (const { name, score } of ctx.state.seats.filter(({ isBot }) => !isBot)) {
          ctx.send(Player, name).record(score, score === best)
          ctx.send(Lobby, 'main').release(name)
        }
      },
    },
    views: { board: (state) => ({ ...state, field: FIELD }) },
    live: {
      // A page sends where it wants to go, never where it is, so it cannot run faster than others.
      input: z.object({ x: z.number().min(-1).max(1), y: z.number().min(-1).max(1), dashes: z.int() }),
      initialState: ({ seats }) => newWorld(seats.map(({ name }) => name)),
      tick(ctx, world) {
        if (ctx.state.phase !== 'playing') return
        const inputs = ctx.state.seats.map(({ name, isBot }) => (isBot ? botInput(world, name) : ctx.inputs.get(name)))
        // Only a tick in which somebody scores is a commit. It also stores the world, so no gem counts twice.
        for (const pickup of advance(world, inputs)) ctx.emit('scored', pickup)
      },
      views: { sight: { perCaller: ({ state, caller }) => seenBy(state, caller) } },
    },
  },
)
