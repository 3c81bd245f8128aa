import { expect, it } from 'vitest'
import { type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { descriptionWhen, withHost } from '../fixtures.js'

type Wait = (ctx: WorkflowContext, options: { timeout?: number }) => Promise<unknown>

function claimOf(wait: Wait, expires: (ctx: WorkflowContext) => boolean) {
  return workflow('claim', { shards: 1 }, async (ctx) => {
    if (expires(ctx)) return (await wait(ctx, { timeout: 10_000 })) ? 'approved' : 'expired'
    await wait(ctx, {})
    return 'approved'
  })
}

it.each<[string, Wait]>([
  ['a wait for a signal', (ctx, options) => ctx.waitForSignal('approve', options)],
  ['a condition', (ctx, options) => ctx.condition(() => false, options)],
])('%s whose timeout a deploy has removed does not pass for fulfilled, and a patch heals it', (_, wait) =>
  withHost([claimOf(wait, () => true)], async ({ app, cluster, hosts }) => {
    const run = await app.start('claim')
    await cluster.clock.sleep('1s')
    await hosts[0]!.restart({ modules: [claimOf(wait, () => false)] })
    expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^STUCK.*has timed out.*ctx.patched/)
    await hosts[0]!.restart({ modules: [claimOf(wait, (ctx) => !ctx.patched('no expiry', ctx.runId))] })
    expect((await descriptionWhen(cluster, run, ({ status }) => status === 'completed')).result).toBe('expired')
  }),
)
