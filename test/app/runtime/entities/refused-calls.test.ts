/** Calls that a host refuses, each next to a correct one that comes close to it. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type EntityContext, entity } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'
import { errorOf, List, scenario, setAppFormat } from './fixtures.js'

describe('an idempotency key among the arguments', () => {
  const key = { idempotencyKey: 'order-7' }
  const Wallet = entity(
    'wallet',
    { initialState: () => ({}), events: {} },
    {
      commands: {
        add: (_, cents: number) => cents,
        open: () => 'opened',
        checked: (_, cents: number) => cents,
        declared: (_, options: object) => options,
        rest: (_, ...args: unknown[]) => args,
        restWithSchema: (_, ...args: [typeof key]) => args,
      },
      schemas: { checked: [z.number()], restWithSchema: [z.object({ idempotencyKey: z.string() })] },
    },
  )
  const untyped = (commands: object) => commands as Record<string, (...args: unknown[]) => Promise<unknown>>

  it.each<[string, unknown[]]>([
    ['add', [100, key]],
    ['add', [100, { ...key, timeout: '1s' }]],
    ['add', [100, undefined, key]],
    ['open', [key]],
    ['checked', [100, key]],
  ])('is refused in %s%j', (name, args) => {
    const message = expect.stringContaining(`withOptions({ idempotencyKey }).${name}(`)
    const call = () => untyped(testEntity(Wallet).call)[name]!(...args)
    expect(call).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', message }))
  })

  it.each<[string, unknown[]]>([
    ['declared', [key]],
    ['restWithSchema', [key]],
    ['rest', [{ ...key, cents: 100 }]],
    ['add', [100, {}]],
    ['add', [100, null]],
  ])('is not seen in %s%j', (name, args) => {
    expect(() => untyped(testEntity(Wallet).call)[name]!(...args)).not.toThrow()
  })

  it('is refused once the upgrade is finalized', () =>
    scenario({}, async ({ app, cluster }) => {
      const add = () => untyped(app.entity(List, 'a')).add!('x', key)
      await setAppFormat(cluster, 9)
      expect(await add()).toBe(1)
      await setAppFormat(cluster, 10)
      expect(await errorOf(add())).toMatch(/^INVALID_ARGUMENT: .*withOptions/)
      expect(await app.entity(List, 'a').query('items')).toEqual(['x'])
    }))
})

describe('a commit that grows too large', () => {
  const events = { noted() {} }
  type Context = EntityContext<object, typeof events & { told(state: object, text: string): void }>
  const EFFECTS = {
    messages: (ctx) => ctx.send(List, 'a').add('x'),
    events: (ctx) => ctx.emit('told', 'x'.repeat(100)),
    'events without data': (ctx) => ctx.emit('noted'),
    timers: (ctx, at) => ctx.setTimer(`bell:${at}`, '1h'),
    'cancelled timers': (ctx, at) => ctx.cancelTimer(`bell:${at}`),
  } satisfies Record<string, (ctx: Context, at: number) => void>
  type Effect = keyof typeof EFFECTS
  let added = 0
  const Sender = entity(
    'sender',
    { shards: 1, initialState: () => ({}), events: { ...events, told(_: object, _text: string) {} } },
    {
      commands: {
        repeat(ctx, effect: Effect, count: number) {
          for (added = 0; added < count; added++) EFFECTS[effect](ctx, added)
        },
        ignoreError(ctx) {
          try {
            for (let at = 0; at < 10_000; at++) EFFECTS.messages(ctx)
          } catch {
            // The commit must fail nevertheless.
          }
        },
      },
      timers: { bell() {} },
    },
  )
  const limits = { rowBytesMax: 10_000 }

  it.each(Object.keys(EFFECTS) as Effect[])('fails as soon as its %s pass the limit, and no sooner', (effect) =>
    scenario({ modules: [Sender, List], limits }, async ({ app }) => {
      const sender = app.entity(Sender, 'a')
      expect(await errorOf(sender.repeat(effect, 20_000))).toMatch(/^TOO_LARGE/)
      const stoppedAt = added
      expect(stoppedAt).toBeLessThanOrEqual(limits.rowBytesMax / 'noted'.length)
      // The check of the encoded commit would have refused that many too.
      expect(await errorOf(sender.repeat(effect, stoppedAt))).toMatch(/^TOO_LARGE: .* would take \d+ bytes/)
      await sender.repeat(effect, Math.floor(stoppedAt / 4))
    }),
  )

  it('fails even if its handler catches the error', () =>
    scenario({ modules: [Sender, List], limits }, async ({ app }) => {
      expect(await errorOf(app.entity(Sender, 'a').ignoreError())).toMatch(/^TOO_LARGE/)
    }))
})
