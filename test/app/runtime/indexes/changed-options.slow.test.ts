/** After any change of an index's declaration, a read has what sorting the states in plain JavaScript yields. */
import { describe, expect, it } from 'vitest'
import { changesBetween, startRelease } from '../changed-options.js'
import { errorOf, scenario, take, upTo } from '../entities/fixtures.js'
import { Auction, auction, type State } from './auctions.js'

type Field = 'price' | 'visits' | 'title'
type Declaration = { readonly on: Field[]; readonly include?: Field[] } | null

const BY_PRICE: Declaration = { on: ['price'] }
const OTHERS: [string, Declaration][] = [
  ['on', { on: ['visits'] }],
  ['the length of on', { on: ['price', 'visits'] }],
  ['include', { on: ['price'], include: ['title'] }],
  ['the whole index', null],
]

const release = (declaration: Declaration) => auction({ shards: 2, indexes: declaration ? { lots: declaration } : {} })

describe.each(OTHERS)('a change of %s', (_, other) => {
  const cases = changesBetween<Declaration>(BY_PRICE, other).flatMap((change) =>
    ['quiet', 'busy', 'overdue'].map((data) => ({ ...change, data })),
  )

  it.each(cases)('to $to by $way, over $data entities', ({ from, to, way, data }) =>
    scenario({ hosts: 0 }, async (fixture) => {
      const { app, cluster } = fixture
      const next = release(to)
      const { replace } = await startRelease(fixture, {
        from: { modules: [release(from)] },
        to: { modules: [next] },
        way,
      })
      const lots = upTo(6).map((n) => ({ id: `a${n}`, price: n, visits: 10 - n, title: `Lot ${n}` }))
      const edit = (id: string, fields: Partial<State>) => app.entity(Auction, id).edit(fields)
      await Promise.all(lots.map(({ id, ...fields }) => edit(id, fields)))
      if (data === 'overdue') await app.entity(Auction, 'a1').raiseLater()
      let call: Promise<unknown> | undefined
      await replace(async () => {
        if (data === 'busy') call = edit('a1', { price: 101 })
        if (data === 'overdue') await cluster.clock.sleep('2s')
      })
      await Promise.all([call, cluster.clock.sleep('2s')])
      if (data !== 'quiet') lots[0]!.price = 101
      if (to === null) {
        await app.index('auction', 'lots').drop()
        expect(await errorOf(app.index('auction', 'lots').count())).toMatch(/^NOT_FOUND/)
        return
      }
      const fields = ['id', ...to.on, ...(to.include ?? [])] as const
      const expected = lots
        .toSorted((a, b) => Number(a[to.on[0]!]) - Number(b[to.on[0]!]))
        .map((lot) => Object.fromEntries(fields.map((field) => [field, lot[field]])))
      expect(await take(9, app.index(next, 'lots' as 'byPrice').scan())).toEqual(expected)
    }),
  )
})
