import { expect } from 'vitest'
import { quotes } from '../../../../../docs/snippets/workflows/recipes.js'
import { CancelledError, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { onSharedCluster, post } from './fixtures.js'

const pattern = onSharedCluster()

pattern(
  'activities-cancellation-heartbeating: a cancel aborts a request, and cleanup follows',
  async ({ app, host, pass, requests, seconds }) => {
    const main = workflow('main', async (ctx) => {
      try {
        await ctx.step('upload', post('upload'))
      } catch (error) {
        if (error instanceof CancelledError) await ctx.nonCancellable(() => ctx.step('discard', post('discard')))
        throw error
      }
    })
    seconds.upload = 60
    await host(main)
    const run = await app.start(main)
    await pass(1)
    await run.cancel()
    expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    expect(requests).toEqual(['upload', 'abort upload', 'discard'])
  },
)

pattern('activities-cancellation-heartbeating: the function cancels its own timer', async ({ app, host }) => {
  const main = workflow('main', (ctx) =>
    new Promise(
      (resolve) =>
        void ctx.race(
          () => ctx.sleep('long', '1d').catch(resolve),
          () => 'now',
        ),
    ).then((error) => error instanceof CancelledError),
  )
  await host(main)
  expect(await app.invoke(main)).toBe(true)
})

pattern(
  'activities-cancellation-heartbeating: several steps share one timeout',
  async ({ app, host, pass, requests, seconds }) => {
    seconds.slow = 60
    await host(quotes)
    expect(await app.invoke(quotes, ['a'])).toEqual(['a'])
    expect(await app.invoke(quotes, ['b', 'slow'], { timeout: '20s' })).toBeNull()
    await pass(1)
    expect(requests).toEqual(['a', 'b', 'slow', 'abort slow'])
  },
)

pattern(
  'activities-cancellation-heartbeating: a step belongs to the scope that has started it',
  async ({ app, host, seconds }) => {
    const main = workflow('main', async (ctx) => {
      const slow = ctx.step('slow', post('slow'))
      return [
        await ctx.race(
          () => slow,
          () => ctx.step('quick', post('quick')),
        ),
        await slow,
      ]
    })
    seconds.slow = 2
    await host(main)
    expect(await app.invoke(main)).toEqual(['quick', 'slow'])
  },
)

pattern(
  'activities-cancellation-heartbeating: shielded steps outlast a cancel',
  async ({ app, host, pass, requests, seconds }) => {
    const main = workflow('main', (ctx) =>
      ctx.nonCancellable(async () => {
        await ctx.step('debit', post('debit'))
        await ctx.step('credit', post('credit'))
      }),
    )
    seconds.debit = 3
    await host(main)
    const run = await app.start(main)
    await pass(1)
    await run.cancel()
    expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    expect(requests).toEqual(['debit', 'credit'])
  },
)

pattern(
  'activities-cancellation-heartbeating: a cancelled run still gives a value (workaround)',
  async ({ app, host, pass, seconds }) => {
    const main = workflow('main', async (ctx) => {
      ctx.publish('receipt', await ctx.nonCancellable(() => ctx.step('pay', post('pay'))))
    })
    seconds.pay = 3
    await host(main)
    const run = await app.start(main)
    await pass(1)
    await run.cancel()
    expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    expect(await run.query('receipt')).toBe('pay')
  },
)

pattern(
  'activities-cancellation-heartbeating: a cancel reaches code that uses callbacks',
  async ({ app, host, crash }) => {
    const main = workflow('main', (ctx) =>
      new Promise((resolve, reject) => void ctx.sleep('delay', '1h').then(resolve, reject)).catch((error) =>
        ctx.publish('reason', error.reason),
      ),
    )
    await host(main)
    const run = await app.start(main)
    await crash()
    await run.cancel()
    expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    expect(await run.query('reason')).toBe('cancel')
  },
)

pattern(
  'nexus-cancellation: a signal cancels a call of another workflow',
  async ({ app, host, pass, requests, seconds }) => {
    const render = workflow('render', (ctx) => ctx.step('render', post('render')))
    const main = workflow('main', (ctx) =>
      ctx.race(
        () => ctx.child(render, undefined),
        () => ctx.waitForSignal('stop'),
      ),
    )
    seconds.render = 60
    await host(main, render)
    const run = await app.start(main)
    await pass(1)
    await run.signal('stop', 'stopped')
    expect(await run.result()).toBe('stopped')
    await pass(1)
    expect(requests).toEqual(['render', 'abort render'])
  },
)
