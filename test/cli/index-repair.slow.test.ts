import { afterAll, beforeAll, expect, it } from 'vitest'
import { type App, createApp } from '../../src/app/index.js'
import { indexKeys } from '../../src/app/model/entity/indexes/rows.js'
import { connect } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { APP, Auction, openAuctions, prices } from '../app/runtime/indexes/auctions.js'
import { CliHarness } from './harness.js'

let cluster: LocalCluster
let app: App
beforeAll(async () => {
  cluster = await startLocalCluster()
  app = await createApp(cluster.db, { name: APP, entities: [Auction], timeout: '1m' })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))

it('holdfast app check --repair rebuilds an index that has lost an entry', async () => {
  const index = app.index(Auction, 'byPrice')
  await openAuctions(app, 2)
  await cluster.db.delete(indexKeys.entry({ app: APP, type: 'auction' }, (await index.status()).id, 1, 'a1'))
  const out = expect.stringMatching(/problem: auction\/a1.*\nrepair: the index byPrice of auction is being rebuilt/)
  expect(await cli.run(['app', 'check', APP, '--repair'])).toMatchObject({ exit: 1, out })
  await index.ready()
  expect(await prices(app)).toEqual(['a0=0', 'a1=1'])
  expect(await cli.run(['app', 'check', APP])).toMatchObject({ exit: 0 })
})
