import { expect } from 'vitest'
import { z } from 'zod'
import { claim, licences, payment } from '../../../../../docs/snippets/workflows/recipes.js'
import { NonRetryableError, workflow } from '../../../../../src/app/index.js'
import { errorOf, take } from '../../entities/fixtures.js'
import { onSharedCluster, post } from './fixtures.js'

const pattern = onSharedCluster()

pattern('signals-queries: a signal or a cancel ends a wait for a condition', async ({ app, host, crash }) => {
  const main = workflow('main', async (ctx) => {
    let gate = 'closed'
    ctx.publish('gate', () => gate)
    ctx.onSignal('open', () => {
      gate = 'open'
    })
    await ctx.condition(() => gate === 'open')
  })
  await host(main)
  const [opened, cancelled] = await Promise.all([app.start(main), app.start(main)])
  expect(await opened.query('gate')).toBe('closed')
  await crash()
  await Promise.all([opened.signal('open'), cancelled.cancel(), opened.result()])
  expect(await opened.query('gate')).toBe('open')
  expect(await errorOf(cancelled.result())).toMatch(/^CANCELLED/)
})

pattern('state: a query takes an argument (workaround)', async ({ app, host, crash }) => {
  const main = workflow('main', { published: { stock: z.map(z.string(), z.number()) } }, async (ctx) => {
    const stock = new Map<string, number>()
    ctx.publish('stock', () => stock)
    ctx.onSignal('count', ([item, count]: [string, number]) => stock.set(item, count))
    await ctx.condition(() => false)
  })
  await host(main)
  const run = await app.start(main)
  await run.signal('count', ['pen', 3])
  await crash()
  await run.signal('count', ['ink', 1])
  expect((await run.query('stock'))?.get('pen')).toBe(3)
})

pattern('query-subscriptions: a client follows a value', async ({ app, host, crash }) => {
  const main = workflow('main', async (ctx) => {
    for (const floor of [1, 2, 3]) {
      ctx.publish('floor', floor)
      await ctx.sleep('climb', '5s')
    }
  })
  await host(main)
  const run = await app.start(main)
  const [floors] = await Promise.all([take(9, run.watch('floor')), crash()])
  expect(floors).toEqual([1, 2, 3])
})

pattern('expense: the first verdict counts, and silence expires', async ({ cluster, app, host, crash, requests }) => {
  await host(claim)
  const runs = await Promise.all([app.start(claim, 'a'), app.start(claim, 'b'), app.start(claim, 'c')])
  await crash()
  await runs[0].signal('approve')
  await Promise.allSettled([runs[1].signal('reject'), runs[1].signal('approve')])
  await cluster.skip('4d')
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual(['approved', 'rejected', 'expired'])
  expect(requests).toEqual(['pay a'])
})

pattern(
  'nextjs-ecommerce-oneclick: a purchase can be taken back for five seconds',
  async ({ app, host, crash, requests }) => {
    const main = workflow('main', async (ctx, item: string) => {
      if (await ctx.waitForSignal('undo', { timeout: '5s' })) return
      await ctx.step('buy', post(item))
    })
    await host(main)
    const [kept, undone] = await Promise.all([app.start(main, 'pen'), app.start(main, 'ink')])
    await Promise.all([undone.signal('undo'), crash(), kept.result(), undone.result()])
    expect(requests).toEqual(['pen'])
    expect(await errorOf(kept.signal('undo'))).toMatch(/^FINISHED/)
  },
)

pattern(
  'food-delivery: each stage has a deadline, after which the order is refunded',
  async ({ app, host, crash, requests }) => {
    const main = workflow('main', async (ctx) => {
      let stage = 'paid'
      ctx.onSignal('reached', (next: string) => {
        stage = next
      })
      for (const awaited of ['collected', 'delivered']) {
        if (await ctx.condition(() => stage === awaited, { timeout: '5s' })) continue
        await ctx.step('refund', post(`refund when ${stage}`))
        throw new NonRetryableError(`never ${awaited}`)
      }
    })
    await host(main)
    const [served, lost] = await Promise.all([app.start(main), app.start(main)])
    for (const run of [lost, served]) await run.signal('reached', 'collected')
    await Promise.all([served.signal('reached', 'delivered'), served.result(), crash()])
    expect(await errorOf(lost.result())).toMatch(/^FAILED.*never delivered/)
    expect(requests).toEqual(['refund when collected'])
  },
)

pattern('message-passing: an update is validated, and answered', async ({ app, host, crash }) => {
  const updates = { add: { input: z.number().positive() }, close: {} }
  const main = workflow('main', { updates }, async (ctx) => {
    let total = 0
    ctx.onUpdate('add', (cents) => (total += cents))
    await new Promise((resolve) => ctx.onUpdate('close', resolve))
    return total
  })
  await host(main)
  const run = await app.start(main)
  expect(await run.update('add', 2)).toBe(2)
  expect(await errorOf(run.update('add', -1))).toMatch(/^INVALID/)
  await crash()
  expect([await run.update('add', 3), await run.update('close'), await run.result()]).toEqual([5, undefined, 5])
})

pattern('message-passing: handlers that use steps take turns', async ({ app, host, pass, requests, seconds }) => {
  seconds['activate ann'] = 2
  await host(licences)
  const run = await app.start(licences, 1)
  const first = run.update('assign', 'ann')
  await pass(1)
  expect(await errorOf(run.update('assign', 'bob'))).toMatch(/^NONE_LEFT/)
  await first
  expect(requests).toEqual(['activate ann'])
})

pattern('message-passing: a conversation keeps its updates across rounds', async ({ app, host, seconds }) => {
  const main = workflow('main', async (ctx, history: string[]) => {
    const { length } = history
    ctx.onUpdate('say', async (text: string) => history.push(await ctx.step('answer', post(text))))
    await ctx.condition(() => history.length > length && ctx.allHandlersFinished)
    return ctx.continueAsNew(history)
  })
  Object.assign(seconds, { a: 1, b: 2 })
  await host(main)
  const run = await app.start(main, [])
  expect(await Promise.all([run.update('say', 'a'), run.update('say', 'b')])).toEqual([1, 2])
  expect(await run.update('say', 'c')).toBe(3)
})

pattern(
  'early-return: the caller gets an answer before the run ends',
  async ({ cluster, app, host, requests, seconds }) => {
    seconds.authorize = 1
    await host(payment)
    const run = await app.start(payment)
    expect(await run.update('authorization')).toBe('authorize')
    expect(requests).toEqual(['authorize'])
    await cluster.skip('25h')
    expect(await run.result()).toBe('capture')
  },
)

pattern('nexus-messaging: a run updates another run', async ({ app, host, requests }) => {
  const main = workflow('main', async (ctx) => {
    await ctx.send(licences, 'office').start(1)
    await ctx.step('assign', { subject: 'ann' }, async ({ app, idempotencyKey, attempt }) => {
      await app.getRun(licences, 'office').update('assign', 'ann', { idempotencyKey })
      if (attempt === 1) throw new Error('the answer was lost')
    })
  })
  await host(main, licences)
  await app.invoke(main)
  expect(requests).toEqual(['activate ann'])
})
