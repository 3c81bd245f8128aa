import { describe, expect, it } from 'vitest'
import { type Run, workflow } from '../../../../src/app/index.js'
import { take } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, type Scenario, withHost } from './fixtures.js'

/** Runs three rounds. The second has a bug in its first turn, which is fixed before the last of its restarts. */
function withRestartedRound(restarts: number, body: (run: Run) => Promise<void>): Promise<void> {
  let hasBug = true
  const chat = workflow('chat', { shards: 1 }, async (ctx, round: number) => {
    if (round === 1 && hasBug) throw new TypeError('on purpose')
    await ctx.step('answer', ({ write }) => write(round))
    await ctx.waitForSignal('next')
    return ctx.continueAsNew(round + 1)
  })
  const drive = async ({ app, cluster }: Scenario) => {
    const run: Run = await app.start('chat', 0)
    await run.signal('next')
    for (let left = restarts; left > 0; left--) {
      await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
      hasBug = left > 1
      await run.restart()
    }
    await run.signal('next')
    await descriptionWhen(cluster, run, (graph) => graph.round === 2 && hasStep('next')(graph))
    await cluster.clock.sleep(1_000)
    await body(run)
  }
  return withHost([chat], drive, { ...PRODUCTION, limits: { snapshotAfterBytes: 1 } })
}

describe.each([1, 2])('a round that had %i restarts before its first turn', (restarts) => {
  it('does not cause recent output to be erased', () =>
    withRestartedRound(restarts, async (run) => {
      await run.cancel()
      const events = await take(Number.POSITIVE_INFINITY, run.output())
      expect(events.map(({ step }) => step)).toEqual(['answer', 'answer@1', 'answer@2'])
    }))

  it('does not cause recent history to be erased', () =>
    withRestartedRound(restarts, async (run) => {
      const [first] = await run.history()
      expect(first).toMatchObject({ type: 'started' })
    }))
})
