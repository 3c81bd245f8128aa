import { describe, expect, it } from 'vitest'
import { drainItems } from '../../../src/platform/console/problems.js'
import { RANGES, SLOW_SNAPSHOTS, underLoad, writeBacklog } from './backlog.js'
import { type PlacementFixture, withPlacementFixture } from './placement-fixture.js'

const SLOWER_SNAPSHOTS = { ...SLOW_SNAPSHOTS, snapshotBytesPerSecondMax: 4 * 1_024 }

const memberships = async ({ db }: PlacementFixture) =>
  (await db.cluster.placement()).nodes.map(({ membership }) => membership)

function isolate({ blockLink }: PlacementFixture, node: number): void {
  for (const other of [1, 2]) {
    blockLink(node, other)
    blockLink(other, node)
  }
}

describe('draining one of three nodes is refused, without an effect, while another', () => {
  const cases: [string, (fixture: PlacementFixture) => Promise<unknown>][] = [
    ['is down', async ({ cluster }) => cluster.crash(3)],
    ['is drained', ({ db }) => db.cluster.drain(3)],
    [
      'has a full disk',
      async (fixture) => {
        fixture.cluster.node(3).disk.usage.freeBytes = 0
        await fixture.sleep(3_000)
      },
    ],
    [
      'is catching up',
      async (fixture) => {
        fixture.cluster.crash(3)
        await writeBacklog(fixture)
        await fixture.sleep(10_000)
        fixture.cluster.restart(3)
        await fixture.sleep(1_500)
      },
    ],
    [
      'knows no leader',
      async (fixture) => {
        isolate(fixture, 3)
        await fixture.sleep(5_000)
      },
    ],
    [
      'is far behind',
      async (fixture) => {
        fixture.cluster.pause(3)
        await writeBacklog(fixture)
        await fixture.sleep(10_000)
        fixture.cluster.resume(3)
        await fixture.sleep(1_500)
      },
    ],
  ]
  it.each(cases)('%s', (cause, degrade) =>
    withPlacementFixture({ ranges: RANGES, limits: SLOWER_SNAPSHOTS }, async (fixture) => {
      await fixture.untilReady(3)
      await degrade(fixture)
      await expect(fixture.db.cluster.drain(1)).rejects.toMatchObject({
        code: 'FAILED_PRECONDITION',
        message: expect.stringMatching(`^without node 1, ranges? \\d.* no majority: .*node 3 ${cause}.*--force`),
      })
      expect((await memberships(fixture))[0]).toBe('active')
    }),
  )
})

describe('a drain is allowed', () => {
  it('under steady load, although followers lag', () =>
    withPlacementFixture({ ranges: RANGES }, async (fixture) => {
      await underLoad(fixture, async () => {
        await fixture.sleep(500)
        await fixture.db.cluster.drain(1)
      })
      expect(await memberships(fixture)).toEqual(['draining', 'active', 'active'])
    }))

  it('for the node that is down', () =>
    withPlacementFixture({ ranges: RANGES }, async (fixture) => {
      fixture.cluster.crash(3)
      await fixture.sleep(5_000)
      await fixture.db.cluster.drain(3)
      expect(await memberships(fixture)).toEqual(['active', 'active', 'draining'])
    }))

  it('for a second node if ranges have five voters, but not for a third', () =>
    withPlacementFixture({ ranges: RANGES, nodes: 5, replicas: 5 }, async ({ cluster, db, sleep }) => {
      cluster.crash(5)
      await sleep(5_000)
      await db.cluster.drain(1)
      await expect(db.cluster.drain(2)).rejects.toThrow(/node 1 is drained, node 5 is down.*drain N --cancel/)
    }))

  it('in a cluster of two only with force, and can always be cancelled', () =>
    withPlacementFixture({ ranges: RANGES, nodes: 2, replicas: 2 }, async (fixture) => {
      const { cluster } = fixture.db
      await expect(cluster.drain(1)).rejects.toThrow('there are too few other voters')
      await cluster.drain(1, { force: true })
      expect(await memberships(fixture)).toEqual(['draining', 'active'])
      await cluster.recommission(1)
      expect(await memberships(fixture)).toEqual(['active', 'active'])
    }))
})

it('of two concurrent drains, at most one succeeds and stays', () =>
  withPlacementFixture({ ranges: RANGES }, async (fixture) => {
    await fixture.untilBalanced()
    const results = await Promise.allSettled([1, 2].map((node) => fixture.cluster.client().cluster.drain(node)))
    const expected = results.map(({ status }) => (status === 'fulfilled' ? 'draining' : 'active'))
    expect(expected).toContain('active')
    expect(await memberships(fixture)).toEqual([...expected, 'active'])
  }))

it('the console shows a drain until it is cancelled', () =>
  withPlacementFixture({ ranges: RANGES }, async ({ db }) => {
    const titles = async () => drainItems(await db.cluster.placement()).map(({ title }) => title)
    await db.cluster.drain(1)
    expect(await titles()).toEqual(['Node 1 is drained'])
    await db.cluster.recommission(1)
    expect(await titles()).toEqual([])
  }))

it('a repeated drain is refused once another node has failed, and the node stays drained', () =>
  withPlacementFixture({ ranges: RANGES }, async (fixture) => {
    await fixture.db.cluster.drain(1)
    await fixture.until(({ nodes }) => nodes[0]!.leaders === 0)
    fixture.cluster.crash(3)
    await expect(fixture.db.cluster.drain(1)).rejects.toThrow('node 3 is down')
    expect((await memberships(fixture))[0]).toBe('draining')
  }))
