// The app on the three machines. All of its settings for hosts and limits are the defaults.
import { defineApp, entity, expose, workflow } from 'holdfast/app'
import { z } from 'zod'

/** Hands out the numbers 1, 2, 3 and so on, so that a lost or repeated command shows. */
export const Counter = entity(
  'counter',
  {
    initialState: () => ({ count: 0 }),
    events: {
      drawn(state) {
        state.count += 1
      },
    },
  },
  {
    commands: {
      draw(ctx) {
        ctx.emit('drawn')
        return ctx.state.count
      },
    },
    views: { count: (state) => state.count },
  },
)

export const order = workflow('order', { input: z.string().max(100) }, async (ctx, counter: string) => {
  const number = await ctx.call(Counter, counter).draw()
  await ctx.sleep('wait', '50ms')
  // The receipt takes several packets.
  await ctx.step('print', () => `receipt ${number}\n`.repeat(300))
  return number
})

export default defineApp({
  authenticate: () => null,
  trustedProxies: ['10.0.0.4'],
  expose: [
    expose(Counter, {
      commands: ['draw'],
      views: ['count'],
      // This shows that the visitors' address gets through the balancer and the runner.
      authorize: ({ address }) => address === '10.0.0.5',
    }),
    expose(order, { operations: ['start', 'result'], authorize: 'everybody' }),
  ],
})
