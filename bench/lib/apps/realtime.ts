import { defineApp, entity, expose } from 'holdfast/app'
import { z } from 'zod'
import { move, newPlayer, type Player, TICKS_PER_SECOND } from '../realtime/rules.js'

export const Room = entity(
  'room',
  {
    initialState: () => ({ goals: new Map<string, number>() }),
    events: { scored: ({ goals }, name: string) => void goals.set(name, (goals.get(name) ?? 0) + 1) },
  },
  {
    commands: { open() {} },
    live: {
      interval: 1_000 / TICKS_PER_SECOND,
      input: z.object({ dx: z.int(), dy: z.int(), sequence: z.int(), goals: z.int() }),
      initialState: () => ({ tick: 0, players: {} as Record<string, Player> }),
      tick(ctx, world) {
        world.tick++
        for (const [name, input] of ctx.inputs) {
          world.players[name] ??= newPlayer()
          move(world.players[name], input)
          if (input.goals > 0 && input.goals > (ctx.state.goals.get(name) ?? 0)) ctx.emit('scored', name)
        }
      },
      views: { world: (world) => world },
    },
  },
)

export const Lobby = entity(
  'lobby',
  { initialState: () => ({ topic: 'welcome', banned: new Set<string | null>([null]) }), events: {} },
  {
    commands: { open() {} },
    views: {
      topic: (state) => state.topic,
      privateTopic: (state) => state.topic,
      admits: (state, caller: string | null) => !state.banned.has(caller),
    },
    presence: { onConnect() {}, onDisconnect() {} },
  },
)

export const httpOptions = {
  // All bots share one address.
  clientLimits: { perAddress: false } as const,
  authenticate: (request: Request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Room, { commands: ['open'], live: { views: ['world'], input: true }, authorize: 'everybody' }),
    expose(Lobby, { commands: ['open'], views: ['topic'], authorize: 'everybody' }),
    expose(Lobby, {
      views: ['privateTopic'],
      authorize: ({ app, id, caller }) => app.entity(Lobby, id).query('admits', caller),
    }),
  ],
}

/** A third host would start in the middle of a measurement. */
export default defineApp({ ...httpOptions, minHosts: 1, maxHosts: 2, memoryMb: 1_024 })
