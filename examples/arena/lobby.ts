import { type EntityContext, entity, RejectedError } from 'holdfast/app'
import { Match, SEATS } from './match.js'

/** How long the first player in the queue waits for others, before bots take the free seats. */
const WAIT_MS = 4_000

const initialState = () => ({
  online: new Set<string>(),
  queue: new Set<string>(),
  startsAtMs: 0,
  /** The id of each player's running match, which a page finds here after a reload. */
  playing: new Map<string, string>(),
  matches: 0,
})
type LobbyState = ReturnType<typeof initialState>

const events = {
  arrived: (state: LobbyState, player: string) => void state.online.add(player),
  left: (state: LobbyState, player: string) => void state.online.delete(player),
  queued: (state: LobbyState, player: string) => void state.queue.add(player),
  unqueued: (state: LobbyState, player: string) => void state.queue.delete(player),
  scheduled: (state: LobbyState, startsAtMs: number) => void Object.assign(state, { startsAtMs }),
  matched(state: LobbyState, match: string) {
    for (const player of state.queue) state.playing.set(player, match)
    state.queue.clear()
    state.matches++
  },
  released: (state: LobbyState, player: string) => void state.playing.delete(player),
}
type LobbyContext = EntityContext<LobbyState, typeof events>

/** Knows who is online, and groups waiting players into matches. Its id is 'main'. */
export const Lobby = entity(
  'lobby',
  { initialState, events, shards: 1, retention: '1h' },
  {
    commands: {
      /** Creates the lobby. Nobody can be present at an entity that does not exist. */
      open() {},
      play(ctx) {
        if (ctx.state.playing.has(ctx.caller!)) throw new RejectedError('ALREADY_PLAYING')
        if (ctx.state.queue.size === 0) {
          ctx.emit('scheduled', ctx.nowMs + WAIT_MS)
          ctx.setTimer('start', WAIT_MS)
        }
        ctx.emit('queued', ctx.caller!)
        if (ctx.state.queue.size === SEATS) startMatch(ctx)
      },
      cancel: (ctx) => ctx.emit('unqueued', ctx.caller!),
      release: (ctx, player: string) => ctx.emit('released', player),
    },
    timers: { start: startMatch },
    presence: {
      onConnect: (ctx, player) => ctx.emit('arrived', player),
      onDisconnect(ctx, player) {
        ctx.emit('left', player)
        ctx.emit('unqueued', player)
      },
    },
    views: {
      // A plain view runs once for each change, but a `perCaller` view runs for each player. So only `seat` is one.
      hall: ({ online, playing }) => ({
        online: [...online].slice(-50).map((name) => ({ name, isPlaying: playing.has(name) })),
        onlineCount: online.size,
      }),
      seat: {
        perCaller: ({ state: { queue, startsAtMs, playing }, caller }) => ({
          queue: queue.has(caller!) ? { players: queue.size, seats: SEATS, startsAtMs } : null,
          match: playing.get(caller!) ?? null,
        }),
      },
    },
  },
)

function startMatch(ctx: LobbyContext): void {
  if (ctx.state.queue.size === 0) return
  const match = String(ctx.state.matches + 1)
  // The message and the event are one commit, so a crash cannot leave a player with a match that never starts.
  ctx.send(Match, match).open([...ctx.state.queue])
  ctx.emit('matched', match)
}
