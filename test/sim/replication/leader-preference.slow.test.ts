import { describe, expect, it } from 'vitest'
import { placementText } from '../../../cli/output/placement-tables.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from './placement-fixture.js'

const RANGES = 6
const NEAR = ['region=eu']
/** Nodes 1 and 2 are near the clients, and node 3 is far away. */
const localities = [['region=eu', 'zone=a'], ['region=eu', 'zone=b'], ['region=us']]
const options = { ranges: RANGES, localities }

/** The number of ranges that the node leads now, including the meta range. */
function ledBy({ cluster }: PlacementFixture, node: number): number {
  return [...(cluster.node(node).store?.replicas ?? [])].filter(({ isLeader }) => isLeader).length
}

async function untilLeads(fixture: PlacementFixture, node: number, ranges: number): Promise<void> {
  while (ledBy(fixture, node) !== ranges) await fixture.sleep(100)
}

async function prefer({ db, sleep, untilBalanced }: PlacementFixture, leaderPreference: string[]): Promise<void> {
  await db.cluster.configure({ leaderPreference })
  await sleep(3_000)
  await untilBalanced()
}

function delay({ cluster }: PlacementFixture, node: number, delayMs: number): () => void {
  const others = [...cluster.nodes.map(({ endpoint }) => endpoint), ...cluster.clientEndpoints]
  const quality = { ...healthyLink, delayMs }
  const resets = others.flatMap((other) => [
    cluster.network.setLink(other, `node ${node}`, quality),
    cluster.network.setLink(`node ${node}`, other, quality),
  ])
  return () => {
    for (const reset of resets) reset()
  }
}

/** Writes to every range in turn, and returns the highest latency. */
async function slowestPutMs({ db, cluster }: PlacementFixture): Promise<number> {
  let slowestMs = 0
  for (const key of rangeKeys(RANGES)) {
    const startMs = cluster.nowMs
    await db.put(key, 1)
    slowestMs = Math.max(slowestMs, cluster.nowMs - startMs)
  }
  return slowestMs
}

/** Elections pick leaders at random, so this gives the far node a share without pinning it there. */
async function startOnFarNode(fixture: PlacementFixture): Promise<void> {
  await prefer(fixture, ['region=us'])
  await prefer(fixture, [])
  expect(ledBy(fixture, 3)).toBe(fixture.cluster.initialSplitKeys.length + 2)
}

