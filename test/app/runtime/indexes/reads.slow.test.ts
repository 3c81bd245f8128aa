import { describe, expect, expectTypeOf, it } from 'vitest'
import { dashboard, openTicketsBadge, Ticket } from '../../../../docs/snippets/entities/tickets.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { readEarlierTail } from '../../../../src/app/runtime/storage/earlier-tail.js'
import {
  APP,
  Auction,
  auction,
  failure,
  openAuctions,
  prices,
  SHARDS,
  type Site,
  Unindexed,
  withSite,
} from './auctions.js'

describe('reading an index', () => {
  it('returns typed rows with the indexed and included fields', () =>
    withSite(Auction, async ({ app }) => {
      await openAuctions(app, 1)
      const ending = app.index(Auction, 'ending')
      const { rows } = await ending.scanPage({ prefix: ['acme', 'open'] })
      const row = { id: 'a0', tenant: 'acme', status: 'open', endsAt: new Date(0), title: 'Lot 0', price: 0 }
      expect(rows).toEqual([row])
      expectTypeOf(rows).toEqualTypeOf<Readonly<typeof row>[]>()
      // @ts-expect-error A tenant is a string.
      expect(await ending.count({ prefix: [1] })).toBe(0)
    }))

  it.each([
    [{}, [0, 1, 2, 3, 4]],
    [{ prefix: [2] }, [2]],
    [{ start: [1], end: [4] }, [1, 2, 3]],
    [{ start: [2], end: [2] }, []],
  ] as const)('pages and counts %j in both directions, across a split', (bounds, expected) =>
    withSite(Auction, async ({ app, cluster }) => {
      await openAuctions(app, 5)
      const index = app.index(Auction, 'byPrice')
      await cluster.db.cluster.split(indexKeys.entry({ app: APP, type: 'auction' }, (await index.status()).id, 3))
      const read = async (reverse: boolean, cursor: string | null = null): Promise<number[]> => {
        const page = await index.scanPage({ ...bounds, reverse, cursor, limit: 2 })
        const rest = page.cursor === null ? [] : await read(reverse, page.cursor)
        return [...page.rows.map(({ price }) => price), ...rest]
      }
      expect(await read(false)).toEqual(expected)
      expect(await read(true)).toEqual(expected.toReversed())
      expect(await index.count(bounds)).toBe(expected.length)
    }),
  )

  it('works as the guide shows, right after the first start', () =>
    withSite(Unindexed, async ({ cluster }) => {
      const desk = await cluster.host({ name: 'desk', entities: [Ticket] })
      for (const day of [3, 1, 2]) await desk.entity(Ticket, `t${day}`).open('acme', `Day ${day}`, new Date(day))
      await desk.entity(Ticket, 't2').close()
      await desk.entity(Ticket, 't3').assign('ann')
      expect(await dashboard(desk, 'acme', 'ann', new Date(3))).toMatchObject({
        overdue: { rows: [{ title: 'Day 1' }] },
        mine: { rows: [{ title: 'Day 3' }] },
      })
    }))

  it("the guide's badge stops at 99", () =>
    withSite(Unindexed, async ({ cluster }) => {
      const desk = await cluster.host({ name: 'desk', entities: [Ticket] })
      const open = (n: number) => desk.entity(Ticket, `t${n}`).open('acme', 'Help', new Date(n))
      await Promise.all(Array.from({ length: 99 }, (_, n) => open(n)))
      expect(await openTicketsBadge(desk, 'acme')).toBe('99')
      await open(99)
      expect(await openTicketsBadge(desk, 'acme')).toBe('99+')
    }))

  it.each([
    [false, [2, 3]],
    [true, [1, 0]],
  ])('continues from a cursor after a rebuild, with reverse: %s', (reverse, expected) =>
    withSite(Auction, async ({ app }) => {
      await openAuctions(app, 4)
      const index = app.index(Auction, 'byPrice')
      const { cursor } = await index.scanPage({ reverse, limit: 2 })
      await index.rebuild()
      const { rows } = await index.scanPage({ reverse, cursor })
      expect(rows.map(({ price }) => price)).toEqual(expected)
    }),
  )

  it('keeps a prefix apart from the values that begin like it', () =>
    withSite(Auction, async ({ app }) => {
      for (const tenant of ['a', 'a\0', 'ab']) await app.entity(Auction, tenant).edit({ tenant, endsAt: new Date(0) })
      expect((await app.index(Auction, 'ending').scanPage({ prefix: ['a'] })).rows).toMatchObject([{ id: 'a' }])
    }))

  it('shows each acknowledged command through a host that has not run it', () =>
    withSite(Auction, async ({ app, cluster, host }) => {
      const other = await cluster.host({ name: APP, entities: [Auction] })
      for (let price = 1; price <= 20; price++) {
        await app.entity(Auction, 'a').edit({ price })
        expect(await Promise.all([prices(host), prices(other)])).toEqual([[`a=${price}`], [`a=${price}`]])
      }
    }))

  it('shows an entry once while it moves between ranges', () =>
    withSite(Auction, async ({ app, cluster }) => {
      await openAuctions(app, 1)
      const { id } = await app.index(Auction, 'byPrice').status()
      await cluster.db.cluster.split(indexKeys.entry({ app: APP, type: 'auction' }, id, 5))
      const move = async () => {
        for (let round = 0; round < 40; round++) await app.entity(Auction, 'a0').edit({ price: (round % 2) * 10 })
      }
      const moving = move()
      for (let round = 0; round < 40; round++) expect(await prices(app)).toHaveLength(1)
      await moving
    }))

  it('ends a page of large rows early, with a cursor for the rest', () =>
    withSite(Auction, async ({ app }) => {
      const fields = { title: 'x'.repeat(16_000), endsAt: new Date(0) }
      await Promise.all(Array.from({ length: 40 }, (_, n) => app.entity(Auction, `a${n}`).edit(fields)))
      const first = await app.index(Auction, 'ending').scanPage()
      const second = await app.index(Auction, 'ending').scanPage({ cursor: first.cursor })
      expect([first.rows.length, second.rows.length, second.cursor]).toEqual([33, 7, null])
    }))
})

