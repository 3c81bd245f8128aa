import { expect, it } from 'vitest'
import { task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { PRODUCTION, withHost } from './fixtures.js'

const STEPS = 600
const MESSAGE = `${'the provider has refused the request; '.repeat(5)}rate limit`

class ProviderError extends Error {
  readonly retry = { afterMs: 5, reason: 'busy'.repeat(50) }
}

const refuse = () => Promise.reject(new ProviderError(MESSAGE))
const send = task('send', { maxAttempts: 1 }, refuse)
const isIntact = (error: unknown) =>
  error instanceof ProviderError && error.message === MESSAGE && error.retry.afterMs === 5

it.each<[string, (ctx: WorkflowContext) => Promise<never>]>([
  ['tasks', (ctx) => ctx.run(send)],
  ['inline steps', (ctx) => ctx.step('send', { maxAttempts: 1 }, refuse)],
])('hundreds of %s that fail at once keep their errors, also in a replay', (_, step) => {
  const mailing = workflow('mailing', { shards: 1 }, async (ctx) => {
    const verdicts = await Promise.all(Array.from({ length: STEPS }, () => step(ctx).catch(isIntact)))
    ctx.publish('intact', verdicts.filter(Boolean).length)
    await ctx.waitForSignal('end')
    return verdicts.filter(Boolean).length
  })
  return withHost(
    [mailing, send],
    async ({ app, cluster, hosts }) => {
      const run = await app.start(mailing)
      await cluster.clock.sleep('10s')
      expect(await run.query('intact')).toBe(STEPS)
      await hosts[0]!.restart()
      await run.signal('end')
      expect(await run.result()).toBe(STEPS)
    },
    PRODUCTION,
  )
})
