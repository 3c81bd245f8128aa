import { defineApp, entity, expose } from 'holdfast/app'
import { z } from 'zod'

export const Race = entity(
  'race',
  {
    initialState: () => ({ laps: new Map<string, number>() }),
    events: { lapped: ({ laps }, name: string) => void laps.set(name, (laps.get(name) ?? 0) + 1) },
  },
  {
    commands: { join() {} },
    views: { laps: (state) => state.laps },
    live: {
      input: z.object({ speed: z.int().min(0).max(5) }),
      initialState: () => ({ positions: new Map<string, number>() }),
      tick(ctx, track) {
        for (const name of track.positions.keys()) {
          if (!ctx.present.has(name)) track.positions.delete(name) // This racer has left.
        }
        for (const [name, { speed }] of ctx.inputs) {
          if (!track.positions.has(name) && track.positions.size === 8) continue // The race is full.
          const position = (track.positions.get(name) ?? 0) + speed
          if (position >= 100) ctx.emit('lapped', name) // Only such a tick is a commit.
          track.positions.set(name, position % 100)
        }
      },
      views: { positions: (track) => track.positions },
    },
  },
)

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Race, {
      commands: ['join'],
      views: ['laps'],
      live: { views: ['positions'], input: true },
      authorize: ({ caller }) => caller !== null,
    }),
  ],
})
