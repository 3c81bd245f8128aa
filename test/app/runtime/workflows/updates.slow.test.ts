import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { RejectedError, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { PRODUCTION, untilEnded, withHost } from './fixtures.js'
import { note, type Program, withProgram } from './program-fixtures.js'

const KiB = 1024

const tabWithLimit = (centsMax: number, options = {}) =>
  workflow('tab', { shards: 1, ...options }, async (ctx) => {
    let total = 0
    ctx.onUpdate('add', (cents: number) => {
      if (cents > centsMax) throw new RejectedError('TOO_MUCH')
      total += cents
    })
    await ctx.waitForSignal('close')
    return total
  })

describe('a replay', () => {
  it.each([
    ['reject an update that was applied', tabWithLimit(10), /diverged.*rejection of the update add/],
    ['use a name that is no longer declared', tabWithLimit(100, { updates: { tip: {} } }), /no update .add/],
  ])('fails if new code would %s', (_, changed, expected) =>
    withHost([tabWithLimit(100)], async ({ app }) => {
      const run = await app.start('tab')
      await run.update('add', 50)
      expect(await errorOf(run.update('add', 200))).toMatch(/^TOO_MUCH/)
      const journal = await run.journal()
      await checkReplay(tabWithLimit(500), journal)
      expect(await errorOf(checkReplay(changed, journal))).toMatch(expected)
    }),
  )

  it('has the same result if the function of a published value sorts a variable in place', () => {
    const auction = workflow('auction', { shards: 1 }, async (ctx) => {
      const bids = [3, 1, 2]
      ctx.publish('bids', () => bids.sort())
      await ctx.waitForSignal('close')
      return bids
    })
    return withHost(
      [auction],
      async ({ app, hosts }) => {
        const run = await app.start(auction)
        const shown = await run.query('bids')
        await hosts[0]!.restart()
        await run.signal('close')
        expect(await run.result()).toEqual(shown)
      },
      PRODUCTION,
    )
  })
})

describe('an update', () => {
  const repeats: Program = async (ctx) => {
    ctx.onUpdate('repeat', (length: number) => 'x'.repeat(length))
    await ctx.waitForSignal('close')
  }

  it.each([
    ['is too large', 'x'.repeat(200 * KiB), /^TOO_MANY_SIGNALS.*send less data/],
    ['has too large an answer', 65 * KiB, /^FAILED.*the answer.*65536/],
    ['poses as a reference to a large value', { $largeValue: { key: [], bytes: 1 } }, /^INVALID_ARGUMENT/],
  ])('harms only its sender if it %s', (_, data, expected) =>
    withProgram(repeats, async ({ run }) => {
      expect(await errorOf(run.update('repeat', data))).toMatch(expected)
      expect(await run.update('repeat', 63 * KiB)).toHaveLength(63 * KiB)
    }),
  )

  it('is refused while 250 others are unanswered, which one turn can all answer', () =>
    withProgram(
      async (ctx) => {
        const opened = ctx.waitForSignal('open')
        ctx.onUpdate('enter', () => opened)
        await opened
      },
      async ({ run, pause }) => {
        const answers = Array.from({ length: 250 }, () => run.update('enter', undefined, { timeout: '1m' }))
        await pause(1_000)
        expect(await errorOf(run.update('enter'))).toMatch(/^TOO_MANY_SIGNALS.*250 unanswered/)
        await run.signal('open', 'welcome')
        expect(await Promise.all(answers)).toEqual(Array(250).fill('welcome'))
      },
    ))

  it('is not applied by a restart once its sender was told that it had not been read', () =>
    withProgram(
      async (ctx, { effects }) => {
        const isOpen = await ctx.step('check', () => effects.includes('open'))
        if (isOpen) ctx.onUpdate('pay', () => ctx.run(note, 'paid'))
        await ctx.sleep('day', '2s')
      },
      async ({ run, effects }) => {
        expect(await errorOf(run.update('pay'))).toMatch(/^FINISHED.*without reading/)
        effects.push('open')
        await run.restart('check')
        await untilEnded(run)
        expect(effects).toEqual(['open'])
      },
    ))
})

it.each<[string, (ctx: WorkflowContext) => unknown, RegExp]>([
  ['too much', (ctx) => ctx.publish('a', 'x'.repeat(65 * KiB)), /publish a summary/],
  ['far too much', (ctx) => ctx.publish('a', 'x'.repeat(2_000 * KiB)), /published value a/],
  ['too many names', (ctx) => Array.from({ length: 101 }, (_, n) => ctx.publish(`a${n}`, n)), /101 values/],
  ['a promise', (ctx) => ctx.publish('a', async () => 1), /published value a/],
])('a function that publishes %s is stuck, and says why', (_, publish, expected) =>
  withProgram(
    async (ctx) => void publish(ctx),
    async ({ run }) => expect(await errorOf(run.result())).toMatch(expected),
  ),
)

describe('a restart', () => {
  it('must be forced to forget what a handler has received', () =>
    withProgram(
      async (ctx) => {
        await ctx.run(note, 'open')
        const items: unknown[] = []
        ctx.onSignal('add', (item) => items.push(item))
        await ctx.waitForSignal('pay')
        return items
      },
      async ({ run, pause }) => {
        await run.signal('add', 1)
        await pause(1_000)
        expect(await errorOf(run.restart('note'))).toMatch(/^INVALID_STATE.*would forget.*from add on/)
        await run.restart('note', { force: true })
        await run.signal('add', 2)
        await run.signal('pay')
        expect(await run.result()).toEqual([2])
      },
      { signals: { add: z.number(), pay: z.void() } },
    ))

  it('inside a race that is decided names a step from which it works', () =>
    withProgram(
      (ctx) =>
        ctx.race(
          () => ctx.sleep('limit', '1d'),
          () => ctx.sleep('first', 10).then(() => ctx.run(note, 'ship')),
        ),
      async ({ run, effects }) => {
        expect(await errorOf(run.restart('note'))).toMatch(/^INVALID_STATE.*restart from limit$/)
        await run.restart('limit')
        await run.result()
        expect(effects).toEqual(['ship', 'ship'])
      },
    ))

  it('of a function that has returned in time does not time it out', () =>
    withProgram(
      async (ctx) => {
        await ctx.run(note, 'charge').compensate((undo) => undo.run(note, 'refund'))
        void ctx.nonCancellable(() => ctx.sleep('cleanup', '10s'))
        await ctx.sleep('pack', 10)
        return ctx.step('mail', () => 'shipped')
      },
      async ({ run, effects, pause }) => {
        await pause(3_000)
        await run.restart('mail')
        expect([await run.result(), effects]).toEqual(['shipped', ['charge']])
      },
      { runTimeout: '2s' },
    ))
})
