/** A queue or a pause does not count toward `cleanupTimeout`, and a cleanup that hangs is still given up. */
import { describe, expect, it } from 'vitest'
import { fn, limit, NonRetryableError, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { BACKLOG_MS, DELAYS, type Delay, type Setup, withFlow } from './fixtures.js'

type Context = WorkflowContext<unknown>

const GIVEN_UP = [expect.stringContaining('cleanupTimeout')]

/** A scooter that must be locked after each ride, and the other work that its lock shares slots and permits with. */
class Rental {
  readonly effects: string[] = []
  #setup: Setup | undefined
  readonly #radio = limit('radio', { concurrency: 1 })
  readonly lock = task('lock', { concurrencyPerHost: 1, limit: this.#radio }, (_, ms: number) => this.sleep(ms))
  readonly beep = task('beep', { concurrencyPerHost: 1 }, (_, ms: number) => this.sleep(ms))
  readonly broadcast = fn('broadcast', { shards: 1, limit: this.#radio }, () => this.sleep(BACKLOG_MS))
  readonly siren = workflow('siren', { shards: 1 }, (ctx) => ctx.run(this.beep, BACKLOG_MS))
  readonly endless = workflow('endless', { shards: 1 }, (ctx) => ctx.waitForSignal('never'))
  readonly trip = workflow('trip', { shards: 1 }, (ctx) =>
    ctx.waitForSignal('never').finally(() => ctx.nonCancellable(() => ctx.run(this.beep, 0))),
  )

  sleep(ms: number): Promise<void> {
    return this.#setup!.cluster.clock.sleep(ms)
  }

  async cleanUp(ctx: Context): Promise<void> {
    await ctx.sleep('brake', '3s')
    await ctx.run(this.lock, 0)
    await ctx.run(this.beep, 0)
    await ctx.sleep('settle', '3s')
    await ctx.step('report', () => void this.effects.push('locked'))
  }

  run(handler: (ctx: Context) => Promise<unknown>, body: (setup: Setup) => Promise<void>): Promise<void> {
    const modules = [this.lock, this.beep, this.broadcast, this.siren, this.endless, this.trip]
    const connected = (setup: Setup) => {
      this.#setup = setup
      return body(setup)
    }
    return withFlow(handler, connected, { cleanupTimeout: '10s', onFailure: 'fail', modules })
  }
}

const occupy =
  (name: string): Delay =>
  async ({ app }) => {
    await app.start(name)
    return async () => {}
  }

const QUEUES: Readonly<Record<string, Delay>> = {
  "the function's slot": DELAYS['a backlog'],
  "a task's slot": occupy('siren'),
  'a permit': occupy('broadcast'),
  'a paused app': DELAYS['a pause'],
}

/** The ways in which a cleanup begins. Each function gets the signal `go`, and the first is also cancelled. */
const BEGINNINGS: Readonly<Record<string, (ctx: Context, cleanUp: () => Promise<void>) => Promise<unknown>>> = {
  'a cancel': (ctx, cleanUp) => ctx.waitForSignal('never').finally(() => ctx.nonCancellable(cleanUp)),
  async 'a failure'(ctx, cleanUp) {
    await ctx.waitForSignal('go')
    void ctx.nonCancellable(cleanUp)
    throw new NonRetryableError('flat tyre')
  },
  async 'a return'(ctx, cleanUp) {
    await ctx.waitForSignal('go')
    void ctx.nonCancellable(cleanUp)
  },
}

describe.each(Object.keys(BEGINNINGS))('the cleanup after %s', (beginning) => {
  it.each(Object.keys(QUEUES))('finishes although it waits a minute for %s', (queue) => {
    const rental = new Rental()
    const handler = (ctx: Context) => BEGINNINGS[beginning]!(ctx, () => rental.cleanUp(ctx))
    return rental.run(handler, async (setup) => {
      const run = await setup.app.start('flow')
      await rental.sleep(1_000)
      await (beginning === 'a cancel' ? run.cancel() : run.signal('go'))
      await rental.sleep(200)
      const release = await QUEUES[queue]!(setup)
      await rental.sleep(BACKLOG_MS)
      await release()
      await rental.sleep(15_000)
      const { warnings } = await run.describe()
      expect({ effects: rental.effects, warnings }).toEqual({ effects: ['locked'], warnings: undefined })
    })
  })
})

it('a cleanup finishes although its cancelled child waits a minute for a slot', () => {
  const rental = new Rental()
  const handler = (ctx: Context) =>
    ctx.child(rental.trip, undefined).finally(() => ctx.nonCancellable(() => rental.cleanUp(ctx)))
  return rental.run(handler, async ({ app }) => {
    const run = await app.start('flow')
    await app.start(rental.siren)
    await rental.sleep(1_000)
    await run.cancel()
    await rental.sleep(BACKLOG_MS + 15_000)
    expect(rental.effects).toEqual(['locked'])
  })
})

describe('a cleanup is given up after its cleanupTimeout', () => {
  const HANGS: Readonly<Record<string, (ctx: Context, rental: Rental) => PromiseLike<unknown>>> = {
    'waits for a signal': (ctx) => ctx.waitForSignal('never'),
    'waits for a child': (ctx, { endless }) => ctx.child(endless, undefined),
    'needs a task that no host has': (ctx) => ctx.run(task('absent', () => {})),
    'has a step that ignores its timeout': (ctx, rental) =>
      ctx.step('hang', { timeout: '2s' }, () => rental.sleep(10 * BACKLOG_MS)),
    async 'sleeps in a loop'(ctx) {
      for (;;) await ctx.sleep('poll', '1s')
    },
    async 'runs tasks in a loop'(ctx, { beep }) {
      for (;;) await ctx.run(beep, 1_000)
    },
    async 'runs inline steps in a loop'(ctx, rental) {
      for (;;) await ctx.step('poll', () => rental.sleep(1_000))
    },
  }

  it.each(Object.keys(HANGS))('if it %s', (hang) => {
    const rental = new Rental()
    const handler = (ctx: Context) => BEGINNINGS['a cancel']!(ctx, async () => void (await HANGS[hang]!(ctx, rental)))
    return rental.run(handler, async ({ app }) => {
      const run = await app.start('flow')
      await rental.sleep(1_000)
      await run.cancel()
      await rental.sleep(9_000)
      expect((await run.describe()).warnings).toBeUndefined()
      await rental.sleep(15_000)
      expect((await run.describe()).warnings).toEqual(GIVEN_UP)
    })
  })
})

it('cleanupTimeout does not interrupt an attempt that stores checkpoints', () => {
  const rental = new Rental()
  const handler = (ctx: Context) =>
    BEGINNINGS['a cancel']!(ctx, () =>
      ctx.step('upload', async (step) => {
        for (let part = 0; part < 20 && !step.signal.aborted; part++) {
          step.progress(part)
          await rental.sleep(1_000)
        }
        rental.effects.push(step.signal.aborted ? 'aborted' : 'uploaded')
      }),
    )
  return rental.run(handler, async ({ app }) => {
    const run = await app.start('flow')
    await rental.sleep(1_000)
    await run.cancel()
    await rental.sleep(25_000)
    expect(rental.effects).toEqual(['uploaded'])
  })
})

it('steps that run at the same time count only once', () => {
  const rental = new Rental()
  const handler = (ctx: Context) =>
    BEGINNINGS['a cancel']!(ctx, async () => {
      await Promise.all([1, 2, 3].map((wheel) => ctx.step(`wheel ${wheel}`, () => rental.sleep(6_000))))
      await ctx.step('report', () => void rental.effects.push('locked'))
    })
  return rental.run(handler, async ({ app }) => {
    const run = await app.start('flow')
    await rental.sleep(1_000)
    await run.cancel()
    await rental.sleep(15_000)
    expect(rental.effects).toEqual(['locked'])
  })
})
