import { describe, expect, it } from 'vitest'
import {
  graph,
  NonRetryableError,
  RejectedError,
  type StepOutcome,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, stepsOf, Wallet, withHost } from './fixtures.js'

/** Returns a step body that fails permanently until `heal` is called. */
function breakable() {
  let isHealed = false
  const body = () => {
    if (!isHealed) throw new NonRetryableError('down', { code: 'DOWN' })
    return 'up'
  }
  const heal = () => {
    isHealed = true
  }
  return { body, heal }
}

it('points to NonRetryableError if a function throws RejectedError', () => {
  const order = workflow('order', () => Promise.reject(new RejectedError('DECLINED')))
  return withHost([order], async ({ app }) => {
    const run = await app.start(order)
    expect(await errorOf(run.result())).toMatch(/^STUCK.*DECLINED; to fail the run, throw NonRetryableError/)
  })
})

describe('an uncaught failure of a step', () => {
  type Flaky = () => Promise<string>
  const repairable: [string, (ctx: WorkflowContext<void>, flaky: Flaky) => Promise<unknown>][] = [
    ['is awaited at once', (_, flaky) => flaky()],
    ['is part of Promise.all', async (ctx, flaky) => (await Promise.all([flaky(), ctx.sleep('nap', '1s')]))[0]],
    ['is part of Promise.any', (_, flaky) => Promise.any([flaky()])],
    [
      'is awaited after other steps',
      async (ctx, flaky) => {
        const promise = flaky()
        for (const _ of upTo(3)) await ctx.sleep('nap', 100)
        return promise
      },
    ],
  ]

  describe.each([
    ['with replay checks', {}],
    ['as in production', PRODUCTION],
  ])('%s', (_, options) => {
    it.each(repairable)('can be retried if the step %s', (_, handler) => {
      const { body, heal } = breakable()
      const order = workflow('order', (ctx) => handler(ctx, () => ctx.step('flaky', body)))
      return withHost(
        [order],
        async ({ app }) => {
          const run = await app.start(order)
          expect(await errorOf(run.result())).toMatch(/^STUCK.*flaky of .* is stuck: .*down/)
          heal()
          expect(await run.retry()).toBe(1)
          expect(await run.result()).toBe('up')
        },
        options,
      )
    })
  })

  it.each(repairable)('can be completed by hand if the step %s', (_, handler) => {
    const order = workflow('order', (ctx) => handler(ctx, () => ctx.step('flaky', breakable().body)))
    return withHost([order], async ({ app }) => {
      const run = await app.start(order)
      await errorOf(run.result())
      await run.complete('flaky', 'by hand')
      expect(await run.result()).toBe('by hand')
      expect((await run.journal()).turns.filter(({ outcome }) => outcome?.error)).toEqual([])
    })
  })

  const final: typeof repairable = [
    ['a step in finally', (ctx, flaky) => flaky().finally(() => ctx.step('clean up', () => {}))],
    [
      'a later step that depends on it',
      async (ctx, flaky) => {
        let next = 'confirm'
        const promise = flaky()
        promise.catch(() => (next = 'warn'))
        await ctx.sleep('nap', 100)
        await ctx.step(next, () => {})
        return promise
      },
    ],
    [
      'allSettled and a further step',
      async (ctx, flaky) => {
        const [result] = await Promise.allSettled([flaky(), ctx.sleep('nap', 100)])
        await ctx.step('report', () => {})
        if (result.status === 'rejected') throw result.reason
      },
    ],
  ]

  it.each(final)('is not taken back if it is thrown after %s', (_, handler) => {
    const { body, heal } = breakable()
    const order = workflow('order', (ctx) => handler(ctx, () => ctx.step('flaky', body)))
    return withHost([order], async ({ app }) => {
      const run = await app.start(order)
      await errorOf(run.result())
      heal()
      await run.retry()
      expect(await errorOf(run.result())).toMatch(/^STUCK.*flaky has failed, and the function has already acted on/)
      expect(await errorOf(run.retry('flaky'))).toMatch(/^(INVALID_STATE|UNKNOWN_NAME)/)
    })
  })

  it('repeats only the failed items of a map when it is retried', () => {
    const { body, heal } = breakable()
    const calls: number[] = []
    const item = workflow('item', { onFailure: 'fail' }, (ctx, value: number) =>
      ctx.step('work', () => {
        calls.push(value)
        return value === 2 ? body() : 'fine'
      }),
    )
    const batch = workflow('batch', async (ctx) => {
      const all = ctx.map(item, [1, 2], { concurrency: 1 })
      await ctx.sleep('nap', '2s')
      return all
    })
    return withHost([batch, item], async ({ app }) => {
      const run = await app.start(batch)
      await errorOf(run.result())
      heal()
      await run.retry()
      expect([await run.result(), calls]).toEqual([
        ['fine', 'up'],
        [1, 2, 2],
      ])
    })
  })

  it("fails the run under onFailure: 'fail', with the error of the step", () => {
    const order = workflow('order', { onFailure: 'fail' }, (ctx) => ctx.step('flaky', breakable().body))
    return withHost([order], async ({ app }) => {
      const run = await app.start(order)
      const details = { step: 'flaky', name: 'NonRetryableError', code: 'DOWN', message: 'down' }
      await expect(run.result()).rejects.toMatchObject({ code: 'FAILED', details })
      expect(await stepsOf(run)).toEqual(['function failed', 'flaky failed'])
    })
  })
})

