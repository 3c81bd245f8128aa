import { expect } from 'vitest'
import { auction, packing, subscription } from '../../../../../docs/snippets/workflows/recipes.js'
import { type Occurrence, schedule, workflow } from '../../../../../src/app/index.js'
import { onSharedCluster, post } from './fixtures.js'

const pattern = onSharedCluster()

pattern('sleep-for-days: a monthly loop ends on a signal', async ({ cluster, app, host, crash, requests }) => {
  await host(subscription)
  const run = await app.start(subscription, { customer: 'ann', due: new Date(cluster.clock.nowMs()) })
  await cluster.skip('31d')
  await crash()
  await run.signal('unsubscribe')
  await run.result()
  expect(requests).toEqual(['bill ann', 'bill ann'])
})

pattern('sleep-for-days: a late charge does not postpone the next', async ({ cluster, app, host, requests }) => {
  await host(subscription)
  const run = await app.start(subscription, { customer: 'ann', due: new Date(cluster.clock.nowMs()) })
  await cluster.skip('40d')
  await cluster.skip('21d')
  await run.signal('unsubscribe')
  await run.result()
  expect(requests).toHaveLength(3)
})

pattern('timer-examples: a deadline may be centuries away', async ({ cluster, app, host }) => {
  await host(auction)
  const run = await app.start(auction, new Date('9999-12-31'))
  await cluster.clock.sleep('20s')
  await run.signal('move', new Date(cluster.clock.nowMs()))
  expect(await run.result()).toBe('close')
})

pattern('timer-examples: slow work sends a notice, and goes on', async ({ app, host, requests, seconds }) => {
  await host(packing)
  await app.invoke(packing)
  seconds.pack = 25
  expect(await app.invoke(packing, undefined, { timeout: '1m' })).toBe('pack')
  expect(requests).toEqual(['pack', 'pack', 'apologize'])
})

pattern('timer-examples: a signal moves a deadline', async ({ cluster, app, host, pass, crash, requests }) => {
  const after = (ms: number) => new Date(cluster.clock.nowMs() + ms)
  await host(auction)
  const run = await app.start(auction, after(3_000))
  const later = after(60_000)
  await run.signal('move', later)
  await crash()
  await pass(5)
  expect([await run.query('end'), requests]).toEqual([later, []])
  await run.signal('move', after(-1_000))
  await run.result()
  expect(requests).toEqual(['close'])
})

pattern('timer-progress: a query shows the progress', async ({ app, host, pass }) => {
  const main = workflow('main', async (ctx) => {
    let percent = 0
    ctx.publish('percent', () => percent)
    for (; percent < 100; percent += 25) await ctx.sleep('quarter', '2s')
  })
  await host(main)
  const run = await app.start(main)
  await pass(5)
  expect(await run.query('percent')).toBe(50)
  await run.result()
  expect(await run.query('percent')).toBe(100)
})

pattern(
  'nestjs-exchange-rates: a value is refreshed daily, and can always be read',
  async ({ cluster, app, host, crash, replies }) => {
    const main = workflow('main', async (ctx) => {
      ctx.publish('rate', await ctx.step('load', post('rate')))
      await ctx.sleep('tomorrow', new Date(new Date(ctx.nowMs).setUTCHours(36, 0, 0, 0)))
      return ctx.continueAsNew()
    })
    replies.rate = '1.1'
    await host(main)
    const run = await app.start(main)
    await crash()
    replies.rate = '1.2'
    expect(await run.query('rate')).toBe('1.1')
    await cluster.skip('37h')
    expect(await run.query('rate')).toBe('1.2')
  },
)

pattern('cron-workflows: a schedule starts a run each minute', async ({ host, pass, requests }) => {
  const main = workflow('main', (ctx, { scheduledAt }: Occurrence) => ctx.step('report', post(`${scheduledAt}`)))
  await host(main, schedule('reports', { cron: '* * * * *' }, main))
  await pass(125)
  expect(Number(requests[1]) - Number(requests[0])).toBe(60_000)
})
