import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { replayOpenRuns } from '../../../../../src/platform/deploy/replay-check.js'
import { graphWhen, hasStep, ownerOf, PRODUCTION, withHost, workerOf } from '../fixtures.js'

function planOf(canPause: (ctx: WorkflowContext) => boolean, options: object = {}) {
  return workflow('plan', { shards: 1, ...options }, async (ctx) => {
    let isPaused = false
    if (canPause(ctx)) ctx.onSignal('pause', () => (isPaused = true))
    await ctx.sleep('month', '20s')
    return ctx.step('bill', () => (isPaused ? 0 : 10))
  })
}

const original = planOf(() => false)
const patched = planOf((ctx) => ctx.patched('pause'))
const pausable = planOf(() => true)

describe('the check before a deploy, for a run with a queued signal,', () => {
  const declaring = (signals: object) => planOf(() => false, { signals })

  it.each<[string, object, RegExp]>([
    ['accepts a new handler', pausable, /^$/],
    ['accepts a new default', declaring({ pause: z.object({ days: z.number().default(1) }) }), /^$/],
    ['reports a new required field', declaring({ pause: z.object({ days: z.number() }) }), /signal pause is invalid/],
    ['reports a renamed signal', declaring({ suspend: z.object({}) }), /signal pause.*does not declare/],
    ['reports a handler behind a patch', patched, /signal pause is behind a patch/],
  ])('%s', (_, release, expected) =>
    withHost([original], async ({ app, cluster }) => {
      const run = await app.start(original)
      await graphWhen(cluster, run, hasStep('month'))
      await run.signal('pause', {})
      const clock = { defer: queueMicrotask, monotonicMs: () => 0 }
      const { checked, diverged } = await replayOpenRuns({ db: cluster.db, app: 'test', clock }, [release], 'all')
      expect(checked).toBe(1)
      expect(diverged.map(({ difference }) => difference).join()).toMatch(expected)
    }),
  )
})

describe('a run that has acknowledged a signal whose handler is behind a patch', () => {
  it.each([
    ['while it sleeps', '1s'],
    ['when its bill is due', '30s'],
  ] as const)('stops until that patch is removed, if the code arrives %s', (_, delay) =>
    withHost(
      [ownerOf(original)],
      async ({ app, cluster, addHost }) => {
        const first = await addHost([workerOf(original)])
        const run = await app.start(original)
        await graphWhen(cluster, run, hasStep('month'))
        await first.close()
        await run.signal('pause')
        await cluster.clock.sleep(delay)
        const second = await addHost([workerOf(patched)])
        await cluster.clock.sleep('40s')
        expect(String((await run.graph()).nodes[0]!.error)).toMatch(/signal pause is behind a patch.*outside/)
        await second.restart({ modules: [workerOf(pausable)] })
        expect((await graphWhen(cluster, run, ({ status }) => status === 'completed')).result).toBe(0)
      },
      PRODUCTION,
    ),
  )
})
