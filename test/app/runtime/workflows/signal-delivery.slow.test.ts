import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { graph, task, workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { untilEnded, withHost } from './fixtures.js'
import { note, type Program, withProgram } from './program-fixtures.js'

const echo = task('echo', (_, value: unknown) => value)
const ITEMS = Array.from({ length: 30 }, (_, item) => item)

describe.each([
  [
    'a function',
    (options: object) =>
      workflow('ask', { shards: 1, ...options }, (ctx) => ctx.waitForSignal('go', { timeout: '1d' })),
  ],
  [
    'a graph',
    (options: object) =>
      graph('ask', { shards: 1, ...options }, (w) => w.run(echo, w.optional(w.waitForSignal('go', { timeout: '1d' })))),
  ],
])('a wait with a timeout in %s', (_, define) => {
  it.each([
    [true, 'no data', undefined, {}],
    [true, 'null', null, {}],
    [false, 'false', false, {}],
    [null, 'a null that its schema declares', null, { signals: { go: z.boolean().nullable() } }],
  ])('gives %s for %s', (expected, _data, data, options) =>
    withHost([define(options), echo], async ({ app }) => {
      const run = await app.start('ask')
      await run.signal('go', data, { idempotencyKey: 'once' })
      await run.signal('go', data, { idempotencyKey: 'once' })
      expect(await run.result()).toBe(expected)
    }),
  )

  it('refuses data that poses as a reference to a large value', () =>
    withHost([define({}), echo], async ({ app }) => {
      const run = await app.start('ask')
      expect(await errorOf(run.signal('go', { $largeValue: { key: [], bytes: 1 } }))).toMatch(/^INVALID_ARGUMENT/)
      await run.signal('go', 1)
      expect(await run.result()).toBe(1)
    }))
})

describe('the signals that were acknowledged before a step ended reach their handler before the outcome', () => {
  it.each<[string, Program]>([
    ['a task', (ctx) => ctx.run(note, 'check')],
    ['an inline step', (ctx) => ctx.step('check', () => {})],
    ['a failed step', (ctx) => ctx.step('check', { maxAttempts: 1 }, () => JSON.parse('{')).catch(() => {})],
  ])('of %s', (_, work) =>
    withProgram(
      async (ctx, world) => {
        const items: unknown[] = []
        await ctx.waitForSignal('open')
        ctx.onSignal('add', (item) => items.push(item))
        await work(ctx, world)
        return items
      },
      async ({ run }) => {
        await Promise.all(ITEMS.map((item) => run.signal('add', item)))
        await run.signal('open')
        expect(await run.result()).toEqual(ITEMS)
      },
    ),
  )

  it('of the child that has sent them', () => {
    const crawler = workflow('crawler', { shards: 1 }, async (ctx, id: string): Promise<void> => {
      await Promise.all(ITEMS.map((item) => ctx.send(collector, id).signal('found', item)))
    })
    const collector = workflow('collector', { shards: 1 }, async (ctx): Promise<unknown[]> => {
      const items: unknown[] = []
      ctx.onSignal('found', (item) => items.push(item))
      await ctx.child(crawler, ctx.runId)
      return items
    })
    return withHost([crawler, collector], async ({ app }) => expect(await app.invoke(collector)).toEqual(ITEMS))
  })
})

describe('a signal that went to a wait which nothing has awaited', () => {
  const forgets: Program = async (ctx) => {
    void ctx.waitForSignal('stop')
    await ctx.sleep('month', '2s')
  }

  it('is a warning at a return', () =>
    withProgram(forgets, async ({ run }) => {
      await run.signal('stop')
      await untilEnded(run)
      expect((await run.describe()).warnings?.join()).toMatch(/signal stop went to a wait that nothing has awaited/)
    }))
})

it('keeps a signal for the next round if it comes while the last one cleans up', () =>
  withProgram(
    async (ctx) => {
      let isStopped = false
      void ctx.waitForSignal('stop').then(() => (isStopped = true))
      await ctx.sleep('month', 500)
      if (isStopped) return 'stopped'
      void ctx.nonCancellable(() => ctx.sleep('cleanup', '2s'))
      return ctx.continueAsNew(null)
    },
    async ({ run }) => {
      await run.signal('stop')
      expect(await run.result()).toBe('stopped')
    },
  ))

it('accepts the signal that a run waits for, although others have filled its inbox', () =>
  withProgram(
    (ctx) => ctx.waitForSignal('approve'),
    async ({ run }) => {
      await run.signal('comment', 'x'.repeat(127 * 1024))
      const reason = 'y'.repeat(2_000)
      expect(await errorOf(run.signal('comment', reason))).toMatch(/^TOO_MANY_SIGNALS/)
      await run.signal('approve', reason)
      expect(await run.result()).toBe(reason)
    },
  ))

it('stops a function that waits for a signal which it has not declared, and so cannot be sent', () =>
  withProgram(
    (ctx) => ctx.waitForSignal('aprove'),
    async ({ run }) => expect(await errorOf(run.result())).toMatch(/^STUCK.*no signal .aprove/),
    { signals: { approve: z.void() } },
  ))

it('works off a backlog whose handlers would together exceed the limit of open steps', () =>
  withProgram(
    async (ctx) => {
      let done = 0
      await ctx.waitForSignal('open')
      ctx.onSignal('job', () => Promise.all(Array.from({ length: 40 }, () => ctx.sleep('part', 0))).then(() => done++))
      return ctx.condition(() => done === ITEMS.length)
    },
    async ({ run }) => {
      await Promise.all(ITEMS.map(() => run.signal('job')))
      await run.signal('open')
      expect(await run.result({ timeout: '1m' })).toBe(true)
      expect((await run.describe()).warnings).toEqual([expect.stringContaining('delivered before earlier signals')])
    },
  ))

it('unwinds the wait of a cancelled function that tries to continue as new', () => {
  const released: string[] = []
  return withProgram(
    async (ctx) => {
      const release = () => ctx.nonCancellable(() => ctx.step('release', () => released.push('seat')))
      await ctx.sleep('pause', '1h').catch(() => {})
      void ctx.waitForSignal('paid').catch(release)
      return ctx.continueAsNew(undefined)
    },
    async ({ run, cluster }) => {
      await cluster.clock.sleep(1_000)
      await run.cancel()
      await expect(run.result()).rejects.toMatchObject({ code: 'CANCELLED' })
      expect(released).toEqual(['seat'])
    },
  )
})