describe('an error in the code of a function', () => {
  it('is retried ten times without undoing anything, and a deploy and a retry then continue the run', () => {
    const version = (isBroken: boolean) =>
      workflow('order', { onFailure: 'fail' }, async (ctx) => {
        const cents = await ctx
          .call(Wallet, 'ann')
          .add(5)
          .compensate((undo) => undo.call(Wallet, 'ann').add(-5))
        if (isBroken) throw new TypeError('a bug')
        return cents
      })
    return withHost(
      [version(true), Wallet],
      async ({ app, hosts }) => {
        const run = await app.start('order')
        expect(await errorOf(run.result({ timeout: '10m' }))).toMatch(/^STUCK.*function of .* TypeError: a bug/)
        expect((await run.describe()).steps[0]).toMatchObject({ failures: 10, failure: { name: 'TypeError' } })
        await hosts[0]!.restart({ modules: [version(false), Wallet] })
        await run.retry()
        expect([await run.result(), await app.entity(Wallet, 'ann').query('cents')]).toEqual([5, 5])
      },
      PRODUCTION,
    )
  })

  it('keeps the results of the inline steps that were running', () =>
    withHost([Wallet], async ({ app, cluster, addHost }) => {
      const state = { isBroken: true, calls: 0 }
      const order = workflow('order', async (ctx) => {
        const slow = ctx.step('slow', () => cluster.clock.sleep(2_000).then(() => ++state.calls))
        await ctx.sleep('nap', 100)
        if (state.isBroken) throw new Error('a bug')
        return slow
      })
      await addHost([order])
      const run = await app.start(order)
      await errorOf(run.result())
      state.isBroken = false
      await run.retry()
      expect([await run.result(), state.calls]).toEqual([1, 1])
    }))

  it('does not add up with earlier ones once the function has made progress', () => {
    const thrown = new Map<number, number>()
    const shaky = workflow('shaky', async (ctx) => {
      for (const round of upTo(4)) {
        await ctx.sleep('nap', 1)
        const count = thrown.get(round) ?? 0
        thrown.set(round, count + 1)
        if (count < 4) throw new Error('a hiccup')
      }
      return 'done'
    })
    return withHost(
      [shaky],
      async ({ app }) => expect(await app.invoke(shaky, undefined, { timeout: '5m' })).toBe('done'),
      PRODUCTION,
    )
  })
})

