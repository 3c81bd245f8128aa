/** A run does not complete while a failed step has no handler. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { NonRetryableError, type Run, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import {
  descriptionWhen,
  hasStep,
  PRODUCTION,
  type Scenario,
  startIn,
  stepsOf,
  untilEnded,
  Wallet,
  withHost,
} from './fixtures.js'

type Start = (ctx: WorkflowContext, charge: () => Promise<unknown>) => unknown

/** A provider that takes two seconds, and declines until it is repaired. */
class Provider {
  isRepaired = false
  charges = 0
  clock!: Scenario['cluster']['clock']
  readonly charge = async () => {
    await this.clock.sleep('2s')
    if (!this.isRepaired) throw new NonRetryableError('declined')
    this.charges++
  }
}

interface Shape {
  /** How long the function goes on after it has started the charge. */
  readonly busyMs: number
  readonly onFailure?: 'fail'
  readonly continues?: true
}

function withOrder(start: Start, shape: Shape, check: (scenario: Scenario, provider: Provider) => Promise<void>) {
  const provider = new Provider()
  const { busyMs, onFailure, continues } = shape
  const order = workflow(
    'order',
    { shards: 1, cleanupTimeout: '1m', ...(onFailure && { onFailure }), output: z.string() },
    async (ctx, isNext: unknown) => {
      if (isNext) return 'done'
      void start(ctx, () => ctx.step('charge', provider.charge))
      await ctx.sleep('ship', busyMs)
      return continues ? ctx.continueAsNew(true) : 'done'
    },
  )
  return withHost([order, Wallet], (scenario) => {
    provider.clock = scenario.cluster.clock
    return check(scenario, provider)
  })
}

async function wrapped(_: WorkflowContext, charge: () => Promise<unknown>): Promise<void> {
  try {
    await charge()
  } catch (error) {
    throw new Error(`the payment has failed: ${(error as Error).message}`)
  }
}

function afterLosing(ctx: WorkflowContext, cleanUp: () => unknown): Promise<unknown> {
  return ctx.race(
    () => ctx.waitForSignal('pay').finally(cleanUp),
    () => ctx.sleep('limit', 1),
  )
}

const FORGOTTEN = Object.entries<Start>({
  'the step': (_, charge) => charge(),
  'a callback': (_, charge) => charge().then(String),
  'a chain of callbacks': (_, charge) => charge().then(String).finally(String),
  'a helper': async (_, charge) => void (await charge()),
  'a helper that returns the step': async (_, charge) => charge(),
  'a helper that awaits a plain value first': async (_, charge) => {
    await (undefined as unknown)
    await charge()
  },
  'a helper that wraps the failure': wrapped,
  'Promise.all': (_, charge) => Promise.all([charge()]),
  'ctx.nonCancellable': (ctx, charge) => ctx.nonCancellable(charge),
})