describe('the entries follow', () => {
  const first = ({ app }: Site) => app.entity(Auction, 'a0')

  it.each<[string, (site: Site) => Promise<unknown>, string[]]>([
    ['a command', (site) => first(site).edit({ price: 5 }), ['a1=1', 'a0=5']],
    [
      'commands of one batch that move an entry and move it back',
      (site) => Promise.all([5, 0, 5, 0].map((price) => first(site).edit({ price }))),
      ['a0=0', 'a1=1'],
    ],
    ['a creation without an event', ({ app }) => app.entity(Auction, 'b').touch(), ['a0=0', 'b=0', 'a1=1']],
    ['a timer', (site) => Promise.all([first(site).raiseLater(), site.cluster.clock.sleep('2s')]), ['a1=1', 'a0=100']],
    ['a field that becomes null', (site) => first(site).edit({ price: null as never }), ['a1=1']],
    ['ctx.delete', (site) => first(site).remove(), ['a1=1']],
    ['deleteEntity', ({ app }) => app.deleteEntity(Auction, 'a0'), ['a1=1']],
    [
      'a deletion and a new entity with that id',
      ({ app }) => Promise.all([app.entity(Auction, 'a1').remove(), app.entity(Auction, 'a1').touch()]),
      ['a0=0', 'a1=0'],
    ],
    [
      'a command on a new owner',
      (site) => site.host.restart().then(() => first(site).edit({ price: 5 })),
      ['a1=1', 'a0=5'],
    ],
    [
      'the restore of an earlier state',
      async ({ app, cluster }) => {
        const tail = await readEarlierTail(
          cluster.db,
          { shard: { app: APP, type: 'auction', number: shardNumber('a1', SHARDS) }, id: 'a1' },
          1,
        )
        await app.entity(Auction, 'a1').edit({ price: 5 })
        const rules = { overwrite: true, includeErased: false, dueTimers: 'refuse', dryRun: false } as const
        await entityRestorerOf(app)({ type: 'auction', id: 'a1' }, tail, rules)
      },
      ['a0=0', 'a1=1'],
    ],
    [
      'rebuildEntity',
      async ({ app, host }) => {
        const edited = (state: object) => void Object.assign(state, { price: 7 })
        await host.restart({ entities: [auction({ events: { edited } })] })
        await app.rebuildEntity(Auction, 'a0')
      },
      ['a1=1', 'a0=7'],
    ],
  ])('%s', (_, change, expected) =>
    withSite(Auction, async (site) => {
      await openAuctions(site.app, 2)
      await change(site)
      expect(await prices(site.app)).toEqual(expected)
    }),
  )

  it('commands that each replace the most entries with the longest keys', () =>
    withSite(Auction, async ({ app }) => {
      const bidsOf = (round: number) =>
        Array.from({ length: 399 }, (_, n) => ({ user: `${round}/${n}`.padEnd(600), amount: n }))
      const handle = app.entity(Auction, '語'.repeat(256))
      await Promise.all([1, 2].map((round) => handle.edit({ bids: bidsOf(round) })))
      expect(await app.index(Auction, 'byBidder').count()).toBe(399)
    }))
})

