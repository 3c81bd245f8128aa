/** `run.complete` ends a sleep as if its deadline had come. The hosts of these tests check each turn against a replay. */
import { describe, expect, it } from 'vitest'
import { graph, task, workflow } from '../../../../src/app/index.js'
import { APP_FORMAT } from '../../../../src/common/base/library.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf, setAppFormat } from '../entities/fixtures.js'
import { withFlow } from './delays/fixtures.js'
import { startIn, withHost } from './fixtures.js'

const DAY_MS = 86_400_000

const dunning = workflow('dunning', { shards: 1 }, async (ctx) => {
  const seen: string[] = []
  ctx.onSignal('note', (text: string) => void seen.push(text))
  const startMs = ctx.nowMs
  for (const _ of [1, 2]) {
    await ctx.sleep('grace', '3d')
    seen.push(`day ${Math.floor((ctx.nowMs - startMs) / DAY_MS)}`)
    await ctx.step('charge', () => {})
  }
  return seen
})

const charge = task('charge', (_, note: unknown) => note)
const delayed = graph('delayed', { shards: 1 }, (w) => {
  const note = w.waitForSignal('note')
  return w.after(w.after(note).sleep('3d')).run(charge, note)
})

describe.each([APP_FORMAT, 9])('a function that began in format %d', (format) => {
  it('goes on at once, between the signals before and after, and sleeps its full time the next time', () =>
    withHost([dunning], async (scenario) => {
      const { app, cluster, hosts } = scenario
      const run = await startIn(format, scenario, () => app.start(dunning))
      await cluster.clock.sleep('1s')
      await run.signal('note', 'before')
      await run.complete('grace')
      await run.signal('note', 'after')
      await cluster.clock.sleep('1s')
      await hosts[0]!.restart()
      await cluster.skip('73h')
      expect(await run.result()).toEqual(['before', 'day 0', 'after', 'day 3'])
      expect((await run.history()).filter(({ type }) => type === 'woken')).toMatchObject([{ step: 'grace' }])
      await checkReplay(dunning, await run.journal())
    }))
})

it('puts the end of a sleep before a later signal, also if no worker is there to take either', () =>
  withFlow(
    async (ctx) => {
      const seen: string[] = []
      ctx.onSignal('note', () => void seen.push('note'))
      await ctx.sleep('grace', '3d')
      seen.push('awake')
      await ctx.sleep('rest', '1m')
      return seen
    },
    async ({ app, cluster, worker, addWorker }) => {
      const run = await app.start('flow')
      await cluster.clock.sleep('1s')
      await worker.close()
      await run.complete('grace')
      await cluster.clock.sleep('1s')
      await run.signal('note')
      await addWorker()
      expect(await run.result({ timeout: '5m' })).toEqual(['awake', 'note'])
    },
  ))

it('ends the sleep of a graph, but not before it has begun', () =>
  withHost([delayed, charge], async ({ app }) => {
    const run = await app.start(delayed)
    const { name } = (await run.describe()).steps.find(({ type }) => type === 'timer')!
    expect(await errorOf(run.complete(name))).toMatch(/^INVALID_STATE.*has not begun/)
    expect(await errorOf(run.complete('note'))).toMatch(/note of .* is a wait; send what it waits for/)
    await run.signal('note', 'paid')
    await run.complete(name)
    expect(await run.result()).toBe('paid')
    expect(await errorOf(run.complete(name))).toMatch(/^FINISHED/)
  }))

it('refuses a result and a retry, and never ends the next sleep of the same name', () =>
  withHost([dunning], async ({ app, cluster }) => {
    const run = await app.start(dunning)
    await cluster.clock.sleep('1s')
    expect(await errorOf(run.complete('grace', true))).toMatch(/^INVALID_STATE.*has no result/)
    expect(await errorOf(run.retry('grace'))).toMatch(/is a sleep; use complete/)
    expect(await errorOf(run.complete('graze'))).toMatch(/^UNKNOWN_NAME.*grace/)
    await run.complete('grace')
    await cluster.clock.sleep('1s')
    expect(await errorOf(run.complete('grace'))).toMatch(/^(UNKNOWN_NAME|INVALID_STATE)/)
    const { name } = (await run.describe()).steps.find(({ dueAt }) => dueAt !== undefined)!
    expect(await app.listRuns({ workflow: 'dunning', status: 'running' }).complete(name)).toBe(1)
    expect(await run.result()).toEqual(['day 0', 'day 0'])
  }))

it('stores nothing that a host of 0.8.0 cannot read until the upgrade is finalized', () =>
  withHost([dunning], async ({ app, cluster }) => {
    await setAppFormat(cluster, 9)
    const run = await app.start(dunning)
    await cluster.clock.sleep('1s')
    expect(await errorOf(run.complete('grace'))).toMatch(/^INVALID_STATE.*finalize-upgrade/)
    expect((await run.history()).map(({ type }) => type)).not.toContain('woken')
  }))
