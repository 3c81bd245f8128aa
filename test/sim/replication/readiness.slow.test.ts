import { describe, expect, it } from 'vitest'
import { statusSummary } from '../../../cli/output/status-tables.js'
import type { RangeId } from '../../../src/common/base/ids.js'
import { clusterItems } from '../../../src/platform/console/problems.js'
import { RANGES, SLOW_APPENDS, SLOW_SNAPSHOTS, underLoad, writeBacklog } from './backlog.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from './placement-fixture.js'

/** The highest commit index of each range. */
function commitIndexes({ cluster }: PlacementFixture): Map<RangeId, number> {
  const commits = new Map<RangeId, number>()
  for (const { store } of cluster.nodes) {
    for (const { range, raft } of store?.replicas ?? [])
      commits.set(range, Math.max(raft.commit, commits.get(range) ?? 0))
  }
  return commits
}

function rangesBehind({ replica }: PlacementFixture, node: number, commits: Map<RangeId, number>): RangeId[] {
  return [...commits]
    .filter(([range, commit]) => (replica(node, range)?.applied ?? -1) < commit)
    .map(([range]) => range)
}

describe('a restarted node is ready only once it has what it missed', () => {
  const cases: [string, object, (fixture: PlacementFixture) => Promise<unknown>][] = [
    ['log entries', SLOW_APPENDS, async () => {}],
    ['entries of ranges that have quiesced since', SLOW_APPENDS, ({ sleep }) => sleep(10_000)],
    ['entries that only a snapshot has', SLOW_SNAPSHOTS, ({ sleep }) => sleep(10_000)],
    [
      'splits, whose new ranges it has never heard of',
      SLOW_SNAPSHOTS,
      async (fixture) => {
        for (const key of rangeKeys(RANGES)) await fixture.db.cluster.split(`${key}/`)
        for (let round = 0; round < 40; round++)
          await Promise.all(rangeKeys(RANGES).map((key) => fixture.db.put(key, new Uint8Array(500))))
        await fixture.sleep(10_000)
      },
    ],
    ['everything, because its WAL is gone', SLOW_SNAPSHOTS, async ({ cluster }) => cluster.wipe(3)],
  ]
  it.each(cases)('%s', (_, limits, meanwhile) =>
    withPlacementFixture({ ranges: RANGES, limits }, async (fixture) => {
      fixture.cluster.crash(3)
      await writeBacklog(fixture)
      await meanwhile(fixture)
      const commits = commitIndexes(fixture)
      fixture.cluster.restart(3)
      await fixture.untilReady(3)
      expect(rangesBehind(fixture, 3, commits)).toEqual([])
    }),
  )
})

it('a node is not ready while it lacks a range that was split off when it was down', () =>
  withPlacementFixture({ ranges: 1, limits: SLOW_SNAPSHOTS }, async (fixture) => {
    const { cluster, db, sleep, blockLink, replica, readiness, untilReady } = fixture
    cluster.crash(3)
    await sleep(2_000)
    const { range: child } = await db.cluster.split('k12')
    for (const range of [1, 2]) await db.cluster.transferLeader({ range, to: 1 })
    await db.cluster.transferLeader({ range: child, to: 2 })
    await writeBacklog(fixture)
    await sleep(10_000)
    // Node 3 hears from every leader except that of the new range.
    blockLink(2, 3)
    cluster.restart(3)
    await sleep(15_000)
    expect(replica(3, child)).toBeUndefined()
    expect(readiness(3)).toEqual({ ready: false, reason: 'catching up', ranges: [child] })
    cluster.network.unblock('node 2', 'node 3')
    await untilReady(3)
  }))

describe('a node becomes ready', () => {
  it('if it has missed nothing, and all its ranges are quiescent', () =>
    withPlacementFixture({ ranges: RANGES }, async ({ cluster, sleep, readiness }) => {
      await sleep(10_000)
      cluster.crash(3)
      await sleep(10_000)
      while (cluster.node(1).store!.stats().quiescent < RANGES) await sleep(100)
      cluster.restart(3)
      await sleep(2_000)
      expect(readiness(3)).toEqual({ ready: true })
    }))

  it.each([1, 3, 5])('if all %i nodes start together', (nodes) =>
    withPlacementFixture({ ranges: RANGES, nodes, replicas: Math.min(nodes, 3) }, async (fixture) => {
      const { cluster, sleep, readiness } = fixture
      await writeBacklog(fixture)
      const ids = cluster.nodes.map(({ id }) => id)
      for (const id of ids) cluster.crash(id)
      for (const id of ids) cluster.restart(id)
      await sleep(5_000)
      expect(ids.map(readiness)).toEqual(ids.map(() => ({ ready: true })))
    }),
  )

  it('if it has more ranges than it may wake at once', () =>
    withPlacementFixture({ ranges: 30, limits: { unquiescingMax: 2 } }, async (fixture) => {
      fixture.cluster.crash(3)
      for (const key of rangeKeys(30)) await fixture.db.put(key, 1)
      await fixture.sleep(3_000)
      const commits = commitIndexes(fixture)
      fixture.cluster.restart(3)
      await fixture.untilReady(3)
      expect(rangesBehind(fixture, 3, commits)).toEqual([])
    }))

  it('while another node is down', () =>
    withPlacementFixture({ ranges: RANGES }, async ({ cluster, sleep, readiness }) => {
      cluster.crash(2)
      cluster.crash(3)
      cluster.restart(3)
      await sleep(5_000)
      expect(readiness(3)).toEqual({ ready: true })
    }))

  it('under steady load, and stays ready while ranges split and change their leaders', () =>
    withPlacementFixture({ ranges: RANGES }, async (fixture) => {
      const { cluster, db, sleep, readiness, untilReady } = fixture
      const seen = new Set<string>()
      cluster.crash(3)
      await underLoad(fixture, async () => {
        await sleep(1_500)
        cluster.restart(3)
        await untilReady(3)
        let isChanging = true
        const probing = (async () => {
          for (; isChanging; await sleep(0.2)) seen.add(JSON.stringify(readiness(3)))
        })()
        await db.cluster.split('k10/a')
        for (const to of [1, 2, 3]) await db.cluster.transferLeader({ range: 2, to })
        await sleep(200)
        isChanging = false
        await probing
      })
      expect([...seen]).toEqual(['{"ready":true}'])
    }))
})

it('status and the console name the node that is catching up', () =>
  withPlacementFixture({ ranges: RANGES, limits: SLOW_SNAPSHOTS }, async (fixture) => {
    const { cluster, db, sleep, readiness, untilReady } = fixture
    cluster.crash(3)
    await writeBacklog(fixture)
    await sleep(10_000)
    cluster.restart(3)
    await sleep(1_500)
    const status = await db.cluster.status()
    expect(readiness(3)).toMatchObject({ ready: false, reason: 'catching up' })
    expect(statusSummary(status, null).match(/Node \d is catching up/g)).toEqual(['Node 3 is catching up'])
    expect(clusterItems(status).map(({ title }) => title)).toContainEqual(expect.stringMatching(/^Node 3 is catching/))
    await untilReady(3)
    expect(statusSummary(await db.cluster.status(), null)).not.toContain('catching up')
  }))
