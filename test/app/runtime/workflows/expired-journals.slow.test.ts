import { describe, expect, it } from 'vitest'
import { type Run, workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, keysUnder, PRODUCTION, withHost } from './fixtures.js'

const JOURNALS = keys.index({ app: 'test', type: 'long', number: 0 }, 'journal')

/** Its rows do not fit into one batch of deletes, so retention erases the run in a later pass than its journal. */
const long = workflow('long', { shards: 1, retention: '1s' }, async (ctx, steps: number) => {
  for (let step = 0; step < steps; step++) await ctx.step('work', () => step)
  await ctx.waitForSignal('end')
})

function whileBeingErased(body: (run: Run) => Promise<void>): Promise<void> {
  return withHost(
    [long],
    async ({ app, cluster }) => {
      const run: Run = await app.start('long', 1_000)
      await run.signal('end')
      await run.result()
      while ((await keysUnder(cluster, JOURNALS)).length > 0) await cluster.clock.sleep(100)
      await body(run)
    },
    { ...PRODUCTION, limits: { timerIndexPeriodMs: 2_000 } },
  )
}

describe('while retention erases a long run', () => {
  it('its graph is still shown, but the calls that need its journal do not find it', () =>
    whileBeingErased(async (run) => {
      expect(await errorOf(run.journal())).toMatch(/^NOT_FOUND/)
      expect(await errorOf(run.restart())).toMatch(/^NOT_FOUND/)
      expect(await run.describe()).toMatchObject({ status: 'completed' })
    }))
})

it('a missing journal row of an open run is reported as lost', () =>
  withHost(
    [long],
    async ({ app, cluster }) => {
      const run: Run = await app.start('long', 1)
      await descriptionWhen(cluster, run, hasStep('end'))
      const [key] = await keysUnder(cluster, JOURNALS)
      const row = await cluster.db.get(key!)
      await cluster.db.delete(key!)
      expect(await errorOf(run.journal())).toMatch(/^DATA_LOSS/)
      await cluster.db.put(key!, row)
    },
    PRODUCTION,
  ))