describe.each([
  ['before', 10_000],
  ['after', 10],
])('a step that fails %s the return', (_, busyMs) => {
  it.each(FORGOTTEN)('makes the run stuck until it is retried, if %s is not awaited', (_, start) =>
    withOrder(start, { busyMs }, async ({ app, cluster, hosts }, provider) => {
      const run = await app.start('order')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge.*declined/)
      await cluster.clock.sleep('1s')
      expect(await stepsOf(run)).toContain('charge stuck')
      await hosts[0]!.restart()
      provider.isRepaired = true
      await run.retry()
      expect(await run.result()).toBe('done')
      expect(provider.charges).toBe(1)
    }),
  )

  it.each(FORGOTTEN)("fails a run with onFailure: 'fail', if %s is not awaited", (_, start) =>
    withOrder(start, { busyMs, onFailure: 'fail' }, async ({ app }) => {
      const run = await app.start('order')
      await expect(run.result()).rejects.toThrow('declined')
      expect((await run.describe()).status).toBe('failed')
    }),
  )

  it.each<[string, Start]>([
    ['lets it escape', (ctx, charge) => afterLosing(ctx, () => ctx.nonCancellable(charge))],
    ['wraps it', (ctx, charge) => afterLosing(ctx, () => wrapped(ctx, () => ctx.nonCancellable(charge)))],
    [
      'has begun before the loss',
      (ctx, charge) =>
        ctx.race(
          () => ctx.nonCancellable(charge),
          () => ctx.sleep('limit', 1),
        ),
    ],
  ])("makes the run stuck until it is retried, if the cleanup of a race's loser %s", (_, start) => {
    return withOrder(start, { busyMs: busyMs + 500 }, async ({ app, cluster, hosts }, provider) => {
      const run = await app.start('order')
      await cluster.clock.sleep('15s')
      expect(await stepsOf(run)).toContain('charge stuck')
      await hosts[0]!.restart()
      provider.isRepaired = true
      await run.retry()
      await untilEnded(run)
      expect({ status: (await run.describe()).status, charges: provider.charges }).toEqual({
        status: 'completed',
        charges: 1,
      })
    })
  })

  it('keeps the next round from beginning', () =>
    withOrder(FORGOTTEN[0]![1], { busyMs, continues: true }, async ({ app }, provider) => {
      const run = await app.start('order')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge.*declined/)
      provider.isRepaired = true
      await run.retry()
      expect(await run.result()).toBe('done')
    }))

  it('may be a command', () =>
    withOrder(
      (ctx) => ctx.call(Wallet, 'a').add(-1),
      { busyMs: busyMs === 10 ? 0 : busyMs },
      async ({ app }) => {
        expect(await errorOf(app.invoke('order'))).toMatch(/^STUCK.*NO_FUNDS/)
      },
    ))

  it.each<[string, Start]>([
    ['has a catch', (_, charge) => charge().catch(String)],
    ['has a catch after other callbacks', (_, charge) => charge().then(String).finally(String).catch(String)],
    ['is in a helper that has a catch', (_, charge) => (async () => await charge())().catch(String)],
    [
      'is in a helper that another returns',
      (_, charge) => (async () => (async () => await charge())())().catch(String),
    ],
    ['has lost a race', (_, charge) => Promise.race([(async () => await charge())(), 1])],
    [
      'has a catch, while a condition is open',
      (ctx, charge) => Promise.all([charge(), ctx.condition(() => false)]).catch(String),
    ],
    ['has lost ctx.race', (ctx, charge) => ctx.race(charge, () => ctx.sleep('limit', 1))],
  ])('lets the run return at once, and complete, if it %s', (_, start) =>
    withOrder(start, { busyMs }, async ({ app, cluster }) => {
      const startMs = cluster.clock.nowMs()
      const run = await app.start('order')
      expect(await run.result()).toBe('done')
      expect(cluster.clock.nowMs() - startMs).toBeLessThan(busyMs + 1_500)
      await untilEnded(run)
      expect((await run.describe()).status).toBe('completed')
    }),
  )

  it.each<[string, Start]>([
    ['Promise.allSettled', (_, charge) => Promise.allSettled([charge()])],
    [
      "the caller of a race's winner",
      (ctx, charge) =>
        ctx
          .race(
            () => ctx.nonCancellable(charge),
            () => ctx.sleep('limit', '1m'),
          )
          .catch(String),
    ],
    ["a race's loser", (ctx, charge) => afterLosing(ctx, () => ctx.nonCancellable(charge).catch(String))],
    [
      'a helper',
      async (_, charge) => {
        try {
          await charge()
        } catch {}
      },
    ],
  ])('lets the run complete if %s handles it, and is not awaited', (_, start) =>
    withOrder(start, { busyMs }, async ({ app }) => expect(await app.invoke('order')).toBe('done')),
  )
})

