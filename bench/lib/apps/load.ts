import { z } from 'zod'
import { defineApp, entity, expose, fn, workflow } from '../../../src/app/index.js'

const WORK_MS = 2
const CONCURRENT_STARTS = 200

function work(): void {
  const untilMs = performance.now() + WORK_MS
  while (performance.now() < untilMs);
}

/** Stores the number of each call, so that the benchmark can tell which ones have had an effect. */
export const Account = entity(
  'account',
  {
    initialState: () => ({ calls: [] as number[] }),
    events: { visited: (state, call: number) => void state.calls.push(call) },
  },
  {
    schemas: { visit: [z.int()] },
    commands: {
      visit(ctx, call: number) {
        work()
        ctx.emit('visited', call)
      },
    },
    views: { calls: (state) => state.calls },
  },
)

export const Invoice = entity(
  'invoice',
  {
    initialState: () => ({ isBilled: false }),
    events: {
      billed(state) {
        state.isBilled = true
      },
    },
  },
  {
    commands: { billAt: (ctx, atMs: number) => ctx.setTimer('bill', new Date(atMs)) },
    timers: {
      bill(ctx) {
        work()
        ctx.emit('billed')
      },
    },
    views: { isBilled: (state) => state.isBilled },
  },
)

export const steps = workflow('steps', async (ctx) => {
  for (let step = 0; step < 3; step++) await ctx.step('empty', () => step)
})

/** What a visitor waits for. */
export const checkout = workflow('checkout', async (ctx) => {
  for (let step = 0; step < 3; step++) await ctx.step('work', work)
})

export const item = fn('item', (_, _index: number) => work())

export const mapping = workflow('mapping', async (ctx, count: number) => {
  await ctx.map(item, [...Array(count).keys()], { collect: false })
})

export default defineApp({
  authenticate: (request) => request.headers.get('authorization'),
  expose: [
    expose(Account, { commands: ['visit'], views: ['calls'], authorize: 'everybody' }),
    expose(checkout, { operations: ['start', 'result'], authorize: () => true }),
  ],
  async fetch(request, { app }) {
    if (request.url.endsWith('/checkout')) return Response.json((await app.invoke(checkout)) ?? null)
    const ids = (await request.json()) as string[]
    while (ids.length > 0)
      await Promise.all(ids.splice(0, CONCURRENT_STARTS).map((id) => app.start(steps, undefined, { id })))
    return new Response()
  },
  // All visitors share one address. The limits of each caller stay on.
  clientLimits: { perAddress: false },
  ...(process.env.HOLDFAST_APP === 'single' && { maxHosts: 1 }),
})
