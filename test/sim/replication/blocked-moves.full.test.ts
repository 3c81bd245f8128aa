import { describe, expect, it } from 'vitest'
import { placementText } from '../../../cli/output/placement-tables.js'
import { voterNodes } from '../../../src/common/base/descriptor.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from './placement-fixture.js'

// Range 2 starts on nodes 1 to 3, and loses its voter on node 3. Node 4 is the allocator's first choice.

const RANGE_BYTES = 200_000
const RESERVE_BYTES = 40_000
/** The snapshot takes about ten seconds. */
const limits = { snapshotBytesPerSecondMax: 20_000, snapshotChunkBytes: 4_096 }
const options = { ranges: 1, nodes: 5, replicas: 3, limits }

async function fillRange({ db, until }: PlacementFixture): Promise<void> {
  await db.cluster.configure({ deadAfter: '5s' })
  await db.cluster.transferLeader({ range: 2, to: 1 })
  for (const key of rangeKeys(20)) await db.put(key, new Uint8Array(RANGE_BYTES / 20))
  await until(({ nodes, balanced }) => balanced && nodes[0]!.bytes > 0.8 * RANGE_BYTES)
}

function setFreeBytes({ cluster }: PlacementFixture, node: number, freeBytes: number): void {
  Object.assign(cluster.node(node).disk.usage, { freeBytes, reserveBytes: RESERVE_BYTES })
}

/** Leaves the node with more than its reserve, so that it is not full, but with too little for the range. */
function leaveTooLittle(fixture: PlacementFixture, node: number): void {
  setFreeBytes(fixture, node, 2 * RESERVE_BYTES)
}

async function untilLearnerOn({ replica, sleep }: PlacementFixture, node: number): Promise<void> {
  while (replica(node, 2) === undefined) await sleep(1)
}

/** Waits until the range has no voter on node 3, and no learner. Returns its voters. */
async function untilMoved({ replica, sleep }: PlacementFixture): Promise<number[]> {
  for (; ; await sleep(200)) {
    const { descriptor } = replica(1, 2)!
    const voters = voterNodes(descriptor)
    if (descriptor.replicas.length === 3 && !voters.some((node) => node === 3)) return voters.toSorted()
  }
}

const causes: Record<string, (fixture: PlacementFixture) => Promise<void>> = {
  'decommissioning a node': ({ db }) => db.cluster.decommission(3),
  'replacing a dead node': async ({ cluster }) => cluster.crash(3),
  async 'replacing a lost replica that does not fit on the new disk'(fixture) {
    fixture.cluster.wipe(3)
    leaveTooLittle(fixture, 3)
    fixture.cluster.restart(3)
  },
}

/** Each starts before the move does, and ends once node 4 is blocked. */
const obstacles: Record<string, (fixture: PlacementFixture) => Promise<void>> = {
  'is full from the start': async (fixture) => setFreeBytes(fixture, 4, RESERVE_BYTES / 2),
  'has less free space than the range needs': async (fixture) => leaveTooLittle(fixture, 4),
  async 'loses its room after it was chosen'(fixture) {
    await untilLearnerOn(fixture, 4)
    leaveTooLittle(fixture, 4)
  },
  async 'fills up during the snapshot'(fixture) {
    await untilLearnerOn(fixture, 4)
    await fixture.sleep(3_000)
    setFreeBytes(fixture, 4, RESERVE_BYTES / 2)
  },
}

describe.each(Object.entries(causes))('%s', (_, cause) => {
  it.each(Object.entries(obstacles))('chooses another target within a minute if the first %s', (_, obstacle) =>
    withPlacementFixture({ ...options, timeoutMs: 60_000 }, async (fixture) => {
      await fillRange(fixture)
      const blocked = obstacle(fixture)
      await cause(fixture)
      await blocked
      expect(await untilMoved(fixture)).toEqual([1, 2, 5])
      expect(await fixture.db.get('k10')).toHaveLength(RANGE_BYTES / 20)
    }),
  )

  it('says so if no node has room, and continues once one has', () =>
    withPlacementFixture(options, async (fixture) => {
      await fillRange(fixture)
      await cause(fixture)
      leaveTooLittle(fixture, 4)
      leaveTooLittle(fixture, 5)
      await fixture.sleep(20_000)
      const text = placementText(await fixture.db.cluster.placement())
      expect(text).toContain('no other node has room for a replica: free disk space on nodes 4, 5, or add a node')
      setFreeBytes(fixture, 5, 10 * RANGE_BYTES)
      expect(await untilMoved(fixture)).toEqual([1, 2, 5])
    }))
})

it('decommissioning is rejected if no node has room for the replicas', () =>
  withPlacementFixture({ ...options, nodes: 4 }, async (fixture) => {
    leaveTooLittle(fixture, 4)
    await fillRange(fixture)
    await expect(fixture.db.cluster.decommission(3)).rejects.toThrow('node 4 has too little free disk space')
  }))

it("a move whose target is cut off from the range's leader gets another target", () =>
  withPlacementFixture({ ...options, timeoutMs: 200_000 }, async (fixture) => {
    await fillRange(fixture)
    await fixture.db.cluster.transferLeader({ range: 1, to: 2 })
    await fixture.db.cluster.decommission(3)
    await untilLearnerOn(fixture, 4)
    fixture.blockLink(1, 4)
    expect(await untilMoved(fixture)).toEqual([1, 2, 5])
  }))

it('a slow move keeps its target for as long as it makes progress', () =>
  withPlacementFixture(
    {
      ...options,
      limits: { ...limits, snapshotBytesPerSecondMax: 1_300, snapshotChunkBytes: 1_024 },
      timeoutMs: 400_000,
    },
    async (fixture) => {
      await fillRange(fixture)
      await fixture.db.cluster.decommission(3)
      expect(await untilMoved(fixture)).toEqual([1, 2, 4])
      expect(fixture.cluster.nowMs).toBeGreaterThan(140_000)
    },
  ))