describe("the step of a signal's handler that fails after the return", () => {
  const start: Start = (ctx, charge) => ctx.onSignal('tip', async () => void (await charge()))

  it('makes the run stuck until it is retried', () =>
    withOrder(start, { busyMs: 1_000 }, async ({ app, hosts }, provider) => {
      const run = await app.start('order')
      await run.signal('tip')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge.*declined/)
      await hosts[0]!.restart()
      provider.isRepaired = true
      await run.retry()
      expect(await run.result()).toBe('done')
      expect(provider.charges).toBe(1)
    }))

  it("fails a run with onFailure: 'fail'", () =>
    withOrder(start, { busyMs: 1_000, onFailure: 'fail' }, async ({ app }) => {
      const run = await app.start('order')
      await run.signal('tip')
      await expect(run.result()).rejects.toThrow('declined')
    }))

  it.each([
    ['stuck', { catches: false }],
    ['failed', { catches: false, onFailure: 'fail' }],
    ['completed', { catches: true }],
  ] as const)('leaves the run %s if the handler was asleep at the return, with %o', (status, { catches, ...shape }) => {
    const sleepsFirst: Start = (ctx, charge) =>
      ctx.onSignal('tip', async () => {
        await ctx.sleep('later', '20s')
        await (catches ? charge().catch(() => {}) : charge())
      })
    return withOrder(sleepsFirst, { busyMs: 1_000, ...shape }, async ({ app, hosts, cluster }, provider) => {
      const run = await app.start('order')
      await run.signal('tip')
      await cluster.clock.sleep('5s')
      await hosts[0]!.restart()
      await cluster.clock.sleep('45s')
      expect((await run.describe()).status).toBe(status)
      if (status !== 'stuck') return
      // The `cleanupTimeout` must not complete it.
      await cluster.clock.sleep('1m')
      expect((await run.describe()).status).toBe('stuck')
      provider.isRepaired = true
      await run.retry()
      await cluster.clock.sleep('10s')
      expect([(await run.describe()).status, provider.charges]).toEqual(['completed', 1])
    })
  })
})

describe('a step that begins after the return has been recorded', () => {
  type Place = (ctx: WorkflowContext, code: () => Promise<void>) => unknown
  const PLACES = {
    "a signal's handler": (ctx, code) => ctx.onSignal('tip', code),
    "an update's handler": (ctx, code) => ctx.onUpdate('tip', code),
    'ctx.nonCancellable': (ctx, code) => ctx.nonCancellable(code),
  } satisfies Record<string, Place>
  const USES = {
    'is awaited': (_, charge) => charge(),
    'is wrapped': wrapped,
    'is not awaited': (_, charge) => void charge(),
    'is in a helper that is not awaited': (ctx, charge) => void wrapped(ctx, charge),
    'is not awaited by code that goes on': async (ctx, charge) => {
      void charge()
      await ctx.sleep('more', '10s')
    },
    'is not awaited by code that never ends': async (ctx, charge) => {
      void charge()
      await ctx.condition(() => false)
    },
    'outlasts cleanupTimeout': async (ctx, charge) => {
      await ctx.sleep('more', '39s')
      await charge()
    },
    'is wrapped after another step': (ctx, charge) =>
      charge().catch(async (cause: unknown) => {
        await ctx.step('note', () => {})
        throw new Error('the payment has failed', { cause })
      }),
    'has a catch': (_, charge) => charge().catch(String),
    'has a catch, and is not awaited': (_, charge) => void charge().then(String).catch(String),
    'is in Promise.allSettled, which is not awaited': (_, charge) => void Promise.allSettled([charge()]),
  } satisfies Record<string, Start>

  type Case = readonly [place: keyof typeof PLACES, use: keyof typeof USES]
  const UNHANDLED: Case[] = [
    ["a signal's handler", 'is wrapped'],
    ["a signal's handler", 'is not awaited'],
    ["a signal's handler", 'is in a helper that is not awaited'],
    ["a signal's handler", 'is not awaited by code that goes on'],
    ["a signal's handler", 'is not awaited by code that never ends'],
    ["a signal's handler", 'outlasts cleanupTimeout'],
    ["an update's handler", 'is not awaited'],
    ["an update's handler", 'is not awaited by code that goes on'],
    ['ctx.nonCancellable', 'is awaited'],
    ['ctx.nonCancellable', 'is not awaited'],
  ]

  function withLateStep(
    [place, use]: Case,
    { format = 10, ...shape }: Omit<Shape, 'busyMs'> & { format?: number },
    check: (run: Run<unknown, never>, scenario: Scenario, provider: Provider) => Promise<void>,
  ) {
    const start: Start = (ctx, charge) =>
      PLACES[place](ctx, async () => {
        await ctx.sleep('later', '21s')
        await USES[use](ctx, charge)
      })
    return withOrder(start, { busyMs: 1_000, ...shape }, async (scenario, provider) => {
      const { app, cluster } = scenario
      const withSignal = place === "a signal's handler" ? { withSignal: { name: 'tip' } } : {}
      const run = await startIn(format, scenario, () => app.start('order', undefined, { id: 'a', ...withSignal }))
      if (place === "an update's handler") void errorOf(run.update('tip'))
      await cluster.clock.sleep('70s')
      await check(run, scenario, provider)
    })
  }

  it.each(UNHANDLED)('makes the run stuck until it is retried, in %s, if it %s', (...which) =>
    withLateStep(which, {}, async (run, { hosts }, provider) => {
      expect((await run.describe()).status).toBe('stuck')
      expect(await stepsOf(run)).toContain('charge stuck')
      await hosts[0]!.restart()
      provider.isRepaired = true
      await run.retry()
      await untilEnded(run)
      expect([(await run.describe()).status, provider.charges]).toEqual(['completed', 1])
    }),
  )

  it.each<Case>([...UNHANDLED, ["a signal's handler", 'is wrapped after another step']])(
    "fails a run with onFailure: 'fail', in %s, if it %s",
    (...which) =>
      withLateStep(which, { onFailure: 'fail' }, async (run) => {
        await expect(run.result()).rejects.toThrow('declined')
        expect((await run.describe()).status).toBe('failed')
      }),
  )

  it('makes the function stuck if no retry can take the failure back', () =>
    withLateStep(["a signal's handler", 'is wrapped after another step'], {}, async (run) => {
      expect(await stepsOf(run)).toContain('function stuck')
    }))

  it('keeps the next round from beginning', () =>
    withLateStep(['ctx.nonCancellable', 'is not awaited'], { continues: true }, async (run, _, provider) => {
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge.*declined/)
      provider.isRepaired = true
      await run.retry()
      expect(await run.result()).toBe('done')
    }))

  it.each<[...Case, number]>([
    ["a signal's handler", 'has a catch', 10],
    ["a signal's handler", 'has a catch, and is not awaited', 10],
    ["a signal's handler", 'is in Promise.allSettled, which is not awaited', 10],
    // The sender of the update gets the failure.
    ["an update's handler", 'is wrapped', 10],
    ["a signal's handler", 'is wrapped', 9],
    ["a signal's handler", 'is not awaited', 9],
    ["a signal's handler", 'outlasts cleanupTimeout', 9],
  ])('lets the run complete, in %s, if it %s, in format %d', (place, use, format) =>
    withLateStep([place, use], { format }, async (run) => expect((await run.describe()).status).toBe('completed')),
  )
})

