import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { entity, graph } from '../../../../src/app/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'
import { statusesOf } from './fixtures.js'

const review = graph('review', { shards: 1, signals: { stars: z.number() } }, (w) =>
  w.after(w.sleep('2s')).waitForSignal('stars', { timeout: '1s' }),
)

describe('a signal', () => {
  it('is kept if it comes early, and times out counting from the preceding step', () =>
    scenario({ modules: [review] }, async ({ app, cluster }) => {
      const [early, late, never] = await Promise.all([app.start(review), app.start(review), app.start(review)])
      await early.signal('stars', 1)
      expect(await statusesOf(early)).toBe('pending pending')
      await cluster.clock.sleep(2_500)
      await late.signal('stars', 2)
      expect([await early.result(), await late.result()]).toEqual([1, 2])
      expect(await errorOf(never.result())).toMatch(/^SKIPPED/)
    }))

  it('is checked by the compiler and by the host', () =>
    scenario({ modules: [review] }, async ({ app }) => {
      const run = await app.start(review)
      expectTypeOf(run.result).returns.toEqualTypeOf<Promise<number>>()
      // @ts-expect-error The data has the wrong type.
      expect(await errorOf(run.signal('stars', 'five'))).toMatch(/^INVALID_ARGUMENT.*stars/)
      // @ts-expect-error The name is misspelled.
      expect(await errorOf(run.signal('starts', 5))).toMatch(/^UNKNOWN_NAME/)
    }))

  it('reaches a run whose start is still on its way from an entity', () => {
    const Cart = entity(
      'cart',
      { shards: 1, initialState: () => ({}), events: {} },
      { commands: { order: (ctx) => ctx.send(review, ctx.id).start() } },
    )
    return scenario({ modules: [review, Cart] }, async ({ app, cluster }) => {
      const run = app.getRun(review, 'c')
      const calls = Promise.all([run.result(), run.signal('stars', 5)])
      await cluster.clock.sleep(1_000)
      await app.entity(Cart, 'c').order()
      expect(await calls).toEqual([5, undefined])
      expect(await errorOf(app.getRun(review, 'typo').signal('stars', 5))).toMatch(/^NOT_FOUND/)
    })
  })
})
