import { afterEach, describe, expect, it, vi } from 'vitest'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { RangeIdAllocator } from '../../../src/store/replicas/node/index/range-id-allocator.js'
import { SimNode } from '../../../src/testing/simulator/node.js'
import type { DiskCopy } from '../../../src/testing/simulator/world/disk.js'
import { PlacementFixture } from '../replication/placement-fixture.js'
import { MergeFixture, overwrite, SHORT_LOGS, split } from './merge-fixture.js'

afterEach(() => {
  vi.restoreAllMocks()
})

async function replaceDisk(fixture: MergeFixture, id: number): Promise<void> {
  const { cluster } = fixture
  cluster.wipe(id)
  cluster.restart(id)
  await fixture.waitFor(() => cluster.node(id).whyUnhealthy === null)
}

/** The id of the node's voter in the range of 'w'. */
function voterOn(fixture: MergeFixture, id: number): number | undefined {
  return fixture.rangeOf('w').replicas.find(({ node, role }) => node === id && role === 'voter')?.replica
}

/** Truncates the logs, lets one node return as another fails, and writes to the range of 'w'. */
async function expectMajorityToServe(fixture: MergeFixture, nodes: { returns: number; fails: number }): Promise<void> {
  const { cluster, db } = fixture
  await overwrite(fixture, 'tw')
  cluster.crash(nodes.fails)
  cluster.restart(nodes.returns)
  await cluster.run(() => db.put('w', 'written', { timeout: 30_000 }))
  expect(cluster.violations).toEqual([])
}

describe('after a recovery of the meta range', () => {
  const LOST = [1, 2]
  const start = () => MergeFixture.start({ nodes: 5, replicas: 3, limits: SHORT_LOGS })

  async function recover(fixture: MergeFixture): Promise<void> {
    const { cluster, db } = fixture
    await cluster.run(() => db.put('w', 'row'))
    await cluster.runFor(3_000)
    // The lost nodes will have to run a meta range of their own, which must not move data to the survivors.
    await cluster.run(() => db.cluster.configure({ paused: true }))
    for (const id of LOST) cluster.crash(id)
    await cluster.runFor(3_000)
    await cluster.run(() => db.cluster.recover({ lost: LOST }))
    await cluster.run(() => db.cluster.configure({ paused: false }))
    await fixture.waitFor(() => [3, 4, 5].every((id) => voterOn(fixture, id) !== undefined), 60_000)
    await cluster.runFor(5_000)
  }

  async function rejoinThroughLostNodes(fixture: MergeFixture): Promise<void> {
    const { cluster } = fixture
    for (const id of [3, 4, 5]) cluster.crash(id)
    for (const id of LOST) cluster.restart(id)
    await replaceDisk(fixture, 5)
    for (const id of LOST) cluster.crash(id)
    for (const id of [3, 4]) cluster.restart(id)
    await cluster.runFor(15_000)
  }

  it('a survivor that rejoins through the lost nodes does not reuse its replica id', async () => {
    const fixture = await start()
    await recover(fixture)
    const before = voterOn(fixture, 5)!
    await rejoinThroughLostNodes(fixture)
    expect(voterOn(fixture, 5)).toBeGreaterThan(before)
  })

  it.each([
    ['before the recovery', (fixture: MergeFixture) => replaceDisk(fixture, 5).then(() => recover(fixture))],
    ['through the lost nodes', (fixture: MergeFixture) => recover(fixture).then(() => rejoinThroughLostNodes(fixture))],
  ])('a survivor that has rejoined %s needs no quorum for a later split', async (_, history) => {
    const fixture = await start()
    await history(fixture)
    fixture.cluster.crash(5)
    await split(fixture, 'w')
    await expectMajorityToServe(fixture, { returns: 5, fails: 4 })
  })
})

it('a delayed reply does not give a split an id from before a disk was replaced', async () => {
  const fixture = await MergeFixture.start({ limits: SHORT_LOGS })
  const { cluster, db } = fixture
  const lead = (range: number) => cluster.run(() => db.cluster.transferLeader({ range, to: 1 }))
  await lead(META_RANGE)
  await lead(fixture.rangeOf('w').range)
  const { onAllocated } = RangeIdAllocator.prototype
  const replies = vi.spyOn(RangeIdAllocator.prototype, 'onAllocated').mockImplementationOnce(() => {})
  await split(fixture, 'm')
  const delayed = replies.mock.calls[0]!
  await replaceDisk(fixture, 3)
  await fixture.waitFor(() => cluster.whyNotRecovered === null)
  cluster.crash(3)
  await lead(fixture.rangeOf('w').range)
  replies.mockImplementationOnce(function (this: RangeIdAllocator, ...reply) {
    onAllocated.apply(this, delayed)
    onAllocated.apply(this, reply)
  })
  await split(fixture, 'w')
  await expectMajorityToServe(fixture, { returns: 3, fails: 2 })
})

describe('a directory that is reset to before its first start has no rejoin mark', () => {
  it.each([
    { origin: 'an initial member, as after a second restore', id: 3 },
    { origin: 'a node that has joined', id: 4 },
  ])('one peer that has seen $origin rejects it before it votes', async ({ id }) => {
    const unused = new Map<number, DiskCopy>()
    const { start } = SimNode.prototype
    vi.spyOn(SimNode.prototype, 'start').mockImplementation(function (this: SimNode) {
      if (!unused.has(this.id)) unused.set(this.id, this.disk.copy())
      start.call(this)
    })
    const fixture = await MergeFixture.start()
    const { cluster, db } = fixture
    await cluster.run(new PlacementFixture(cluster).join)
    await cluster.runFor(5_000)
    await cluster.run(() => db.cluster.decommission(2))
    await fixture.waitFor(() => voterOn(fixture, 4) !== undefined && voterOn(fixture, 2) === undefined, 60_000)
    await split(fixture, 'w')
    await overwrite(fixture, 'w')
    const { range } = fixture.rangeOf('w')

    const rejected: number[] = []
    cluster.onRejected = (node) => rejected.push(node.id)
    for (const other of [2, 3, 4]) cluster.crash(other)
    cluster.rollBack(id, unused.get(id)!)
    cluster.restart(id)
    await cluster.runFor(5_000)
    expect([rejected, cluster.leaderOf(range), cluster.violations]).toEqual([[id], null, []])
  })
})
