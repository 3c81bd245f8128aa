import { Keyv } from 'keyv'
import { describe, expect, it, onTestFinished } from 'vitest'
import { KeyvHoldfast } from '../../src/adapters/keyv.js'
import { RateLimiterHoldfast } from '../../src/adapters/rate-limiter-flexible.js'
import { SessionRecords } from '../../src/adapters/sessions/records.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import type { SimulatedCluster } from '../../src/testing/index.js'
import { ServerFixture } from '../server/support.js'
import { noise, simulated } from './fixtures.js'

const NODES = [1, 2, 3]
const limiter = (db: Holdfast) => new RateLimiterHoldfast({ storeClient: db, points: 100, duration: 60 })

async function crashAll(cluster: SimulatedCluster): Promise<void> {
  for (const node of NODES) cluster.crash(node)
  await cluster.clock.sleep(100)
}

describe.each<[string, (db: Holdfast) => Promise<unknown>]>([
  ['a get of Keyv', (db) => new KeyvHoldfast(db).get('page')],
  ['a has of Keyv', (db) => new KeyvHoldfast(db).has('page')],
  ['a set of Keyv', (db) => new KeyvHoldfast(db).set('page', 'html')],
  ['a large set of Keyv', (db) => new KeyvHoldfast(db).set('page', noise(300_000))],
  ['consuming a rate limit', (db) => limiter(db).consume('ann')],
  ['reading a rate limit', (db) => limiter(db).get('ann')],
  ['loading a session', (db) => new SessionRecords(db, {}).get('id')],
])('%s', (_, call) => {
  it(
    'fails fast throughout an outage, and works after it',
    simulated(async (cluster) => {
      const { db, clock } = cluster
      await call(db)
      await crashAll(cluster)
      for (const pauseMs of [0, 10, 500, 5_000]) {
        await clock.sleep(pauseMs)
        const startMs = clock.nowMs()
        await expect(call(db)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
        expect(clock.nowMs() - startMs).toBeLessThan(100)
      }
      for (const node of NODES) cluster.restart(node)
      await clock.sleep('2s')
      await call(db)
    }),
  )
})

it(
  'a get survives a reset of all connections',
  simulated(async (cluster) => {
    const store = new KeyvHoldfast(cluster.db)
    await store.set('page', 'html')
    const read = store.get('page')
    for (const target of NODES) cluster.inject({ kind: 'connection reset', target })
    expect(await read).toBe('html')
  }),
)

it(
  'an invalidation survives a short restart of all nodes',
  simulated(async (cluster) => {
    const store = new KeyvHoldfast(cluster.db)
    await store.set('page', 'html')
    await crashAll(cluster)
    const deleted = store.delete('page')
    await cluster.clock.sleep(500)
    for (const node of NODES) cluster.restart(node)
    expect(await deleted).toBe(true)
  }),
)

it('Keyv reports misses without waiting for a real node that has stopped', async () => {
  const fixture = new ServerFixture()
  onTestFinished(() => fixture.clear())
  const node = await (await fixture.node()).start()
  await fixture.init(node)
  const db = await connect({ endpoints: [node.client], timeout: '1m' })
  fixture.onCleanup(() => db.close())
  const cache = new Keyv({ store: new KeyvHoldfast(db) })
  cache.on('error', () => {})
  await cache.set('page', 'html')
  await node.stop()
  for (let request = 0; request < 100; request++) expect(await cache.get('page')).toBeUndefined()
}, 50_000)
