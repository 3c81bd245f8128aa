// What one caller writes must not keep the others from reading an index.
import { describe, expect, it } from 'vitest'
import { exposeList } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { SocketWorld } from '../../http/socket/fixtures.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'
import { APP, Auction, auction, INDEXES, openAuctions, prices, Unindexed, withSite } from './auctions.js'

const IDS = upTo(12).map((n) => `a${n - 1}`)
const CROWD = upTo(250).map((n) => ({ user: `u${n}`, amount: n }))
const nested = (depth: number): unknown => (depth === 0 ? 'x' : [nested(depth - 1)])

describe('while two releases run', () => {
  it.each([
    ['adds', Unindexed, Auction],
    ['removes', Auction, Unindexed],
  ])('no host accepts a value that does not fit an index which the second %s', (_, first, second) =>
    withSite(first, async ({ app, cluster }) => {
      await cluster.host({ name: APP, entities: [second] })
      await cluster.clock.sleep('3s')
      await openAuctions(app, IDS.length)
      for (const id of IDS)
        expect(await errorOf(app.entity(Auction, id).edit({ price: 'x'.repeat(2_000) as never }))).toMatch(/^TOO_LARGE/)
      expect(await prices(app)).toHaveLength(IDS.length)
    }),
  )

  it('a changed index leaves the room to its predecessor, until no host declares that', () =>
    withSite(Auction, async ({ app, cluster, host }) => {
      const Next = auction({ indexes: { byBidder: { on: ['bids.user'] } } })
      for (const id of IDS.slice(0, 4)) await app.entity(Auction, id).edit({ bids: CROWD })
      await cluster.host({ name: APP, entities: [Next] })
      await cluster.clock.sleep('3s')
      expect(await app.index(Auction, 'byBidder').count({ prefix: ['u1'] })).toBe(4)
      await host.close()
      await app.index(Next, 'byBidder').ready({ timeout: '10s' })
      expect(await app.index(Next, 'byBidder').count({ prefix: ['u1'] })).toBe(4)
    }))
})

it('an index that is kept only for a rollback fails no command', () =>
  withSite(Auction, async ({ app, cluster, host }) => {
    await cluster.host({ name: APP, entities: [Unindexed] })
    await cluster.clock.sleep('3s')
    await host.close()
    await cluster.clock.sleep('2s')
    for (const id of IDS) expect(await errorOf(app.entity(Auction, id).edit({ price: {} as never }))).toBe('no error')
  }))

it('a new index does not displace a complete one that is declared after it', () =>
  withSite(Auction, async ({ app, cluster, host }) => {
    await app.entity(Auction, 'a').edit({ bids: CROWD })
    await app.index(Auction, 'byBidder').ready()
    await host.close()
    await host.restart({ entities: [auction({ indexes: { byAmount: { on: ['bids.amount'] }, ...INDEXES } })] })
    await cluster.clock.sleep('1s')
    await app.entity(Auction, 'a').bid('ann', 1)
    expect(await app.index(Auction, 'byBidder').count()).toBe(CROWD.length + 1)
  }))

it('a value that is too long gets an error without the rest of the state, because clients see it', () =>
  withSite(Auction, async ({ app }) => {
    const lot = app.entity(Auction, 'a')
    await lot.edit({ tenant: 'a secret', endsAt: new Date(1) })
    const error = await errorOf(lot.edit({ status: 'x'.repeat(2_000) }))
    expect(error).toMatch(/^TOO_LARGE.*status/)
    expect(error).not.toContain('a secret')
  }))

const ODD_VALUES = [
  ...[31, 32, 33, 97, 98, 99, 100].map(nested),
  ...['\ud800', '\0', -0, Number.NaN, Number.POSITIVE_INFINITY, 2n ** 63n, 2n ** 200n, new Date(Number.NaN)],
  ...[new Uint8Array([0, 255]), [null], [undefined], new Map([[{}, 1]]), { $date: 1 }, JSON.parse('{"__proto__":1}')],
]

it.each<[string, (value: unknown) => object]>([
  ['indexed', (user) => ({ bids: [{ user }] })],
  ['included', (title) => ({ title })],
])('an odd %s value fails at most its own command', (_, fieldsWith) =>
  scenario({ modules: [Auction] }, async (fixture) => {
    const site = new SocketWorld(fixture, {
      expose: [exposeList(Auction, 'byBidder', { prefix: [], authorize: 'everybody' })],
    })
    await site.startServer()
    const lot = fixture.app.entity(Auction, 'a')
    await lot.bid('ann', 1)
    const errors: unknown[] = []
    const lists = (site.connect() as unknown as Client).lists('auction')
    lists.watch('byBidder', () => {}, { onError: (error) => errors.push(error) })
    for (const value of ODD_VALUES) {
      expect(await errorOf(lot.edit(fieldsWith(value)))).toMatch(/^(no error|COMMAND_FAILED|INVALID_ARGUMENT)/)
      expect(await lists.query('byBidder')).toMatchObject({ rows: [{ id: 'a' }] })
      await site.sleep(300)
    }
    expect(errors).toEqual([])
    await site.close()
  }),
)
