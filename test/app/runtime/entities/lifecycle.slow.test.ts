import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { checkApp, consumer, type EntityModel, entity, graph, RejectedError } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { Directory, readAppRegistry } from '../../../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { testEntity } from '../../../../src/testing/index.js'
import { isFullVolume } from '../../../support/volume.js'
import { errorOf, List, scenario, suspend, take, upTo } from './fixtures.js'

function cartEntity(settings: Pick<EntityModel<unknown, unknown>, 'retention' | 'expireAfter' | 'shards'> = {}) {
  return entity(
    'cart',
    {
      shards: 1,
      retention: '2s',
      ...settings,
      initialState: (): unknown[] => [],
      events: { added: (items, item: unknown) => void items.push(item) },
    },
    {
      commands: {
        add(ctx, item: unknown) {
          ctx.emit('added', item)
          return ctx.state.length
        },
        touch(ctx) {
          if (!ctx.exists) throw new RejectedError('NO_CART')
        },
        remind: (ctx, name: string, delayMs: number | null) =>
          delayMs === null ? ctx.cancelTimer(name) : ctx.setTimer(name, delayMs),
        checkOut(ctx, command?: 'add' | 'reject') {
          if (command) ctx.send(List, 'orders')[command](ctx.state)
          ctx.delete()
          return ctx.state
        },
        fail(ctx) {
          ctx.emit('added', 'half')
          ctx.delete()
          throw new Error('a bug')
        },
      },
      timers: {
        hold: (ctx, key) => ctx.emit('added', key),
        bomb() {
          throw new Error('bang')
        },
      },
      onRejected: (ctx) => ctx.emit('added', 'refund'),
      views: { items: (items) => items },
    },
  )
}

const Cart = cartEntity()
const limits = { timerIndexPeriodMs: 1_000 }
const carts = { modules: [Cart], limits }
/** Long enough for the retention of a cart to pass, and for the next cleaning pass. */
const PURGED_MS = 5_000

const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)

/** Counts all rows of a type except its shard records. */
async function countRows(db: Holdfast, type = 'cart'): Promise<number> {
  const rows = await all(
    db.scan({ start: [['$app', 'test', type, 0]], end: [['$app', 'test', type, 65_536]], keysOnly: true }),
  )
  return rows.filter(({ key }) => (key as RowKey).length > 1).length
}

