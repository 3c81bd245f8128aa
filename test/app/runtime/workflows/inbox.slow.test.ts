import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { NonRetryableError, type Run, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { errorOf, take } from '../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, Wallet, withHost, workerOf } from './fixtures.js'
import { note, type Program, withProgram } from './program-fixtures.js'

describe('signals', () => {
  it.each<[string, Program]>([
    [
      'a handler and a wait',
      async (ctx) => {
        const items: unknown[] = []
        const paid = ctx.waitForSignal('pay')
        ctx.onSignal('add', (item) => items.push(item))
        await paid
        return items
      },
    ],
    [
      'ctx.race',
      async (ctx) => {
        const items: unknown[] = []
        for (;;) {
          const item = await ctx.race(
            () => ctx.waitForSignal('pay'),
            () => ctx.waitForSignal('add'),
          )
          if (item === undefined) return items
          items.push(item)
        }
      },
    ],
    [
      'Promise.race',
      async (ctx) => {
        const items: unknown[] = []
        for (const paid = ctx.waitForSignal('pay'); ;) {
          const item = await Promise.race([paid, ctx.waitForSignal('add')])
          if (item === undefined) return items
          items.push(item)
        }
      },
    ],
  ])('that come during a step reach %s in their order', (_, cart) =>
    withProgram(
      (ctx, world) => ctx.step('load', () => world.pause(2_000)).then(() => cart(ctx, world)),
      async ({ run }) => {
        for (const item of [1, 2, 3]) await run.signal('add', item)
        await run.signal('pay')
        await run.signal('add', 4)
        expect(await run.result()).toEqual([1, 2, 3])
        expect((await run.describe()).unreadSignals).toEqual([{ name: 'add', value: 4 }])
      },
    ),
  )

  it('keep their order if the turn that sets a handler is late', () => {
    const cart = workflow('cart', { shards: 1 }, async (ctx) => {
      const items: unknown[] = []
      const paid = ctx.waitForSignal('pay')
      await ctx.sleep('opening', '2s')
      ctx.onSignal('add', (item) => items.push(item))
      await paid
      return items
    })
    return withHost([ownerOf(cart)], async ({ app, cluster, addHost }) => {
      const worker = await addHost([workerOf(cart)])
      const run = await app.start(cart, undefined)
      await cluster.clock.sleep('1s')
      await worker.close()
      await cluster.clock.sleep('2s')
      for (const item of [1, 2]) await run.signal('add', item)
      await run.signal('pay')
      await addHost([workerOf(cart)])
      expect(await run.result()).toEqual([1, 2])
    })
  })

  it('are delivered before a timeout that is later than they are', () =>
    withProgram(
      async (ctx) => {
        await ctx.sleep('busy', '2s')
        let votes = 0
        ctx.onSignal('vote', () => votes++)
        const hasQuorum = await ctx.condition(() => votes === 5, { timeout: 0 })
        // A function that ended here would be offered the remaining signals in any case.
        return ctx.step('announce', () => hasQuorum)
      },
      async ({ run }) => {
        for (let vote = 0; vote < 5; vote++) await run.signal('vote')
        expect(await run.result()).toBe(true)
      },
    ))

  it.each([9, 10])('are delivered before a later timeout also if they are updates, in format %d', (format) =>
    withProgram(
      async (ctx) => {
        await ctx.sleep('busy', '2s')
        let votes = 0
        ctx.onUpdate('vote', () => votes++)
        const hasQuorum = await ctx.condition(() => votes === 5, { timeout: 0 })
        return ctx.step('announce', () => hasQuorum)
      },
      async ({ run }) => {
        await Promise.all([1, 2, 3, 4, 5].map(() => run.update('vote', undefined)))
        expect(await run.result()).toBe(true)
      },
      { format },
    ),
  )

  it('without data do not look like a timeout', () =>
    withProgram(
      async (ctx) => {
        while (!(await ctx.waitForSignal('unsubscribe', { timeout: '30d' }))) await ctx.run(note, 'bill')
      },
      async ({ run, effects }) => {
        await run.signal('unsubscribe')
        await run.result()
        expect(effects).toEqual([])
      },
    ))

  it('that answer a question cannot answer the next one', () =>
    withProgram(
      async (ctx) => {
        for (const question of ['refund 1', 'refund 2']) {
          await ctx.waitForSignal('approve', { question })
          await ctx.run(note, question)
        }
      },
      async ({ run, effects, pause }) => {
        const click = (question?: string) => errorOf(run.signal('approve', true, { question }))
        const refused = expect.stringMatching(/^NOT_WAITING/)
        expect(await Promise.all(['refund 2', undefined, 'refund 1', 'refund 1'].map(click))).toEqual([
          refused,
          refused,
          'no error',
          refused,
        ])
        await pause(1_000)
        expect([await click('refund 1'), effects]).toEqual([refused, ['refund 1']])
      },
    ))
})

describe('a handler', () => {
  it('finishes after the return, and can take a lock with a condition', () =>
    withProgram(
      async (ctx) => {
        let isLocked = false
        ctx.onSignal('job', async (job: number) => {
          await ctx.condition(() => !isLocked)
          isLocked = true
          await ctx.run(note, `start ${job}`)
          await ctx.sleep('work', 300)
          await ctx.run(note, `end ${job}`)
          isLocked = false
        })
        await ctx.waitForSignal('close')
      },
      async ({ run, effects, pause }) => {
        for (const job of [1, 2, 3]) await run.signal('job', job)
        await run.signal('close')
        await pause(2_000)
        expect(effects.join()).toBe('start 1,end 1,start 2,end 2,start 3,end 3')
        expect((await run.describe()).status).toBe('completed')
      },
    ))

  it('that is removed leaves later signals to a wait', () =>
    withProgram(
      async (ctx) => {
        await new Promise<void>((resolve) => {
          const remove: () => void = ctx.onSignal('go', () => resolve(remove()))
        })
        return ctx.waitForSignal('go')
      },
      async ({ run }) => {
        await Promise.all([run.signal('go', 1), run.signal('go', 2)])
        expect(await run.result()).toBe(2)
      },
    ))

  it.each<[string, (ctx: WorkflowContext) => unknown, RegExp]>([
    ['has a bug', () => JSON.parse('{'), /^STUCK.*JSON/],
    ['fails on purpose', () => Promise.reject(new NonRetryableError('no')), /^FAILED.*no$/],
    ['is still running at continueAsNew', (ctx) => ctx.sleep('slow', '1d'), /^STUCK.*allHandlersFinished/],
  ])('stops the run if it %s', (_, handler, expected) =>
    withProgram(
      async (ctx) => {
        ctx.onSignal('go', () => handler(ctx))
        await ctx.sleep('round', '2s')
        return ctx.continueAsNew(null)
      },
      async ({ run }) => {
        await run.signal('go')
        expect(await errorOf(run.result())).toMatch(expected)
      },
    ),
  )
})

describe('updates and published values', () => {
  const schemas = {
    signals: { tip: z.number(), close: z.void() },
    updates: { add: { input: z.number(), output: z.number() }, hang: {} },
    published: { total: z.number() },
  }
  const tab = workflow('tab', { shards: 1, ...schemas }, async (ctx, total: number) => {
    let isClosed = false
    const opening = total
    ctx.publish('total', () => total)
    ctx.onSignal('tip', (cents) => (total += cents))
    ctx.onSignal('close', () => (isClosed = true))
    ctx.onUpdate('hang', () => ctx.condition(() => false))
    ctx.onUpdate('add', async (cents) => {
      if (cents === 0) throw new TypeError('a bug')
      await ctx.call(Wallet, 'bar').add(cents)
      total += cents
      return total
    })
    await ctx.condition(() => isClosed || (total > opening + 2 && ctx.allHandlersFinished))
    return isClosed ? total : ctx.continueAsNew(total)
  })
  const start = ({ app }: Scenario) => app.start(tab, 0)
  const withTab = (body: (run: Awaited<ReturnType<typeof start>>, scenario: Scenario) => Promise<void>) =>
    withHost([tab, Wallet], async (scenario) => body(await start(scenario), scenario), PRODUCTION)

  it('give each sender its own answer, once, across rounds and a crash', () =>
    withTab(async (run, { hosts }) => {
      const sendAll = () =>
        Promise.all([...'abcdefghij'].map((idempotencyKey) => run.update('add', 1, { idempotencyKey })))
      const answers = await sendAll()
      expectTypeOf(answers).toEqualTypeOf<number[]>()
      expect(answers).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
      await hosts[0]!.restart()
      expect([await sendAll(), await run.query('total')]).toEqual([answers, 10])
    }))

  it('harm only the sender of a bad update', () =>
    withTab(async (run) => {
      expect(await errorOf(run.update('add', -5))).toMatch(/^NO_FUNDS/)
      expect(await errorOf(run.update('add', 0))).toMatch(/^FAILED.*a bug/)
      // @ts-expect-error The schema wants a number.
      expect(await errorOf(run.update('add', 'one'))).toMatch(/^INVALID_ARGUMENT/)
      // @ts-expect-error The update is not declared.
      expect(await errorOf(run.update('ad', 1))).toMatch(/^UNKNOWN_NAME/)
      // @ts-expect-error The value is not declared.
      expect(await errorOf(run.query('sum'))).toMatch(/^UNKNOWN_NAME/)
      expect(await run.update('add', 1)).toBe(1)
    }))

  it.each<[string, (run: Run) => Promise<void>, RegExp]>([
    ['returns', (run) => run.signal('close'), /^FINISHED.*without finishing the handler/],
    ['is cancelled', (run) => run.cancel(), /^CANCELLED/],
    ['is terminated', (run) => run.terminate(), /^FINISHED/],
    ['takes too long', async () => {}, /^OUTCOME_UNKNOWN/],
  ])('tell a waiting sender if the run %s', (_, end, expected) =>
    withTab(async (run, { cluster }) => {
      const error = errorOf(run.update('hang', undefined, { timeout: '2s' }))
      await cluster.clock.sleep('1s')
      await end(run)
      expect(await error).toMatch(expected)
    }),
  )

  it('show the signals that were sent before a query', () =>
    withTab(async (run) => {
      expect(await run.query('total')).toBe(0)
      await Promise.all(Array.from({ length: 20 }, () => run.signal('tip', 1)))
      expect(await run.query('total')).toBe(20)
    }))

  it('can be watched through a crash until the run ends, and read afterwards', () =>
    withTab(async (run, { cluster, hosts }) => {
      const seen = take(9, run.watch('total'))
      for (const cents of [1, 0, 5]) {
        await cluster.clock.sleep('3s')
        await run.signal('tip', cents)
        if (cents === 0) await hosts[0]!.restart()
      }
      await run.signal('close')
      expect([await seen, await run.query('total')]).toEqual([[0, 1, 6], 6])
    }))
})
