import { describe, expect, it } from 'vitest'
import { checkApp, entity, RejectedError } from '../../../../src/app/index.js'
import { errorOf, List, scenario, take, upTo } from './fixtures.js'

const EMPTY = { items: [] as string[] }

/** Validates none of its arguments. */
const Cart = entity(
  'cart',
  {
    shards: 1,
    initialState: () => ({ items: [] as string[] }),
    events: {
      added: (s, item: string | null) => s.items.push(item!.slice(0, 10)),
      emptied: (s) => Object.assign(s, EMPTY),
    },
  },
  {
    commands: {
      add: (ctx, item: string | null) => ctx.emit('added', item),
      empty: (ctx) => ctx.emit('emptied'),
      addLater: (ctx, item: string, delayMs: number) => ctx.setTimer(`add:${item}`, delayMs),
      offer: (ctx, item: string | null): void => ctx.send(Cart, 'other').refuse(item),
      refuse(_ctx, _item: string | null): void {
        throw new RejectedError('NO')
      },
    },
    timers: { add: (ctx, item) => ctx.emit('added', item) },
    onRejected: (ctx, { args }) => ctx.emit('added', args[0] as string),
    views: { items: (s) => s.items },
  },
)
const carts = { modules: [Cart] }
const CUT_EMOJI = '123456789😀'

describe('an entity keeps working', () => {
  it.each([null, CUT_EMOJI])('after many calls whose argument %s makes a reducer fail', (item) =>
    scenario(carts, async ({ app }) => {
      const cart = app.entity(Cart, 'a')
      await cart.add('pen')
      for (const _ of upTo(12)) expect(await errorOf(cart.add(item))).toMatch(/^COMMAND_FAILED: .*the reducer added/)
      await Promise.all(upTo(100).map(() => cart.add('pen')))
      expect(await cart.query('items')).toEqual(Array(101).fill('pen'))
    }),
  )

  it('with punctual timers and messages, while one of its timers keeps failing', () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      const cart = app.entity(Cart, 'a')
      await cart.addLater(CUT_EMOJI, 0)
      await cluster.clock.sleep(40_000)
      await Promise.all([cart.addLater('timer', 300), cart.offer('message'), cluster.clock.sleep(500)])
      expect(await cart.query('items')).toEqual(['message', 'timer'])
      const attempts = hosts[0]!.logs.filter((line) => line.includes('the timer add:')).length
      expect(attempts).toBeGreaterThan(5)
      expect(attempts).toBeLessThan(10)
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([
        expect.stringMatching(/cart\/a: .*add:.* overdue/),
      ])
    }))

  it('if onRejected keeps failing, whose message is dead-lettered', () =>
    scenario(carts, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      await Promise.all([cart.offer(null), cart.offer('pen'), cluster.clock.sleep(3_000)])
      expect(await cart.query('items')).toEqual(['pen'])
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([expect.stringMatching(/refuse.* dead-lettered/)])
    }))
})

it('a reducer that changes the constant behind the initial state fails, and harms no other entity', () => {
  const blank = { items: [] as string[], tags: new Set<string>() }
  const Basket = entity(
    'basket',
    {
      shards: 1,
      initialState: () => blank,
      events: {
        reset(s, items: string[]) {
          const shallowCopy = { ...blank }
          shallowCopy.items.push(...items)
          for (const item of items) shallowCopy.tags.add(item)
          Object.assign(s, shallowCopy)
        },
      },
    },
    { commands: { reset: (ctx, items: string[]) => ctx.emit('reset', items) }, views: { all: (s) => s } },
  )
  return scenario({ modules: [Basket] }, async ({ app }) => {
    expect(await errorOf(app.entity(Basket, 'ann').reset(['pen']))).toMatch(/^COMMAND_FAILED: .*module-level constant/)
    await app.entity(Basket, 'bob').reset([])
    for (const id of ['ann', 'bob', 'new'])
      expect(await app.entity(Basket, id).query('all')).toEqual({ items: [], tags: new Set() })
  })
})

describe('before and after a restart', () => {
  it('entities that assign the same constant share nothing', () =>
    scenario(carts, async ({ app, hosts }) => {
      const both = [app.entity(Cart, 'ann'), app.entity(Cart, 'bob')]
      const items = () => Promise.all(both.map((cart) => cart.query('items')))
      await Promise.all(both.flatMap((cart) => [cart.add('old'), cart.empty()]))
      await both[0]!.add('pen')
      expect(await items()).toEqual([['pen'], []])
      await hosts[0]!.restart()
      expect(await items()).toEqual([['pen'], []])
    }))

  it('maps and sets work in arguments, messages, states, views and the store', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      const value = new Map<unknown, unknown>([
        ['__proto__', new Set([1, '1'])],
        [2, { inner: new Map() }],
      ])
      const list = app.entity(List, 'a')
      await Promise.all([list.add(value), list.tell('a', 'add', [value]), cluster.clock.sleep(500)])
      expect(await list.query('items')).toStrictEqual([value, value])
      await hosts[0]!.restart()
      expect((await take(1, list.watch('items')))[0]!.value).toStrictEqual([value, value])
      await cluster.db.put('key', value)
      expect(await cluster.db.get('key')).toStrictEqual(value)
    }))

  it('an idempotency key cannot be reused with other arguments', () =>
    scenario({}, async ({ app, hosts }) => {
      const list = app.entity(List, 'a').withOptions({ idempotencyKey: app.idempotencyKey() })
      const calls = () => Promise.all([list.add({ a: 1, b: 2 }), errorOf(list.add({ a: 2 })), list.add({ b: 2, a: 1 })])
      const expected = [1, expect.stringMatching(/^INVALID_ARGUMENT: .*with other arguments; use a new key/), 1]
      expect(await calls()).toEqual(expected)
      await hosts[0]!.restart()
      expect(await calls()).toEqual(expected)
      expect(await list.query('items')).toEqual([{ a: 1, b: 2 }])
    }))
})