describe('bad input is named, and changes nothing', () => {
  const ending = ({ app }: Site) => app.index('auction', 'ending')
  const edit = ({ app }: Site, fields: object) => app.entity(Auction, 'a0').edit({ price: 9, ...fields })
  const crowd = Array.from({ length: 400 }, (_, n) => ({ user: `u${n}`, amount: n }))

  it.each<[string, (site: Site) => Promise<unknown>, string, RegExp]>([
    [
      'an object as a key',
      (site) => edit(site, { status: { a: 1 } }),
      'COMMAND_FAILED',
      /status is {"a":1}; expected a/,
    ],
    [
      'too many entries',
      (site) => edit(site, { bids: crowd }),
      'TOO_LARGE',
      /byBidder.*401 entries.*entity of its own/,
    ],
    [
      'a forged cursor',
      (site) => ending(site).scanPage({ cursor: 's1.AAAA' }),
      'INVALID_ARGUMENT',
      /"s1.AAAA"; expected/,
    ],
    [
      "another tenant's cursor",
      async (site) => {
        const { cursor } = await ending(site).scanPage({ prefix: ['acme'], limit: 1 })
        return ending(site).scanPage({ prefix: ['aaa'], cursor })
      },
      'INVALID_ARGUMENT',
      /same bounds/,
    ],
    ['an undefined tenant', (site) => ending(site).count({ prefix: [undefined] }), 'INVALID_ARGUMENT', /undefined/],
    ['a large limit', (site) => ending(site).scanPage({ limit: 501 }), 'INVALID_ARGUMENT', /501; expected at most 500/],
    ['an unknown index', ({ app }) => app.index('auction', 'nope').count(), 'NOT_FOUND', /"nope".*ending, byBidder/],
    [
      'a declaration that no host has',
      ({ app }) => prices(app, auction({ indexes: { byPrice: { on: ['title'] } } })),
      'NOT_FOUND',
      /"byPrice".*same code/,
    ],
    [
      'dropping an index in use',
      (site) => ending(site).drop(),
      'FAILED_PRECONDITION',
      /ending.*remove it from the code/,
    ],
  ])('%s', (_, attempt, code, message) =>
    withSite(Auction, async (site) => {
      await openAuctions(site.app, 2)
      await expect(attempt(site)).rejects.toMatchObject(failure(code, message))
      expect(await prices(site.app)).toEqual(['a0=0', 'a1=1'])
      expect(await site.app.entity(Auction, 'a0').query('price')).toBe(0)
    }),
  )
})
