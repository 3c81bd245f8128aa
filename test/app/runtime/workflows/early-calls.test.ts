// The calls of one process reach a run in order, but a call that waits for its run must not hold up that run's start.
import { expect, it } from 'vitest'
import { type Run, workflow } from '../../../../src/app/index.js'
import { expensive } from '../../../support/cases.js'
import { scenario } from '../entities/fixtures.js'

const tab = workflow('tab', { shards: 1 }, async (ctx) => {
  ctx.onUpdate('add', () => 'added')
  return [await ctx.waitForSignal('order'), await ctx.waitForSignal('order')]
})

expensive(it).each<[string, (run: Run) => Promise<unknown>]>([
  ['a signal', (run) => run.signal('order', 'tea')],
  ['an update', (run) => run.update('add')],
  ['a cancellation', (run) => run.cancel()],
  ['a termination', (run) => run.terminate()],
])('%s reaches the run that its own process starts a little later', (_, send) =>
  scenario({ modules: [tab] }, async ({ app, cluster }) => {
    const beganMs = cluster.clock.nowMs()
    const sent = send(app.getRun(tab, 'a'))
    await cluster.clock.sleep(200)
    await Promise.all([sent, app.start(tab, undefined, { id: 'a' })])
    expect(cluster.clock.nowMs() - beganMs).toBeLessThan(1_000)
  }),
)

it('the signals that a start has overtaken keep their order', () =>
  scenario({ modules: [tab] }, async ({ app }) => {
    const run = app.getRun(tab, 'a')
    await Promise.all([run.signal('order', 'tea'), app.start(tab, undefined, { id: 'a' }), run.signal('order', 'cake')])
    expect(await run.result()).toEqual(['tea', 'cake'])
  }))
