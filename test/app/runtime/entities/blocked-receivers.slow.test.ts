import { describe, expect, it } from 'vitest'
import { type App, consumer, entity, graph } from '../../../../src/app/index.js'
import { errorOf, type Fixture, scenario, suspend, take, upTo } from './fixtures.js'

const TEXT = 'x'.repeat(400)
const model = {
  shards: 1,
  initialState: () => ({ items: [] as number[] }),
  events: { added: (state: { items: number[] }, item: number) => void state.items.push(item) },
} as const

const sinkOf = (type: string) =>
  entity(type, model, {
    commands: { add: (ctx, item: number, _text: string) => ctx.emit('added', item) },
    views: { items: ({ items }) => items },
  })
const sinks = { analytics: sinkOf('analytics'), billing: sinkOf('billing') }
type Address = readonly [keyof typeof sinks, string]

const Shop = entity('shop', model, {
  commands: {
    send(ctx, [type, id]: Address, item: number, text: string = TEXT) {
      ctx.emit('added', item)
      ctx.send(sinks[type], id).add(item, text)
    },
    later: (ctx, [type, id]: Address) => ctx.setTimer(`send:${type}.${id}`, 0),
  },
  timers: {
    send(ctx, key: string) {
      const [type, id] = key.split('.') as unknown as Address
      ctx.emit('added', 0)
      ctx.send(sinks[type], id).add(0, TEXT)
    },
  },
  views: { items: ({ items }) => items },
})

const Relay = entity('relay', model, {
  commands: { pass: (ctx, to: Address, item: number) => ctx.send(Shop, 's').send(to, item) },
})

const HEALTHY: Address = ['billing', 'ok']
const modules = [Shop, Relay, sinks.billing]
const limits = { outboxInlineBytesMax: 300, outboxBytesTarget: 2_000 }
const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)
const itemsOf = (app: App, [type, id]: Address) => app.entity(sinks[type], id).query('items')

/** Sends until the shop refuses, and returns the accepted items and the error. */
async function fill(app: App, addressOf: (item: number) => Address) {
  for (let item = 1; ; item++) {
    const error = await errorOf(app.entity(Shop, 's').send(addressOf(item), item))
    if (error !== 'no error') return { accepted: upTo(item - 1), error }
  }
}

const hostAnalytics = ({ cluster }: Fixture) => cluster.host({ name: 'test', modules: [sinks.analytics] })