it('a failed child that is not awaited lets its parent complete', () => {
  const child = workflow('child', { onFailure: 'fail' }, () => Promise.reject(new NonRetryableError('no')))
  const parent = workflow('parent', async (ctx) => {
    void ctx.child(child, undefined)
    await ctx.sleep('pause', '10s')
    return 'done'
  })
  return withHost([parent, child], async ({ app }) => expect(await app.invoke(parent)).toBe('done'))
})

describe('while a return waits for a step that is not awaited', () => {
  const effects: string[] = []
  const slow = task('slow', { maxAttempts: 2, backoff: { initial: '1m' } }, ({ attempt }) => {
    if (attempt === 1) throw new Error('not yet')
  })
  const large = 'x'.repeat(600_000)
  const order = workflow('order', { shards: 1, output: z.string() }, async (ctx) => {
    ctx.onSignal('note', () => effects.push('handler'))
    void ctx.waitForSignal('paid').then(() => effects.push('wait'))
    void ctx.sleep('later', '10s').then(() => effects.push('sleep'))
    void ctx.run(slow)
    return large
  })

  it('its branches have ended, signals stay unread, and a replay keeps the result', () =>
    withHost(
      [order, slow],
      async ({ app, cluster, hosts }) => {
        const run = await app.start(order)
        await descriptionWhen(cluster, run, hasStep('slow', 'retrying'))
        await run.signal('note', 1)
        await run.signal('paid', 2)
        await hosts[0]!.restart()
        expect(await run.result()).toBe(large)
        expect(effects).toEqual([])
        expect((await run.describe()).unreadSignals).toMatchObject([{ name: 'note' }, { name: 'paid' }])
        await checkReplay(order, await run.journal())
      },
      PRODUCTION,
    ))

  const plain = workflow('plain', { shards: 1 }, async (ctx) => void ctx.run(slow))

  it('the run can be cancelled', () =>
    withHost([plain, slow], async ({ app, cluster }) => {
      const run = await app.start(plain)
      await descriptionWhen(cluster, run, hasStep('slow', 'retrying'))
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    }))
})