describe('a leader preference', () => {
  it('leaves a node that is 40 ms away without leaderships, even of the meta range, so that latency falls', () =>
    withPlacementFixture(options, async (fixture) => {
      await startOnFarNode(fixture)
      delay(fixture, 3, 20)
      await slowestPutMs(fixture)
      expect(await slowestPutMs(fixture)).toBeGreaterThan(80)
      await prefer(fixture, NEAR)
      expect(ledBy(fixture, 3)).toBe(0)
      await slowestPutMs(fixture)
      expect(await slowestPutMs(fixture)).toBeLessThan(10)
    }))

  it('balances leaderships among the preferred nodes, and then moves none', () =>
    withPlacementFixture({ ...options, ranges: 30 }, async (fixture) => {
      await prefer(fixture, ['zone=a'])
      await prefer(fixture, NEAR)
      const { leaderChanges } = fixture.cluster
      await fixture.sleep(30_000)
      expect(fixture.cluster.leaderChanges).toBe(leaderChanges)
      expect(Math.abs(ledBy(fixture, 1) - ledBy(fixture, 2))).toBeLessThanOrEqual(8)
      expect(ledBy(fixture, 3)).toBe(0)
    }))

  type Change = (fixture: PlacementFixture) => unknown
  const outages: [string, Change, Change][] = [
    ['down', ({ cluster }) => cluster.crash(1), ({ cluster }) => cluster.restart(1)],
    ['draining', ({ db }) => db.cluster.drain(1), ({ db }) => db.cluster.recommission(1)],
    [
      'out of disk space',
      ({ cluster }) => Object.assign(cluster.node(1).disk.usage, { freeBytes: 1_000_000 }),
      ({ cluster }) => Object.assign(cluster.node(1).disk.usage, { freeBytes: null }),
    ],
  ]

  it.each(outages)('falls back to its next entry while the first node is %s', (_, begin, end) =>
    withPlacementFixture(options, async (fixture) => {
      await prefer(fixture, ['region=eu,zone=a', 'region=eu'])
      expect(ledBy(fixture, 1)).toBe(RANGES + 1)
      await begin(fixture)
      await untilLeads(fixture, 2, RANGES + 1)
      await end(fixture)
      await untilLeads(fixture, 1, RANGES + 1)
    }),
  )

  it('lets other nodes lead while no preferred one is up, and waits a minute for one that returns', () =>
    withPlacementFixture(options, async (fixture) => {
      await prefer(fixture, ['zone=a'])
      fixture.cluster.crash(1)
      await fixture.sleep(10_000)
      await slowestPutMs(fixture)
      fixture.cluster.restart(1)
      await fixture.sleep(30_000)
      expect(ledBy(fixture, 1)).toBe(0)
      await untilLeads(fixture, 1, RANGES + 1)
    }))

  it('does not block writes for a preferred node that lags, and applies once it has caught up', () =>
    withPlacementFixture(options, async (fixture) => {
      const { db, cluster } = fixture
      await prefer(fixture, ['zone=b'])
      await db.cluster.transferLeader({ range: 1, to: 2 })
      await slowestPutMs(fixture)
      const reset = cluster.network.setLink('node 2', 'node 1', { ...healthyLink, delayMs: 700 })
      const slowestUntil = async (endMs: number) => {
        let slowestMs = 0
        for (; cluster.nowMs < endMs; await fixture.sleep(100))
          slowestMs = Math.max(slowestMs, await slowestPutMs(fixture))
        return slowestMs
      }
      await slowestUntil(cluster.nowMs + 2_000)
      const [slowestMs] = await Promise.all([
        slowestUntil(cluster.nowMs + 8_000),
        db.cluster.configure({ leaderPreference: ['zone=a'] }),
      ])
      expect(slowestMs).toBeLessThan(100)
      reset()
      await untilLeads(fixture, 1, RANGES)
    }))

  it('skips a node without a replica, and explains that', () =>
    withPlacementFixture({ ...options, ranges: 1, nodes: 4, replicas: 3, localities: [] }, async (fixture) => {
      await prefer(fixture, ['host=node4', 'host=node2'])
      expect(ledBy(fixture, 2)).toBe(2)
      expect(await fixture.db.cluster.explain(2)).toContain('node 4 is preferred as the leader, but it has no voter')
    }))

  it('applies to ranges from later splits', () =>
    withPlacementFixture({ ...options, ranges: 1 }, async (fixture) => {
      await prefer(fixture, ['zone=b'])
      for (const key of rangeKeys(20)) await fixture.db.cluster.split(key)
      await fixture.untilBalanced()
      expect(ledBy(fixture, 2)).toBe(22)
    }))

  it('applies again within seconds after all nodes have restarted', () =>
    withPlacementFixture(options, async (fixture) => {
      await prefer(fixture, ['zone=b'])
      for (const node of [1, 2, 3]) fixture.cluster.crash(node)
      for (const node of [1, 2, 3]) fixture.cluster.restart(node)
      await fixture.sleep(10_000)
      expect(ledBy(fixture, 2)).toBe(RANGES + 1)
    }))

  it('respects a manual transfer', () =>
    withPlacementFixture(options, async (fixture) => {
      await prefer(fixture, NEAR)
      await fixture.db.cluster.transferLeader({ range: 2, to: 3 })
      await fixture.sleep(10_000)
      expect(fixture.cluster.leaderOf(2)).toBe(3)
    }))

  it.each([
    [['region=asia'], /region=asia matches no node.* are: region=eu,zone=a,host=node1; /],
    [['region=eu', 'region=us,zone=a'], /region=us,zone=a matches no node/],
    [['eu'], /"eu".*such as region=eu/],
    [Array(9).fill('region=eu'), /at most 8 entries/],
    ['region=eu', /an array of strings/],
  ])('rejects %j', (leaderPreference, message) =>
    withPlacementFixture({ ...options, ranges: 1 }, async ({ db }) => {
      await expect(db.cluster.configure({ leaderPreference: leaderPreference as string[] })).rejects.toThrow(message)
      expect((await db.cluster.placement()).settings.leaderPreference).toEqual([])
    }),
  )

  it('shows in the status when its last node has been decommissioned', () =>
    withPlacementFixture({ ...options, ranges: 1, nodes: 4, replicas: 3 }, async (fixture) => {
      await prefer(fixture, ['region=us', 'region=eu'])
      await fixture.db.cluster.decommission(3)
      const report = await fixture.untilDecommissioned(3)
      expect(placementText(report)).toContain('leaders prefer region=us (matches no node) and then region=eu')
    }))
})
