import { describe, expect, it } from 'vitest'
import { entity, fn, graph, RetryAfter, workflow } from '../../../../src/app/index.js'
import { expensive } from '../../../support/cases.js'
import { PRODUCTION, withHost } from './fixtures.js'

type Due = number | '-1h' | Date

const ringing = workflow('flow', async (ctx, due: Due): Promise<void> => {
  await ctx.call(Alarm, ctx.runId).set(due)
  await ctx.waitForSignal('ring')
})
const Alarm = entity(
  'alarm',
  { initialState: () => ({}), events: {} },
  {
    commands: { set: (ctx, due: Due) => ctx.setTimer('ring', due) },
    timers: { ring: (ctx): void => ctx.send(ringing, ctx.id).signal('ring', true) },
  },
)

expensive(it).each<[string, object]>([
  ['ctx.sleep', workflow('flow', (ctx, due: Due) => ctx.sleep('nap', due))],
  ['ctx.waitForSignal', workflow('flow', (ctx, timeout: Due) => ctx.waitForSignal('never', { timeout }))],
  ['w.sleep', graph('flow', (w, due: Due) => w.sleep(due))],
  ['w.waitForSignal', graph('flow', (w, timeout: Due) => w.waitForSignal('never', { timeout }))],
  ['RetryAfter', fn('flow', ({ attempt }, due: Due) => attempt > 1 || Promise.reject(new RetryAfter(due)))],
  ['ctx.setTimer', ringing],
])('%s waits until a Date, and not at all for the past', async (_, flow) => {
  await withHost([flow, Alarm], async ({ app, cluster }) => {
    const dues: Due[] = [new Date(app.nowMs() + 4_000), new Date(0), -79_200_000, '-1h']
    const runs = await Promise.all(dues.map((due) => app.start('flow', due)))
    const statuses = () => Promise.all(runs.map(async (run) => (await run.describe()).status))
    await cluster.clock.sleep('3s')
    expect(await statuses()).toEqual(['running', 'completed', 'completed', 'completed'])
    await cluster.clock.sleep('2s')
    expect(await statuses()).not.toContain('running')
  })
})

describe('result()', () => {
  it('accepts a timeout of an hour', async () => {
    const flow = workflow('flow', async () => 1)
    await withHost([flow], async ({ app }) => expect(await app.invoke(flow, undefined, { timeout: '1h' })).toBe(1))
  })

  const bug = () => Promise.reject(new TypeError('a bug'))
  const sleepers = workflow('flow', (ctx) => Promise.all(Array.from({ length: 1_001 }, () => ctx.sleep('nap', 1))))

  expensive(it).each<[string, object, RegExp]>([
    ['the function keeps throwing', workflow('flow', bug), /its function failed: TypeError: a bug/],
    ['a step keeps throwing', workflow('flow', (ctx) => ctx.step('pay', bug)), /the step pay failed: TypeError: a bug/],
    ['too many steps are open', sleepers, /^STUCK: .*1001 open steps/],
  ])('says by its timeout that %s', (_, flow, cause) =>
    withHost(
      [flow],
      ({ app }) => expect(app.invoke('flow', null, { timeout: '2s' })).rejects.toThrow(cause),
      PRODUCTION,
    ),
  )
})
