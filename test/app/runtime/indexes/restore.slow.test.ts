import { expect, it } from 'vitest'
import type { App } from '../../../../src/app/index.js'
import { runWithRestore } from '../workflows/restored-keys/harness.js'
import { Auction, openAuctions, prices } from './auctions.js'

it.each<[string, (app: App) => Promise<unknown>]>([
  ['just rebuilt', (app) => app.index(Auction, 'byPrice').rebuild()],
  ['complete', prices],
])('a restored cluster reads and maintains an index that was %s at the backup', async (title, prepare) => {
  await runWithRestore({
    title,
    modules: [Auction],
    charged: [],
    before: (app) => openAuctions(app, 2).then(() => prepare(app)),
    lost: (app) => Promise.all([app.entity(Auction, 'a0').edit({ price: 7 }), openAuctions(app, 1, 2)]),
    async after(app) {
      expect(await prices(app)).toEqual(['a0=0', 'a1=1'])
      await app.entity(Auction, 'a0').edit({ price: 5 })
      expect(await prices(app)).toEqual(['a1=1', 'a0=5'])
    },
  })
})
