/** Correct programs that use `ctx` indirectly. Several compilers translate this file, so it imports only types. */
import type { WorkflowContext } from '../../../../../src/app/index.js'

export type Context = Pick<WorkflowContext, 'runId' | 'step' | 'sleep' | 'patched' | 'onSignal' | 'waitForSignal'>

const wait = (ctx: Context) => ctx.sleep('wait', '10s')

async function pay(ctx: Context, phase: string, order: string | number = ctx.runId) {
  await wait(ctx)
  const provider = ctx.patched('provider', order) ? 'new' : 'old'
  return ctx.step(`${phase} at ${provider}`, () => `${phase} at ${provider}`)
}

class Checkout {
  readonly ctx: Context

  constructor(ctx: Context) {
    this.ctx = ctx
  }

  async run() {
    return [await pay(this.ctx, 'authorize'), await pay(this.ctx, 'capture')]
  }
}

/** Each run starts with the signal `pause`. */
export const PROGRAMS: Record<string, (ctx: Context) => Promise<unknown>> = {
  'a patched helper in a class': (ctx) => new Checkout(ctx).run(),
  'a copy of ctx': (ctx) => new Checkout({ ...ctx }).run(),
  'a proxy around ctx': (ctx) => new Checkout(new Proxy(ctx, { get: (target, key) => Reflect.get(target, key) })).run(),
  'a wrapper that renames steps': (ctx) => {
    const step = (name: string, body: () => unknown) => ctx.step(`#2 ${name}`, body)
    return new Checkout(Object.assign(Object.create(ctx), { step })).run()
  },
  'patches in concurrent calls': (ctx) => Promise.all([1, 2].map(async (order) => await pay(ctx, 'charge', order))),
  'patches in an async generator': async (ctx) => {
    async function* bills() {
      for (const month of [1, 2]) yield await pay(ctx, 'bill', month)
    }
    const all: string[] = []
    for await (const bill of bills()) all.push(bill)
    return all
  },
  'a destructured ctx with a handler': async ({ onSignal, step, sleep }) => {
    let isPaused = false
    onSignal('pause', async () => (isPaused = true))
    const billed = isPaused ? 0 : await step('bill', () => 10)
    await sleep('month', '20s')
    return billed
  },
  'a wait that loses a race, and is awaited again': async (ctx) => {
    const paused = ctx.waitForSignal('pause')
    const first = await Promise.race([paused, Promise.resolve('nothing yet')])
    return [first, ...(await Promise.all([paused, ctx.sleep('month', '20s').then(() => 'slept')]))]
  },
  'a timeout that is left behind': async (ctx) => {
    const limit = async () => {
      await ctx.sleep('limit', '1m')
      return 'late'
    }
    return await Promise.race([new Checkout(ctx).run(), limit()])
  },
  'a failure that is caught, and a cleanup': async (ctx) => {
    const log: string[] = []
    try {
      await ctx.step('decline', { maxAttempts: 1 }, () => Promise.reject(new RangeError('declined')))
    } catch (error) {
      log.push(error instanceof RangeError ? await pay(ctx, 'retry') : 'unknown')
    } finally {
      log.push(await pay(ctx, 'release'))
    }
    return log
  },
}