describe('deleting an entity', () => {
  it('removes its state and timers, and lets a later command start again', () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      const cart = app.entity(Cart, 'a')
      await Promise.all([cart.add(1), cart.remind('hold', 500)])
      expect(await errorOf(cart.fail())).toMatch(/^COMMAND_FAILED/)
      expect(await cart.checkOut()).toEqual([1])
      await hosts[0]!.restart()
      expect(await errorOf(cart.touch())).toMatch(/^NO_CART/)
      expect([await cart.query('items'), await all(app.listEntities(Cart))]).toEqual([[], []])
      await Promise.all([cart.add(2), cart.checkOut(), cart.add(3), cluster.clock.sleep(PURGED_MS)])
      expect([await cart.query('items'), await all(app.listEntities(Cart))]).toEqual([[3], ['a']])
    }))

  it('never lets a late retry run again', () =>
    scenario(carts, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      const keyed = cart.withOptions({ idempotencyKey: app.idempotencyKey() })
      await Promise.all([keyed.add(1), cart.checkOut()])
      expect([await keyed.add(1), await cart.query('items')]).toEqual([1, []])
      await cluster.clock.sleep(PURGED_MS)
      expect(await countRows(cluster.db)).toBe(0)
      expect(await errorOf(keyed.add(1))).toMatch(/^OUTCOME_UNKNOWN/)
      const delayed = cart.withOptions({ idempotencyKey: app.idempotencyKey() })
      await Promise.all([cart.add(2), cluster.clock.sleep(PURGED_MS)])
      expect(await errorOf(keyed.add(1))).toMatch(/^OUTCOME_UNKNOWN/)
      expect(await delayed.add(3)).toBe(2)
    }))

  it('still delivers its messages, and those of its successor are not taken for duplicates', () =>
    scenario(carts, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      await Promise.all([cart.add(1), cart.checkOut('add'), cluster.clock.sleep(PURGED_MS)])
      await cluster.host({ name: 'test', modules: [List], limits })
      await cluster.clock.sleep(2 * PURGED_MS)
      expect(await countRows(cluster.db)).toBe(0)
      await Promise.all([cart.add(2), cart.checkOut('add'), cluster.clock.sleep(500)])
      expect(await app.entity(List, 'orders').query('items')).toEqual([[1], [2]])
    }))

  it('dead-letters a rejected message instead of passing it to the successor', () =>
    scenario({ modules: [Cart, List] }, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      await Promise.all([cart.add(1), cart.checkOut('reject'), cart.add(2), cluster.clock.sleep(500)])
      expect(await cart.query('items')).toEqual([2])
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([expect.stringContaining('dead-lettered')])
    }))

  it('is seen by watchers, which continue with the successor', () =>
    scenario(carts, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      await cart.add(1)
      const [values, events] = [take(3, cart.watch('items')), take(2, cart.watchEvents())]
      await cluster.clock.sleep(100)
      await Promise.all([app.deleteEntity(Cart, 'a'), cluster.clock.sleep(PURGED_MS)])
      await cart.add(2)
      expect((await values).map(({ value }) => value)).toEqual([[1], [], [2]])
      expect(await events).toEqual([
        { revision: 2, events: [], deleted: true },
        { revision: 3, events: [['added', 2]] },
      ])
    }))

  it('is not hidden from a watcher that resumes after the purge', () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      const cart = app.entity(Cart, 'a')
      const firstEvent = (from: number) => take(1, cart.watchEvents({ from }))
      await Promise.all([cart.add(1), cart.checkOut(), cluster.clock.sleep(PURGED_MS)])
      expect(await take(1, cart.watch('items', { from: 1 }))).toMatchObject([{ value: [] }])
      expect(await errorOf(firstEvent(1))).toMatch(/^COMPACTED/)
      await cart.add(2)
      await hosts[0]!.restart()
      expect(await errorOf(firstEvent(1))).toMatch(/^COMPACTED/)
      expect(await firstEvent(0)).toEqual([{ revision: 3, events: [['added', 2]] }])
    }))

  it('is delivered to a consumer that was offline for longer than the retention', () =>
    scenario(carts, async ({ app, cluster }) => {
      const seen: unknown[] = []
      const audit = consumer('audit', { source: Cart }, (batch) => seen.push(...batch))
      const host = await cluster.host({ name: 'test', modules: [audit], limits })
      host.crash()
      await Promise.all([
        app.entity(Cart, 'a').add(1),
        app.entity(Cart, 'a').checkOut(),
        cluster.clock.sleep(PURGED_MS),
      ])
      await host.restart()
      await cluster.clock.sleep(PURGED_MS)
      expect(seen).toMatchObject([{ events: [['added', 1]] }, { events: [], deleted: true }])
      expect(await countRows(cluster.db)).toBe(0)
    }))

  it('works for an operator even if the entity is suspended or cannot be loaded', () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      const [a, b] = [app.entity(Cart, 'a'), app.entity(Cart, 'b')]
      await Promise.all([a.remind('bomb', 0), b.add(1), b.add(2)])
      await suspend(cluster, Cart, 'a')
      expect(await all(app.listEntities(Cart, { suspended: true }))).toEqual(['a'])
      const model = { shards: 1, retention: '2s', initialState: () => [], events: {} } as const
      await hosts[0]!.restart({
        entities: [entity('cart', { ...model, version: 2, migrations: { 1: () => 0 } }, { commands: {} })],
      })
      expect(await errorOf(b.stateAt())).toMatch(/^SUSPENDED/)
      expect(await Promise.all(['a', 'b', 'c'].map((id) => app.deleteEntity(Cart, id)))).toEqual([true, true, false])
      expect(await app.deleteEntity(Cart, 'a')).toBe(false)
      await cluster.clock.sleep(PURGED_MS)
      expect(await countRows(cluster.db)).toBe(0)
    }))

  it("does not let an operator's delayed request delete the successor", () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      const cart = hosts[0]!.entity(Cart, 'a')
      await cart.add(1)
      const heal = hosts[0]!.partition('callers')
      const deletion = app.deleteEntity(Cart, 'a')
      await cluster.clock.sleep(300)
      await Promise.all([cart.checkOut(), cart.add(2)])
      heal()
      expect([await deletion, await cart.query('items')]).toEqual([true, [2]])
    }))

  it('returns the row count to its baseline once the retention has passed', { timeout: 900_000 }, () =>
    scenario({ modules: [cartEntity({ shards: 8 })], limits }, async ({ app, cluster }) => {
      for (const round of upTo(isFullVolume ? 50 : 1)) {
        const handles = upTo(200).map((n) => app.entity(Cart, `${round}.${n}`))
        await Promise.all(handles.flatMap((cart) => [cart.add(1), cart.remind('hold', 3_600_000)]))
        await Promise.all(handles.map((cart) => cart.checkOut()))
      }
      expect(await countRows(cluster.db)).toBeGreaterThan(1_000)
      await cluster.clock.sleep(3 * PURGED_MS)
      expect(await countRows(cluster.db)).toBe(0)
    }),
  )
})