describe('a blocked receiver', () => {
  it.each([
    ['has no host', ['analytics', 'a'], hostAnalytics],
    [
      'is suspended, and has a healthy sibling',
      ['billing', 'a'],
      ({ app }: Fixture) => app.resumeEntity('billing', 'a'),
    ],
  ] as const)('that %s holds up only what is sent to it', (_, blocked, repair) =>
    scenario({ modules, limits }, async (fixture) => {
      const { app, cluster } = fixture
      const shop = app.entity(Shop, 's')
      await suspend(cluster, sinks.billing, 'a')
      const { accepted, error } = await fill(app, () => blocked)
      expect(error).toMatch(`OVERLOADED: shop/s cannot send to ${blocked.join('/')} now`)
      const calls = [shop.send(blocked, 98), shop.send(HEALTHY, 101), shop.send(blocked, 99), shop.send(HEALTHY, 102)]
      expect(await Promise.all(calls.map(errorOf))).toEqual([error, 'no error', error, 'no error'])
      await app.entity(Relay, '1').pass(blocked, 100)
      await app.entity(Relay, '2').pass(HEALTHY, 103)
      await cluster.clock.sleep(1_000)
      expect(await itemsOf(app, HEALTHY)).toEqual([101, 102, 103])
      expect(await shop.query('items')).toEqual([...accepted, 101, 102, 103])
      await repair(fixture)
      await cluster.clock.sleep(8_000)
      expect(await itemsOf(app, blocked)).toEqual([...accepted, 100])
    }),
  )

  it('is bounded if every message goes to another id', () =>
    scenario({ modules, limits }, async (fixture) => {
      const { app, cluster } = fixture
      const { accepted, error } = await fill(app, (item) => ['analytics', `${item}`])
      expect(error).toContain('wait for receivers of the type analytics')
      expect(accepted.length * TEXT.length).toBeLessThan(5 * limits.outboxBytesTarget)
      await app.entity(Shop, 's').send(HEALTHY, 0)
      await hostAnalytics(fixture)
      await cluster.clock.sleep(5_000)
      for (const item of accepted) expect(await itemsOf(app, ['analytics', `${item}`])).toEqual([item])
    }))

  it('leaves room for a healthy sibling, although many are blocked, and loses nothing', () =>
    scenario({ modules, limits: { ...limits, outboxBytesTarget: 20_000 } }, async ({ app, cluster }) => {
      const ids = upTo(100).map(String)
      for (const id of ids) await suspend(cluster, sinks.billing, id)
      await Promise.all(ids.map((id) => app.entity(Shop, 's').send(['billing', id], 1)))
      await app.entity(Shop, 's').send(HEALTHY, 2)
      await cluster.clock.sleep(1_000)
      expect(await itemsOf(app, HEALTHY)).toEqual([2])
      for (const id of ids) await app.resumeEntity('billing', id)
      await cluster.clock.sleep(5_000)
      for (const id of ids) expect(await itemsOf(app, ['billing', id])).toEqual([1])
    }))

  it('delays only the timers that send to it', () =>
    scenario({ modules, limits }, async (fixture) => {
      const { app, cluster } = fixture
      const shop = app.entity(Shop, 's')
      await shop.send(['analytics', 'a'], 1, TEXT.repeat(20))
      await shop.later(['analytics', 'a'])
      await shop.later(HEALTHY)
      await cluster.clock.sleep(20_000)
      expect([await itemsOf(app, HEALTHY), await shop.query('items')]).toEqual([[0], [1, 0]])
      await hostAnalytics(fixture)
      await cluster.clock.sleep(4_000)
      expect(await itemsOf(app, ['analytics', 'a'])).toEqual([1, 0])
    }))

  it('delays only the steps of a run that send to it', () => {
    const flow = graph('flow', { shards: 1 }, (w) => {
      const text = w.call(Source, 'a').text()
      for (const item of upTo(3)) w.call(sinks.analytics, 'a').add(item, text)
      w.call(sinks.billing, 'ok').add(1, text)
    })
    const Source = entity('source', model, { commands: { text: () => 'x'.repeat(150_000) } })
    return scenario({ modules: [...modules, flow, Source] }, async (fixture) => {
      const run = await fixture.app.start(flow)
      await fixture.cluster.clock.sleep(1_000)
      expect(await itemsOf(fixture.app, HEALTHY)).toEqual([1])
      await hostAnalytics(fixture)
      await run.result()
      expect(await itemsOf(fixture.app, ['analytics', 'a'])).toEqual(upTo(3))
    })
  })

  it('delays only the batches of a consumer that send to it, until its messages are discarded', () => {
    const forward = consumer('forward', { source: Shop, partitions: 1 }, (batch, ctx) => {
      for (const item of batch.map(({ events }) => events[0]![1])) {
        if (item < 10) ctx.send(sinks.analytics, 'a').add(item, 'x'.repeat(200_000))
        else ctx.send(sinks.billing, 'copy').add(item, '')
      }
    })
    return scenario({ modules: [...modules, forward] }, async ({ app, cluster }) => {
      for (const item of [1, 2, 10, 3, 11])
        await Promise.all([app.entity(Shop, 's').send(HEALTHY, item), cluster.clock.sleep(500)])
      expect(await itemsOf(app, ['billing', 'copy'])).toEqual([10])
      const [waiting] = await all(app.listWaitingMessages(forward))
      expect(await app.discardWaitingMessages(forward, waiting!.from, { to: 'analytics' })).toBe(2)
      await cluster.clock.sleep(2_000)
      expect(await itemsOf(app, ['billing', 'copy'])).toEqual([10, 11])
    })
  })
})

describe('waiting messages', () => {
  it.each([false, true])('are listed, and discarded by receiver (the sender is deleted: %s)', (isDeleted) =>
    scenario({ modules, limits }, async (fixture) => {
      const { app, cluster, hosts } = fixture
      for (const [item, id] of ['a', 'b', 'a', 'c'].entries()) await app.entity(Shop, 's').send(['analytics', id], item)
      if (isDeleted) await app.deleteEntity(Shop, 's')
      hosts[0]!.crash()
      const waiting = await all(app.listWaitingMessages(Shop))
      expect(waiting.map(({ to }) => to)).toEqual(['a', 'b', 'a', 'c'])
      expect(waiting[1]).toMatchObject({ id: 'shop/s#2.0', from: 's', type: 'analytics', name: 'add', args: [1, TEXT] })
      await hosts[0]!.restart()
      expect(await app.discardWaitingMessages(Shop, 's', { to: 'analytics/a' })).toBe(2)
      expect(await app.discardWaitingMessages(Shop, 's', { to: 'billing' })).toBe(0)
      expect(await all(app.listWaitingMessages(Shop, 's'))).toEqual([waiting[1], waiting[3]])
      expect(await all(app.listEntities(Shop))).toEqual(isDeleted ? [] : ['s'])
      await hostAnalytics(fixture)
      await cluster.clock.sleep(4_000)
      expect([await itemsOf(app, ['analytics', 'a']), await itemsOf(app, ['analytics', 'b'])]).toEqual([[], [1]])
    }),
  )

  it('make room once they are discarded', () =>
    scenario({ modules, limits }, async ({ app }) => {
      const { accepted } = await fill(app, () => ['analytics', 'a'])
      expect(await errorOf(app.discardWaitingMessages(Shop, 's', { to: '' }))).toMatch(/^INVALID_ARGUMENT/)
      expect(await app.discardWaitingMessages(Shop, 's', { to: 'analytics' })).toBe(accepted.length)
      expect((await fill(app, () => ['analytics', 'a'])).accepted).toEqual(accepted)
    }))
})
