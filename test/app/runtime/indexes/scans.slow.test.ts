import { describe, expect, it } from 'vitest'
import type { App } from '../../../../src/app/index.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { continueIndexScan } from '../../../../src/app/runtime/storage/indexes/scan.js'
import { PAGE_ROWS } from '../../../../src/common/base/index-keys.js'
import { APP, Auction, failure, openAuctions, prices, SHARDS, type Site, withSite } from './auctions.js'

const COUNT = 2 * PAGE_ROWS + 10
const LAST = COUNT - 1

/** Moves the first row to the end, and the last to the start. */
async function swapEnds(app: App): Promise<void> {
  await app.entity(Auction, 'a0').edit({ price: COUNT })
  await app.entity(Auction, `a${LAST}`).edit({ price: -1 })
}

describe('a scan of an index', () => {
  it.each<[string, (site: Site) => Promise<unknown>]>([
    ['nothing else', async () => {}],
    ['a rebuild', ({ app }) => app.index(Auction, 'byPrice').rebuild()],
    ['a pause that outlasts the history of the store', ({ cluster }) => cluster.clock.sleep('25m')],
  ])('has each row once if rows move, followed by %s', (_, disturb) =>
    withSite(Auction, async (site) => {
      const { app, cluster } = site
      await openAuctions(app, COUNT)
      const index = app.index(Auction, 'byPrice')
      await cluster.db.cluster.split(
        indexKeys.entry({ app: APP, type: 'auction' }, (await index.status()).id, LAST - 2),
      )
      const before = await prices(app)
      const seen: string[] = []
      for await (const { id, price } of index.scan()) {
        seen.push(`${id}=${price}`)
        if (seen.length > 1) continue
        await swapEnds(app)
        await disturb(site)
      }
      expect(seen).toHaveLength(COUNT)
      expect(seen).toEqual(before)
    }),
  )

  it('refuses a version that no first page has had', () =>
    withSite(Auction, async ({ app, cluster }) => {
      await openAuctions(app, 1)
      const { id } = await app.index(Auction, 'byPrice').status()
      const stored = { app: APP, type: 'auction', shards: SHARDS, index: { id, name: 'byPrice', on: ['price'] } }
      const view = { at: Number.MAX_SAFE_INTEGER, indexId: id }
      const page = continueIndexScan(cluster.db, stored as never, {}, { view })
      await expect(page).rejects.toMatchObject(failure('INVALID_ARGUMENT', /the version of the scan/))
    }))
})