it('a failed, rejected or unknown command creates no entity, and eventually leaves no rows', () =>
  scenario(carts, async ({ app, cluster }) => {
    await Promise.all(['fail', 'touch', 'typo'].map((name) => errorOf(app.entity('cart', name)[name]!())))
    expect(await all(app.listEntities(Cart))).toEqual([])
    await cluster.clock.sleep(PURGED_MS)
    expect(await countRows(cluster.db)).toBe(0)
  }))

it('entities can be listed in pages, without a host', () =>
  scenario({}, async ({ app, hosts }) => {
    const ids = upTo(9).map(String)
    await Promise.all(ids.map((id) => app.entity(List, id).add(1)))
    await hosts[0]!.close()
    const first = await take(4, app.listEntities(List))
    expect([...first, ...(await all(app.listEntities('list', { after: first[3] })))].sort()).toEqual(ids)
    expect(await errorOf(all(app.listEntities('lost')))).toMatch(/^NOT_FOUND: .*"lost".*list/)
  }))

describe('retention', () => {
  it('trims a quiet entity, even in a shard that no host has claimed', () =>
    scenario(carts, async ({ app, cluster, hosts }) => {
      await Promise.all(upTo(1_000).map((n) => app.entity(Cart, 'a').add(n)))
      await hosts[0]!.restart()
      await cluster.clock.sleep(PURGED_MS + 2_000)
      // The last commit, its snapshot, and the entry in the index of entities.
      expect(await countRows(cluster.db)).toBe(3)
      expect(await app.entity(Cart, 'a').stateAt()).toEqual({ revision: 1_000, state: upTo(1_000) })
    }))

  it("of 'forever' keeps all commits of an existing entity, but purges a deleted one after a day", () =>
    scenario({ modules: [cartEntity({ retention: 'forever' })], limits }, async ({ app, cluster }) => {
      const [kept, deleted] = [app.entity(Cart, 'kept'), app.entity(Cart, 'deleted')]
      await Promise.all([errorOf(kept.touch()), kept.add(1), kept.add(2), deleted.add(1), deleted.checkOut()])
      const nowMs = vi.spyOn(Directory.prototype, 'nowMs').mockReturnValue(app.nowMs() + 2 * 86_400_000)
      onTestFinished(() => nowMs.mockRestore())
      await cluster.clock.sleep(2_000)
      expect([(await kept.stateAt(2)).state, (await deleted.stateAt()).revision]).toEqual([[1], 0])
    }))

  it('does not trim the history of a workflow run that is still open', () => {
    const slow = graph('slow', { retention: '1s', shards: 1 }, (w) => void upTo(9).map((n) => w.sleep(n * 1_000)))
    return scenario({ modules: [slow], limits: { ...limits, snapshotAfterBytes: 1 } }, async ({ app, cluster }) => {
      const { id } = await app.start(slow)
      await cluster.clock.sleep(8_500)
      expect(await cluster.db.get([['$app', 'test', 'slow', 0], id, -1])).toMatchObject({ call: { name: 'start' } })
    })
  })
})

