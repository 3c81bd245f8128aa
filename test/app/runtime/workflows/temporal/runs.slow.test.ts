import { expect } from 'vitest'
import { importPages, importRow } from '../../../../../docs/snippets/workflows/recipes.js'
import { NonRetryableError, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { onSharedCluster, post } from './fixtures.js'

const pattern = onSharedCluster()

pattern('child-workflows: a parent collects the results of its children', async ({ app, host, crash }) => {
  const double = workflow('double', (ctx, n: number) => ctx.sleep('think', 1_000 * n).then(() => 2 * n))
  const main = workflow('main', (ctx) => Promise.all([3, 2].map((n) => ctx.child(double, n))))
  await host(main, double)
  const run = await app.start(main)
  await crash()
  expect(await run.result()).toEqual([6, 4])
})

pattern('continue-as-new: each round takes one page', async ({ app, host, requests, replies }) => {
  Object.assign(replies, { 'list 0': '[1]', 'list 1': '[2]', 'list 2': '[]' })
  await host(importPages, importRow)
  await app.invoke(importPages, 0)
  expect(requests).toEqual(['list 0', 'save 1', 'list 1', 'save 2', 'list 2'])
})

pattern(
  'batch-sliding-window: a window of runs stays full across rounds',
  async ({ app, host, pass, requests, seconds }) => {
    const item = workflow('item', async (ctx, n: number) => {
      await ctx.step('work', post(`item ${n}`))
      await ctx.send(batch, 'batch').signal('done', n)
    })
    const batch = workflow(
      'batch',
      async (ctx, { next, open }: { next: number; open: Set<number> }): Promise<number> => {
        ctx.onSignal('done', (n: number) => open.delete(n))
        if (next === 4) return ctx.condition(() => open.size === 0).then(() => next)
        await ctx.condition(() => open.size < 2)
        open.add(next)
        await ctx.send(item, `item-${next}`).start(next)
        return ctx.continueAsNew({ next: next + 1, open })
      },
    )
    Object.assign(seconds, { 'item 0': 8, 'item 1': 2, 'item 2': 3 })
    await host(batch, item)
    const run = await app.start(batch, { next: 0, open: new Set<number>() }, { id: 'batch' })
    await pass(4)
    expect(requests).toEqual(['item 0', 'item 1', 'item 2'])
    expect(await run.result()).toBe(4)
  },
)

pattern('mutex: the first signal starts the run', async ({ app, host, pass, requests }) => {
  const mailbox = workflow('mailbox', async (ctx) => {
    for (;;) await ctx.step('deliver', post(`deliver ${await ctx.waitForSignal<string>('message')}`))
  })
  await host(mailbox)
  for (const data of ['a', 'b'])
    await app.start(mailbox, undefined, { id: 'ann', withSignal: { name: 'message', data } })
  await pass(1)
  expect(requests).toEqual(['deliver a', 'deliver b'])
})

pattern('mutex: one run grants a lock to the others in turn', async ({ app, host, crash, requests }) => {
  const lock = workflow('lock', async (ctx): Promise<void> => {
    const holder = await ctx.waitForSignal<string>('acquire')
    await ctx.send(user, holder).signal('granted', undefined)
    await ctx.waitForSignal(`release-${holder}`, { timeout: '1m' })
    return ctx.continueAsNew()
  })
  const user = workflow('user', async (ctx) => {
    await ctx.send(lock, 'printer').start(undefined, { withSignal: { name: 'acquire', data: ctx.runId } })
    await ctx.waitForSignal('granted')
    await ctx.step('enter', post('enter'))
    await ctx.sleep('print', '2s')
    await ctx.step('leave', post('leave'))
    await ctx.send(lock, 'printer').signal(`release-${ctx.runId}`, undefined)
  })
  await host(lock, user)
  await Promise.all([app.invoke(user, undefined, { id: 'a' }), app.invoke(user, undefined, { id: 'b' }), crash()])
  expect(requests).toEqual(['enter', 'leave', 'enter', 'leave'])
})

pattern('snippets: a whole run is retried (workaround)', async ({ app, host }) => {
  const once = workflow('once', async (_, attempt: number) => {
    if (attempt < 3) throw new NonRetryableError('not yet')
    return attempt
  })
  const main = workflow('main', (ctx, attempt: number) =>
    ctx.child(once, attempt).catch(() => ctx.continueAsNew(attempt + 1)),
  )
  await host(main, once)
  expect(await app.invoke(main, 1)).toBe(3)
})

pattern('patching-api: only new runs take a patched path', async ({ app, host, pass, requests }) => {
  const release = (choose: (ctx: WorkflowContext<void>) => string) =>
    workflow('main', async (ctx) => {
      const channel = choose(ctx)
      await ctx.step(channel, post(channel))
      await ctx.sleep('pause', '3s')
      return channel
    })
  const server = await host(release(() => 'fax'))
  const old = await app.start('main')
  await pass(1)
  await server.restart({ modules: [release((ctx) => (ctx.patched('mail', ctx.runId) ? 'mail' : 'fax'))] })
  expect(await old.result()).toBe('fax')
  const patched = await app.start('main')
  await pass(1)
  const deprecated = release((ctx) => {
    ctx.deprecatePatch('mail')
    return 'mail'
  })
  await server.restart({ modules: [deprecated] })
  expect(await patched.result()).toBe('mail')
  expect(requests).toEqual(['fax', 'mail'])
})

pattern('worker-versioning: an open run stays on its version', async ({ app, host }) => {
  const release = (version: number) =>
    workflow('main', { version }, (ctx) => ctx.sleep(`pause ${version}`, '3s').then(() => version))
  const server = await host(release(1))
  const old = await app.start('main')
  await server.restart({ modules: [release(1), release(2)] })
  expect([await old.result(), await app.invoke('main')]).toEqual([1, 2])
})
