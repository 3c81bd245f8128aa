/** A run that began before `finalize-upgrade` ends as it would have under 0.8.0, whatever its turns do. */
import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { NonRetryableError, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { FORMAT_OF_0_9 } from '../../../../../src/common/base/library.js'
import { setAppFormat } from '../../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, untilEnded, withHost } from '../fixtures.js'

const decline = (ctx: WorkflowContext) => ctx.step('charge', () => Promise.reject(new NonRetryableError('declined')))

it.each<[string, (ctx: WorkflowContext) => Promise<unknown>, unknown]>([
  ['reads the real clock', async (ctx) => Date.now() !== ctx.nowMs, true],
  ['draws raw bytes', async () => randomBytes(8).length, 8],
  [
    'waits for the clock to change',
    async () => {
      for (const startMs = Date.now(); Date.now() === startMs;);
      return 'changed'
    },
    'changed',
  ],
  [
    'leaves a wait open after a race',
    async (ctx) => {
      await Promise.race([ctx.waitForSignal('paid'), ctx.sleep('limit', '1s')])
      return ctx.step('cancel', () => 'unpaid')
    },
    'unpaid',
  ],
  ['returns before a step fails', async (ctx) => void decline(ctx), undefined],
  [
    'returns after a step has failed',
    async (ctx) => {
      void decline(ctx)
      await ctx.sleep('ship', '10s')
    },
    undefined,
  ],
])('a run completes if it %s, also in a later round', (_, pattern, expected) => {
  const order = workflow('order', { shards: 1 }, async (ctx, isNext: unknown) => {
    const result = await pattern(ctx)
    if (isNext) return result
    await ctx.waitForSignal('upgraded')
    return ctx.continueAsNew(true)
  })
  return withHost(
    [order],
    async ({ app, cluster, hosts }) => {
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      const run = await app.start('order')
      await descriptionWhen(cluster, run, hasStep('upgraded'))
      await setAppFormat(cluster, FORMAT_OF_0_9)
      await hosts[0]!.restart()
      await run.signal('upgraded')
      expect(await run.result()).toBe(expected)
      await untilEnded(run)
      expect((await run.describe()).status).toBe('completed')
    },
    PRODUCTION,
  )
})

it.each([
  ['before', FORMAT_OF_0_9 - 1, 'completed'],
  ['after', FORMAT_OF_0_9, 'stuck'],
])('the later descendants of a run that began %s the upgrade have its rules', (_, format, status) => {
  const token = workflow('token', { shards: 1 }, async (_ctx, bytes: number) => randomBytes(bytes).length)
  const tokens = workflow('tokens', { shards: 1 }, (ctx) => ctx.map(token, [1, 2]))
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    await ctx.waitForSignal('upgraded')
    return ctx.child(tokens, undefined)
  })
  return withHost(
    [order, tokens, token],
    async ({ app, cluster }) => {
      await setAppFormat(cluster, format)
      const run = await app.start('order')
      await descriptionWhen(cluster, run, hasStep('upgraded'))
      await setAppFormat(cluster, FORMAT_OF_0_9)
      await run.signal('upgraded')
      await cluster.clock.sleep('10s')
      expect((await run.describe()).status).toBe(status)
    },
    PRODUCTION,
  )
})
