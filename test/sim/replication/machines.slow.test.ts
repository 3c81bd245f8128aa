import { expect, it } from 'vitest'
import { type PlacementFixture, withPlacementFixture } from './placement-fixture.js'

const CONTAINERS = [1, 2, 3]

/** Restarts the nodes with a new boot id, one after another. */
async function boot({ cluster, sleep }: PlacementFixture, bootId: string, pauseMs: number): Promise<void> {
  for (const node of CONTAINERS) cluster.crash(node)
  await sleep(5_000)
  for (const node of CONTAINERS) {
    cluster.node(node).bootId = bootId
    cluster.restart(node)
    await sleep(pauseMs)
  }
}

it('containers of one machine get one replica of each range together, and its reboot moves nothing', () =>
  // Nodes 4 and 5 report no boot id, as nodes of 0.8.0 do.
  withPlacementFixture({ ranges: 4, nodes: 5, replicas: 3, timeoutMs: 900_000 }, async (fixture) => {
    const { db, sleep, untilBalanced } = fixture
    const replicas = async () =>
      (await db.cluster.status()).ranges.map(({ members }) => members.filter(({ role }) => role === 'voter'))
    await boot(fixture, 'first', 0)
    await sleep(10_000)
    await untilBalanced()
    const spread = await replicas()
    for (const members of spread) expect(members.filter(({ node }) => CONTAINERS.includes(node))).toHaveLength(1)

    await boot(fixture, 'second', 30_000)
    await sleep(70_000)
    await untilBalanced()
    expect(await replicas()).toEqual(spread)
  }))

it('one machine with all nodes serves, and is balanced', () =>
  withPlacementFixture({ ranges: 2 }, async (fixture) => {
    await boot(fixture, 'first', 0)
    await fixture.db.put('a', 1)
    expect((await fixture.untilBalanced()).problems).toEqual([])
  }))