describe('compensations', () => {
  function saga() {
    const undone: unknown[] = []
    const note = task('note', (_, name: string, outcome: StepOutcome) => void undone.push([name, outcome]))
    return { undone, note }
  }

  it('run in reverse order after a NonRetryableError, and get the outcomes of their steps', () => {
    const { undone, note } = saga()
    const order = workflow('order', async (ctx) => {
      await ctx.step('first', () => 1).compensate((undo) => undo.run(note, 'first'))
      await ctx
        .call(Wallet, 'ann')
        .add(5)
        .compensate((undo) => undo.call(Wallet, 'ann').add(-5))
      await ctx.step('second', () => 2).compensate((undo) => undo.run(note, 'second'))
      throw new NonRetryableError('sold out', { code: 'SOLD_OUT' })
    })
    return withHost([order, note, Wallet], async ({ app }) => {
      await expect(app.invoke(order)).rejects.toMatchObject({ details: { step: 'function', code: 'SOLD_OUT' } })
      expect(undone).toEqual([
        ['second', { status: 'completed', value: 2 }],
        ['first', { status: 'completed', value: 1 }],
      ])
      expect(await app.entity(Wallet, 'ann').query('cents')).toBe(0)
    })
  })

  it('wait for an inline step that is running, after which no further step starts', () => {
    const { undone, note } = saga()
    return withHost([note], async ({ app, cluster, addHost }) => {
      const order = workflow('order', async (ctx) => {
        const charge = () => cluster.clock.sleep(3_000).then(() => 'paid')
        await ctx.step('charge', charge).compensate((undo) => undo.run(note, 'charge'))
        await ctx.step('ship', () => void undone.push('shipped'))
      })
      await addHost([order])
      const run = await app.start(order)
      await cluster.clock.sleep(1_000)
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(undone).toEqual([['charge', { status: 'completed', value: 'paid' }]])
    })
  })

  it('are skipped for an inline step that was still queued', () => {
    const { undone, note } = saga()
    return withHost([note], async ({ app, cluster, addHost }) => {
      const order = workflow('order', async (ctx) => {
        const others = upTo(100).map(() => ctx.step('busy', () => cluster.clock.sleep(3_000)))
        await Promise.all([...others, ctx.step('charge', () => 1).compensate((undo) => undo.run(note, 'charge'))])
      })
      await addHost([order])
      const run = await app.start(order)
      await cluster.clock.sleep(1_000)
      await run.cancel()
      await errorOf(run.result())
      expect(undone).toEqual([])
    })
  })

  it('run when the code of the function is gone', () => {
    const order = workflow('order', { cleanupTimeout: '20s' }, async (ctx) => {
      await ctx
        .call(Wallet, 'ann')
        .add(5)
        .compensate((undo) => undo.call(Wallet, 'ann').add(-5))
      await ctx.waitForSignal('never')
    })
    return withHost([order, Wallet], async ({ app, cluster, hosts }) => {
      const run = await app.start(order)
      await descriptionWhen(cluster, run, hasStep('never'))
      await hosts[0]!.restart({ modules: [graph('order', () => {}), Wallet] })
      await run.cancel()
      expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED.*finally blocks.*cleanupTimeout/)
      expect(await app.entity(Wallet, 'ann').query('cents')).toBe(0)
    })
  })

  it('undo each completed item of a map', () => {
    const pay = workflow('pay', (ctx, user: string) => ctx.call(Wallet, user).add(5))
    const refund = workflow('refund', (ctx, user: string) => ctx.call(Wallet, user).add(-4))
    const payroll = workflow('payroll', async (ctx) => {
      await ctx.map(pay, ['ann', 'bob']).compensate((undo) => undo.each(refund))
      throw new NonRetryableError('no')
    })
    return withHost([payroll, pay, refund, Wallet], async ({ app }) => {
      await errorOf(app.invoke(payroll))
      expect(await Promise.all(['ann', 'bob'].map((id) => app.entity(Wallet, id).query('cents')))).toEqual([1, 1])
    })
  })
})

describe('cancelling a function without compensations', () => {
  it.each(['cancel', 'terminate'] as const)('aborts its inline step on %s', (operation) => {
    let reason: unknown
    const waiter = workflow('waiter', (ctx) =>
      ctx.step('wait', ({ signal }) => {
        return new Promise((_, reject) => {
          signal.addEventListener('abort', () => {
            reason = signal.reason
            reject(reason)
          })
        })
      }),
    )
    return withHost([waiter], async ({ app, cluster }) => {
      const run = await app.start(waiter)
      await cluster.clock.sleep(100)
      await run[operation]()
      await cluster.clock.sleep(100)
      expect(reason).toMatchObject({ code: 'CANCELLED' })
    })
  })
})

describe('a parent', () => {
  it('learns that a failed function has had an effect, although that step has left its state', () => {
    const child = workflow('child', async (ctx) => {
      await ctx.call(Wallet, 'ann').add(5)
      throw new NonRetryableError('no')
    })
    const parent = graph('parent', (w) => w.child(child, undefined))
    return withHost([parent, child, Wallet], async ({ app }) => {
      const run = await app.start(parent)
      await errorOf(run.result())
      expect(await errorOf(run.retry('child'))).toMatch(/^INVALID_STATE.*would repeat wallet.add of child/)
    })
  })
})
