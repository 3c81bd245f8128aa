import { expect } from 'vitest'
import { startNodes, upTo } from '../traffic/fleets.js'
import { measureTraffic } from '../traffic/meter.js'

const WAVES = 50
const GETS_PER_WAVE = 64
const WAVE_MS = 10
const KEY_STRIDE = 7_919

/**
 * Sends 6,400 gets a second, in waves, to three nodes with spread leaders. Expects them to take few peer messages,
 * counting all that the nodes send meanwhile, and to wake no replica.
 */
export async function expectCheapGets({ rangesPerNode }: { rangesPerNode: number }): Promise<void> {
  const { cluster, db, keys } = await startNodes(3, rangesPerNode)
  const keyAt = (n: number) => keys[(n * KEY_STRIDE) % keys.length]!
  const rafts = cluster.nodes.flatMap(({ store }) => [...store!.replicas].map(({ raft }) => raft))
  const ranges = await cluster.run(() => db.cluster.ranges())
  await cluster.run(() =>
    Promise.all(ranges.map(({ id }) => db.cluster.transferLeader({ range: id, to: 1 + (id % 3) }))),
  )
  const leaders = cluster.nodes.map(({ store }) => store!.stats().leaders)
  expect(Math.min(...leaders), 'the fewest leaders on a node').toBeGreaterThan(rangesPerNode / 2)
  // The client learns the routes, and the nodes their round trips.
  await cluster.run(() => Promise.all(keys.map((key) => db.get(key))))
  // Stay clear of the membership probes, which wake some ranges every five seconds.
  await cluster.runFor(12_550 - (cluster.nowMs % 5_000))
  let awakeMax = 0
  const { byType } = await measureTraffic(cluster, WAVES * GETS_PER_WAVE, async () => {
    for (const wave of upTo(WAVES)) {
      await cluster.run(() => Promise.all(upTo(GETS_PER_WAVE).map((at) => db.get(keyAt(wave * GETS_PER_WAVE + at)))))
      awakeMax = Math.max(awakeMax, rafts.filter(({ isQuiescent }) => !isQuiescent).length)
      await cluster.runFor(WAVE_MS)
    }
  })
  const { get, reply, keepalive, ...peerMessages } = byType
  const perGet = Object.values(peerMessages).reduce((sum, count) => sum + count, 0)
  expect(get).toBe(1)
  expect(perGet, JSON.stringify(peerMessages)).toBeLessThanOrEqual(0.3)
  expect(awakeMax).toBe(0)
  expect(cluster.violations).toEqual([])
}
