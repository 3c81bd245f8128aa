// The whole app. `npm start` deploys it again whenever you save.
import { defineApp, entity, expose } from 'holdfast/app'
import { z } from 'zod'

/** An entity is a durable object. Each id has its own state, and handles one command at a time. */
export const Counter = entity(
  'counter',
  {
    retention: '7d', // How long events are kept. The state lasts.
    initialState: () => ({ count: 0 }),
    events: {
      added(state, amount: number) {
        state.count += amount
      },
    },
  },
  {
    schemas: { add: [z.int().positive().max(1_000)] },
    commands: {
      add(ctx, amount: number) {
        ctx.emit('added', amount)
        return ctx.state.count
      },
    },
    views: { count: (state) => state.count },
  },
)

export default defineApp({
  // There is no login: everybody is admitted as an anonymous visitor.
  authenticate: () => null,
  // Pages can use only what is listed here. Any other id would let a visitor create counters without end.
  // For one counter per user, write authorize: ({ caller, id }) => caller === id.
  expose: [expose(Counter, { commands: ['add'], views: ['count'], authorize: ({ id }) => id === 'clicks' })],
  assets: new URL('page', import.meta.url),
})
