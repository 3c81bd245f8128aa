// The clocks of two of three nodes were ahead for a moment. Their log time has jumped, and that of the leader has not.
import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { DATA } from './requests.js'

const META = 1
const WARM_UP_MS = 15_000
/** Each client greets a random node first. */
const CLIENTS = 6

async function clusterWithFollowersAhead(aheadMs: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 'followers ahead' })
  await cluster.start()
  const admin = cluster.client()
  for (const range of [META, DATA]) await cluster.run(() => admin.cluster.transferLeader({ range, to: 1 }))
  await cluster.runFor(WARM_UP_MS)

  const corrections = [2, 3].map((id) => cluster.node(id).jumpClock(aheadMs))
  await cluster.runFor(3_000)
  for (const correct of corrections) correct()
  await cluster.runFor(WARM_UP_MS)
  const leadsMs = cluster.nodes.map((node) => node.store!.stats().timeLeadMs)
  expect(leadsMs.map((ms) => ms > limits.versionAheadMsMax)).toEqual([false, true, true])
  return cluster
}

const FIRST_CALLS: [string, (db: Holdfast) => Promise<unknown>][] = [
  ['nothing', async () => {}],
  ['a follower read', (db) => db.get('count', { consistency: 'follower' })],
  ['a status', (db) => db.cluster.status()],
  ['a change of leader', (db) => db.cluster.transferLeader({ range: DATA, to: 2 })],
]

describe.each([5_000, 3_600_000])('after the followers were %i ms ahead', (aheadMs) => {
  it.each(FIRST_CALLS)('new clients can use all ranges after %s', async (_, firstCall) => {
    const cluster = await clusterWithFollowersAhead(aheadMs)
    for (let count = 1; count <= CLIENTS; count++) {
      const db = cluster.client()
      await cluster.run(() => firstCall(db))
      expect(await cluster.run(() => db.increment('count'))).toBe(count)
      await cluster.run(() => db.cluster.configure({ deadAfter: 600_000 + count }))
    }
    expect(cluster.violations).toEqual([])
  })
})
