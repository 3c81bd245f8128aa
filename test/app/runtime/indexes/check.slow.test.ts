import { expect, it } from 'vitest'
import { checkApp } from '../../../../src/app/index.js'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { checkForRepair } from '../../../../src/app/runtime/diagnostics/check.js'
import type { DamagedIndex } from '../../../../src/app/runtime/diagnostics/check-indexes.js'
import type { BatchOperation } from '../../../../src/client/index.js'
import { APP, Auction, openAuctions, prices, SHARDS, withSite } from './auctions.js'

const BY_PRICE = 3
const entry = (price: number, id: string) => indexKeys.entry({ app: APP, type: 'auction' }, BY_PRICE, price, id)
const recorded = (id: string) =>
  indexKeys.entriesOf({ shard: { app: APP, type: 'auction', number: shardNumber(id, SHARDS) }, id }, BY_PRICE)

it.each<[string, BatchOperation[]]>([
  ['a1: the index byPrice does not match its state', [{ delete: entry(5, 'a1') }, { delete: recorded('a1') }]],
  ['a1: the index byPrice lacks the entry', [{ delete: entry(5, 'a1') }]],
  ['a0: the index byPrice lacks the entry', [{ put: entry(0, 'a0'), value: { id: 'a0', price: 9 } }]],
  ['a1: the index byPrice has the stray entry', [{ put: entry(9, 'a1'), value: { id: 'a1', price: 9 } }]],
  [
    'b: the index byPrice lists it, but it does not exist',
    [
      { put: entry(9, 'b'), value: { id: 'b', price: 9 } },
      { put: recorded('b'), value: { values: [[9]], included: {}, bytes: 1 } },
    ],
  ],
  [
    '*: the index byPrice has the wrong readiness',
    [{ delete: indexKeys.readiness({ app: APP, type: 'auction' }, BY_PRICE, 0) }],
  ],
])('check needs no code to report "%s", and a rebuild repairs it', (problem, damage) =>
  withSite(Auction, async ({ app, cluster: { db } }) => {
    await openAuctions(app, 2)
    await app.entity(Auction, 'a1').edit({ price: 5 })
    await app.index(Auction, 'byPrice').ready()
    await db.batch(damage)
    const damaged: DamagedIndex[] = []
    const { problems } = await checkForRepair(db, APP, {}, (index) => damaged.push(index))
    expect(problems).toEqual([expect.stringContaining(problem)])
    expect(damaged).toEqual([{ type: 'auction', name: 'byPrice', isCurrent: true }])
    await app.index(Auction, 'byPrice').rebuild()
    expect(await prices(app)).toEqual(['a0=0', 'a1=5'])
    expect((await checkApp(db, APP)).problems).toEqual([])
  }),
)