describe('expireAfter', () => {
  const Expiring = cartEntity({ expireAfter: '3s' })

  it('counts from the last call or timer, and waits for pending timers', () => {
    const cart = testEntity(Expiring)
    const existsAfter = (ms: number) => {
      cart.advance(ms)
      return cart.exists
    }
    cart.call.add(1)
    cart.advance(2_000)
    cart.call.touch()
    expect([existsAfter(2_999), existsAfter(1), cart.state]).toEqual([true, false, []])
    cart.call.remind('hold', 10_000)
    expect([existsAfter(12_999), existsAfter(1)]).toEqual([true, false])
  })

  it.each([
    ['3s', 0],
    ['1h', 1],
  ] as const)('applies the value %s of a new deploy to entities that are not in memory', (expireAfter, remaining) =>
    scenario({ modules: [Expiring], limits }, async ({ app, cluster, hosts }) => {
      await app.entity(Cart, 'a').add(1)
      await hosts[0]!.restart({ entities: [cartEntity({ expireAfter })] })
      await cluster.clock.sleep(6_000)
      expect(await all(app.listEntities(Cart))).toHaveLength(remaining)
    }),
  )

  it.each([{}, { expireAfter: '1h' }] as const)(
    'reaches entities that were idle before a deploy changed it from %o',
    (old) =>
      scenario({ modules: [cartEntity(old)], limits }, async ({ app, cluster, hosts }) => {
        await Promise.all(['a', 'b', '😀'].map((id) => app.entity(Cart, id).add(1)))
        await cluster.clock.sleep(PURGED_MS)
        await hosts[0]!.restart({ modules: [Expiring] })
        await cluster.clock.sleep(2_500)
        expect(await all(app.listEntities(Cart))).toHaveLength(3)
        await cluster.clock.sleep(5_000)
        expect(await all(app.listEntities(Cart))).toEqual([])
      }),
  )
})

describe('timers with keys', () => {
  it('share a handler, and are set, moved and cancelled separately', () => {
    const cart = testEntity(Cart)
    for (const [name, ms] of [
      ['hold:1', 10],
      ['hold:2', 20],
      ['hold:a:b', 30],
      ['hold:1', 40],
      ['hold:2', null],
    ] as const)
      cart.call.remind(name, ms)
    cart.advance(40)
    expect(cart.state).toEqual(['a:b', '1'])
    expect(() => cart.call.remind('held:1', 0)).toThrow(/no timer "held"; expected hold, bomb/)
    expect(() => cart.call.remind(`hold:${'x'.repeat(1_024)}`, 0)).toThrow(/1 to 1024 characters/)
  })

  it('all fire in order when more are due than fit into one batch', () =>
    scenario(carts, async ({ app, cluster }) => {
      const cart = app.entity(Cart, 'a')
      await Promise.all([...upTo(600).map((n) => cart.remind(`hold:${n}`, 500)), cluster.clock.sleep(1_000)])
      expect(await cart.query('items')).toEqual(upTo(600).map(String))
    }))
})

it.each([
  [{}, 30, 30],
  [{ maxEntities: 10 }, 1, 10],
  [{ maxBytes: 20_000 }, 1, 5],
] as const)('a host with the memory options %j keeps %i to %i entities', (memory, min, max) =>
  scenario({ hosts: 0 }, async ({ cluster }) => {
    const host = await cluster.host({ name: 'test', entities: [List], memory })
    await Promise.all([
      ...upTo(30).map((n) => host.entity(List, `${n}`).add('x'.repeat(1_000))),
      cluster.clock.sleep(8_000),
    ])
    const { activations } = (await readAppRegistry(cluster.db, 'test')).hosts.get(host.host!)!
    expect(activations).toBeGreaterThanOrEqual(min)
    expect(activations).toBeLessThanOrEqual(max)
  }),
)
