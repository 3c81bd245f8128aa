// This file is copied into a project that has installed the packages, so it must also suit the previous release.
import { defineApp, entity, expose, workflow } from 'holdfast/app'
import { z } from 'zod'

/** The benchmark of saves changes this number. */
const EDITION = 0

export const Counter = entity(
  'counter',
  {
    initialState: () => ({ count: 0 }),
    events: {
      added(state, amount: number) {
        state.count += amount
      },
    },
  },
  {
    schemas: { add: [z.int().positive()] },
    commands: {
      add(ctx, amount: number) {
        ctx.emit('added', amount)
        return ctx.state.count
      },
      edition: () => EDITION,
      pid: () => process.pid,
    },
  },
)

export const steps = workflow('steps', { input: z.int().max(10) }, async (ctx, total) => {
  let count = 0
  while (count < total) count = await ctx.step('increment', () => count + 1)
  return count
})

export default defineApp({
  // A real app would verify a token here, which costs the same on any server.
  authenticate: (request) => request.headers.get('x-user'),
  expose: [
    expose(Counter, { commands: ['add', 'edition', 'pid'], authorize: ({ caller, id }) => caller === id }),
    expose(steps, { authorize: ({ caller }) => caller !== null }),
  ],
  // All callers share one address. The limits of each caller stay on.
  clientLimits: { perAddress: false },
  maxHosts: 1,
  idleTimeout: process.env.HOLDFAST_APP === 'sleeping' ? '1s' : '1h',
})
