import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { entity, workflow } from '../../../../src/app/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, ownerOf, withHost, workerOf } from './fixtures.js'

/** Collects words until none has come for a second. */
const collect = workflow(
  'collect',
  { signals: { word: z.string(), other: z.null() } },
  async (ctx, delayMs: number) => {
    await ctx.sleep('delay', delayMs)
    const words: string[] = []
    for (;;) {
      const word = await ctx.waitForSignal('word', { timeout: '1s' })
      expectTypeOf(word).toEqualTypeOf<string | undefined>()
      if (word === undefined) return words
      words.push(word)
    }
  },
)

describe('the signals of a function', () => {
  it.each([
    ['before it waits', 500],
    ['while it waits', 0],
  ])('arrive in order, including equal ones, if they are sent %s', (_, delayMs) =>
    withHost([collect], async ({ app }) => {
      const run = await app.start(collect, delayMs)
      for (const word of ['a', 'a', 'b']) await run.signal('word', word)
      expect(await run.result()).toEqual(['a', 'a', 'b'])
    }),
  )

  it('are received oldest first, whatever their names', () => {
    const cart = workflow('cart', async (ctx) => {
      await ctx.sleep('delay', '1s')
      const received: string[] = []
      const receive = (name: string) => ctx.waitForSignal<null>(name).then(() => received.push(name))
      await Promise.all([receive('checkout'), receive('item')])
      return received
    })
    return withHost([cart], async ({ app }) => {
      const run = await app.start(cart)
      await run.signal('item', null)
      await run.signal('checkout', null)
      expect(await run.result()).toEqual(['item', 'checkout'])
    })
  })

  it('are sent once per idempotency key, even after the run has ended', () =>
    withHost([collect], async ({ app }) => {
      const run = await app.start(collect, 0)
      for (const idempotencyKey of ['1', '1', '2']) await run.signal('word', 'a', { idempotencyKey })
      expect(await run.result()).toEqual(['a', 'a'])
      expect(await errorOf(run.signal('word', 'a', { idempotencyKey: '1' }))).toBe('no error')
      expect(await errorOf(run.signal('word', 'b', { idempotencyKey: '1' }))).toMatch(/^ALREADY_SIGNALED/)
      expect(await errorOf(run.signal('word', 'a', { idempotencyKey: '3' }))).toMatch(/^FINISHED/)
    }))

  it('are kept for the next wait if they come after a timeout', () => {
    const patient = workflow('patient', async (ctx) => {
      const first = await ctx.waitForSignal<number>('go', { timeout: '1s' })
      await ctx.sleep('nap', '2s')
      return [first, await ctx.waitForSignal<number>('go')]
    })
    return withHost([patient], async ({ app, cluster }) => {
      const run = await app.start(patient)
      await descriptionWhen(cluster, run, hasStep('nap'))
      await run.signal('go', 1)
      expect(await run.result()).toEqual([undefined, 1])
    })
  })

  it('stay unread if their wait has ended, but the function returns before it receives them', () => {
    const choice = workflow('choice', async (ctx) => {
      await ctx.sleep('think', '1s')
      return Promise.race([ctx.waitForSignal('left'), ctx.waitForSignal('right')])
    })
    return withHost([choice], async ({ app }) => {
      const run = await app.start(choice)
      await Promise.all([run.signal('left', 1), run.signal('right', 2)])
      expect([await run.result(), (await run.describe()).unreadSignals]).toEqual([1, [{ name: 'right', value: 2 }]])
    })
  })

  it('overtake an earlier outcome on which the function would return', () => {
    const late = workflow('late', async (ctx) => Promise.race([ctx.sleep('limit', '1m'), ctx.waitForSignal('word')]))
    return withHost([ownerOf(late)], async ({ app, cluster, addHost }) => {
      const worker = await addHost([workerOf(late)])
      const run = await app.start(late)
      await descriptionWhen(cluster, run, ({ steps }) => steps.length === 3)
      worker.crash()
      await cluster.clock.sleep('61s')
      await run.signal('word', 'hello')
      await worker.restart()
      expect(await run.result()).toBe('hello')
      expect((await run.describe()).unreadSignals).toEqual([])
    })
  })

  it('can come from an entity', () => {
    const Sender = entity(
      'sender',
      { initialState: () => ({}), events: {} },
      { commands: { tell: (ctx, id: string) => ctx.send(collect, id).signal('word', 'hello') } },
    )
    return withHost([collect, Sender], async ({ app }) => {
      const run = await app.start(collect, 0)
      await app.entity(Sender, 's').tell(run.id)
      expect(await run.result()).toEqual(['hello'])
    })
  })

  it('are listed and logged if the run ends without reading them', () =>
    withHost([collect], async ({ app, hosts }) => {
      const run = await app.start(collect, 0)
      await run.signal('other', null)
      await run.result()
      expect((await run.describe()).unreadSignals).toEqual([{ name: 'other', value: null }])
      expect((await run.history()).at(-1)).toMatchObject({ type: 'signalsDiscarded' })
      expect(hosts[0]!.logs.join()).toMatch(/warn: .*1 unread signals/)
    }))

  it.each([
    ['data of the wrong type', ['word', 5], /^INVALID_ARGUMENT.*word/],
    ['a name that is not declared', ['wrod', 'a'], /^UNKNOWN_NAME.*it has word, other/],
    ['a time', ['word', 'a', { at: 5 }], /^INVALID_ARGUMENT.*ctx.sleep/],
    ['over 128 KiB', ['word', 'a'.repeat(140_000)], /^TOO_MANY_SIGNALS/],
  ] as const)('are rejected if they have %s', (_, args, expected) =>
    withHost([collect], async ({ app }) => {
      const run = await app.start('collect', 0)
      expect(await errorOf(run.signal(...(args as unknown as [string])))).toMatch(expected)
      expect(await run.result()).toEqual([])
    }),
  )

  it('are rejected once 1,000 are unread, which does not block a cancellation', () =>
    withHost([collect], async ({ app }) => {
      const run = await app.start(collect, 3_600_000)
      await Promise.all(upTo(1_000).map(() => run.signal('word', 'a')))
      expect(await errorOf(run.signal('word', 'a'))).toMatch(/^TOO_MANY_SIGNALS/)
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    }))
})
