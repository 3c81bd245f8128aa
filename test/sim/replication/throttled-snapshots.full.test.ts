import { afterEach, describe, expect, it, vi } from 'vitest'
import type { NodeId, RangeId } from '../../../src/common/base/ids.js'
import { describePlacement } from '../../../src/common/base/placement.js'
import { PartialSnapshots } from '../../../src/store/replicas/background/snapshots/partial-snapshots.js'
import { SnapshotReceiver } from '../../../src/store/replicas/background/snapshots/receiver.js'
import { URGENCY } from '../../../src/store/replicas/base/ports.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { Client, get } from '../../store/replicas/requests.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from './placement-fixture.js'

afterEach(() => void vi.restoreAllMocks())

const rowsOf = (key: string) =>
  Array.from({ length: 80 }, (_, row) => ({ put: `${key} ${row}`, value: 'x'.repeat(4_000) }))

/**
 * Sends 100 gets per second to each node in `keys`, for a key that the node leads. Returns a function that stops the
 * load.
 */
function startLoad({ cluster, sleep }: PlacementFixture, keys: Record<number, string>): () => void {
  let isRunning = true
  void (async () => {
    for (; isRunning; await sleep(100))
      for (const [node, key] of Object.entries(keys))
        cluster.node(Number(node)).store?.submit(
          Array.from({ length: 10 }, () => get([key])),
          new Client(),
        )
  })()
  return () => {
    isRunning = false
  }
}

describe('under load, with a throttle of 20 kB/s, ranges of 200 kB move to a new node', () => {
  const limits = { snapshotBytesPerSecond: 20_000 }

  interface MoveScenario {
    readonly ranges: 1 | 2
    /** When node 3 crashes, relative to the start of the moves. */
    readonly lostAtMs?: number
    /** A node that is overloaded for the first 20 s: it runs for only 15 ms of each step. */
    readonly overloaded?: number
    /** The length of a step. */
    readonly stepMs?: number
  }

  /** Moves the ranges to node 4, and returns the seconds that took. Node 1 leads the first range, node 2 the second. */
  async function secondsToMove({ ranges, lostAtMs, overloaded, stepMs = 100 }: MoveScenario): Promise<number> {
    let seconds = 0
    await withPlacementFixture({ ranges: 2, nodes: 3, limits }, async ({ db, cluster, join, move, replica, sleep }) => {
      await db.cluster.configure({ paused: true })
      await join()
      // A real node answers a keepalive when it next runs. A simulated one misses it if it is paused at that moment.
      if (overloaded !== undefined) cluster.node(overloaded).answersKeepalive = () => true
      const leaders = [1, 2].slice(0, ranges)
      for (const leader of leaders) {
        await db.cluster.transferLeader({ range: (1 + leader) as RangeId, to: leader as NodeId })
        for (let at = 0; at < 50; at++) await db.put(rawKey(`k${9 + leader} ${at}`), 'x'.repeat(4_000))
      }
      const startMs = cluster.nowMs
      const moved = leaders.map((leader) => move(1 + leader, [1, 2, 4], leader))
      for (let ms = 0; !leaders.every((leader) => replica(4, 1 + leader)?.hasState); ms += stepMs) {
        for (const leader of leaders)
          cluster.node(leader).store!.submit(
            Array.from({ length: stepMs / 10 }, () => get(['k10'])),
            new Client(),
          )
        if (ms === lostAtMs) cluster.crash(3)
        await sleep(15)
        if (overloaded !== undefined && ms < 20_000) cluster.pause(overloaded)
        await sleep(stepMs - 15)
        if (overloaded !== undefined) cluster.resume(overloaded)
      }
      seconds = (cluster.nowMs - startMs) / 1_000
      await Promise.all(moved)
    })
    return seconds
  }

  it('in 10 s each, even if two nodes send concurrently', async () => {
    expect(await secondsToMove({ ranges: 1 })).toBeCloseTo(10, -0.6)
    expect(await secondsToMove({ ranges: 2 })).toBeCloseTo(20, -0.6)
  })

  it('at the normal rate while a node without clients is overloaded', async () => {
    expect(await secondsToMove({ ranges: 1, overloaded: 4 })).toBeLessThan(15)
  })

  it('very slowly while the node with the clients is overloaded, and at the normal rate afterwards', async () => {
    expect(await secondsToMove({ ranges: 1, overloaded: 1 })).toBeCloseTo(26, -1)
  })

  it('no faster when the sender is so overloaded that its ticks are late', async () => {
    expect(await secondsToMove({ ranges: 1, overloaded: 1, stepMs: 200 })).toBeCloseTo(26, -1)
  })

  it.each([1, 4])('quickly once they are under-replicated, even while node %i is overloaded', async (overloaded) => {
    expect(await secondsToMove({ ranges: 1, overloaded, lostAtMs: 2_000 })).toBeLessThan(15)
  })
})

describe('while a move occupies the only snapshot slot', () => {
  const slow = { snapshotBytesPerSecond: 2_000, logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1_000 }

  it.each(['snapshotsOutMax', 'snapshotsInMax'])(
    'of %s, a range still gets a snapshot that it needs for a quorum',
    (limit) =>
      withPlacementFixture({ ranges: 2, limits: { ...slow, [limit]: 1 } }, async (fixture) => {
        const { db, cluster, join, move, replica, sleep } = fixture
        await db.cluster.configure({ paused: true })
        await join()
        for (const range of [1, 2, 3]) await db.cluster.transferLeader({ range, to: 1 })
        await move(3, [1, 2, 4])
        await db.batch(rowsOf('k10'))
        const stop = startLoad(fixture, { 1: 'k10' })
        await sleep(1_500)
        void move(2, [1, 3, 4]).catch(() => {})
        await sleep(4_000)

        const { raft } = replica(4, 3)!
        const dropMessages = vi.spyOn(raft, 'step').mockReturnValue(undefined)
        await db.batch(rowsOf('k11'))
        while (replica(1, 3)!.truncated <= raft.lastIndex + 1) await db.put('k11', 'x'.repeat(500))
        dropMessages.mockRestore()
        cluster.crash(2)

        await db.put('k11', 1, { timeout: 5_000 })
        expect(replica(4, 2)?.hasState, 'the move is still under way').toBe(false)
        stop()
      }),
  )
})

it('a wiped node discards no partial snapshot, although each snapshot is renewed twice', () => {
  const limits = {
    snapshotBytesPerSecond: 72_000,
    snapshotsOutMax: 1,
    snapshotMsMax: 3_000,
    historyRetentionMs: 7_500,
  }
  return withPlacementFixture({ ranges: 16, limits }, async (fixture) => {
    const { db, cluster, replica, sleep } = fixture
    await db.cluster.configure({ paused: true })
    await db.cluster.transferLeader({ range: 1, to: 1 })
    for (const [at, key] of rangeKeys(16).entries()) {
      await db.cluster.transferLeader({ range: 2 + at, to: 1 + (at % 2) })
      await db.batch(rowsOf(key))
    }
    const stop = startLoad(fixture, { 1: 'k10', 2: 'k11' })
    await sleep(2_000)
    const dropped = vi.spyOn(PartialSnapshots.prototype, 'drop')
    cluster.wipe(3)
    cluster.restart(3)
    const missing = () =>
      rangeKeys(16).filter((_, at) => !cluster.node(3).store || !replica(3, 2 + at)?.hasState).length
    // Sending 16 x 325 kB at 72 kB/s takes 72 s.
    for (let second = 0; second < 110 && missing() > 0; second++) await sleep(1_000)
    stop()
    expect({ missing: missing(), dropped: dropped.mock.calls.length }).toEqual({ missing: 0, dropped: 0 })
  })
})

it('the first snapshot of a range is throttled even if the receiver already has its parent range', () =>
  withPlacementFixture({ ranges: 1, limits: { snapshotBytesPerSecond: 20_000 } }, async (fixture) => {
    const { db, join, move, sleep } = fixture
    await db.cluster.configure({ paused: true })
    await join()
    await db.cluster.transferLeader({ range: 2, to: 1 })
    await db.put('a', 1)
    const { range: child } = await db.cluster.split('m')
    for (let at = 0; at < 200; at++) await db.put(`z${at}`, at)
    await move(2, [1, 2, 4])
    const stop = startLoad(fixture, { 1: 'a' })
    await sleep(2_000)
    const chunk = vi.spyOn(SnapshotReceiver.prototype, 'chunk')
    await move(child, [1, 2, 4])
    stop()
    const unthrottled = chunk.mock.calls
      .map(([, each]) => each)
      .filter(({ range, urgency }) => range === child && urgency === URGENCY.outage)
    expect(unthrottled.map(({ bytes }) => bytes.length)).toEqual([])
  }))

it('a decommission under load copies 12 MB within seconds at the default rate', () =>
  withPlacementFixture({ ranges: 1 }, async (fixture) => {
    const { db, cluster, join, until } = fixture
    for (let row = 0; row < 24; row++) await db.put(`k10 ${row}`, new Uint8Array(500_000))
    await db.cluster.transferLeader({ range: 2, to: 1 })
    const stop = startLoad(fixture, { 1: 'k10' })
    await join()
    await until(({ nodes }) => nodes[3]?.health === 'up')
    const startMs = cluster.nowMs
    await db.cluster.decommission(3)
    const { settings } = await until(({ nodes }) => nodes[2]!.replicas === 0)
    stop()
    expect(settings.snapshotBytesPerSecond).toBe(32 * 2 ** 20)
    expect(cluster.nowMs - startMs).toBeLessThan(4_000)
  }))

it('a new snapshot rate applies to a running snapshot', () =>
  withPlacementFixture(
    { ranges: 1, limits: { snapshotBytesPerSecond: 4_000 } },
    async ({ db, cluster, replica, sleep }) => {
      await db.batch(rowsOf('k10'))
      cluster.wipe(3)
      cluster.restart(3)
      await sleep(15_000)
      expect((await db.cluster.placement()).progress).toMatchObject({ remainingReplicas: 1 })
      await expect(db.cluster.configure({ snapshotBytesPerSecond: 32 })).rejects.toThrow('is 32, expected 1048576 to')
      await db.cluster.configure({ snapshotBytesPerSecond: 2 ** 20 })
      await sleep(2_000)
      expect(replica(3, 2)?.hasState).toBe(true)
    },
  ))

it('the placement report estimates when a decommission will finish', () =>
  withPlacementFixture(
    { ranges: 12, limits: { snapshotBytesPerSecond: 80_000 } },
    async ({ db, cluster, join, until }) => {
      for (const key of rangeKeys(12)) await db.batch(rowsOf(key))
      await join()
      await until(({ nodes }) => nodes[3]?.health === 'up')
      await db.cluster.decommission(3)
      const report = await until(({ progress }) => progress!.remainingReplicas <= 6)
      const startMs = cluster.nowMs
      await until(({ progress }) => progress === null)
      expect(describePlacement(report)).toMatch(/\d replicas \(\d MiB\) to copy, about \d+ s remaining/)
      expect(Math.abs(report.progress!.remainingMs! / (cluster.nowMs - startMs) - 1)).toBeLessThan(0.3)
    },
  ))

it('the long snapshot of a large, growing range blocks no other snapshot', () => {
  const slots = { snapshotsInMax: 1, snapshotsOutMax: 1, snapshotSlotMs: 5_000 }
  const limits = { ...slots, snapshotBytesPerSecond: 20_000, snapshotMsMax: 2_000 }
  return withPlacementFixture({ ranges: 2, limits }, async ({ db, join, move, replica, sleep }) => {
    await db.cluster.configure({ paused: true })
    await join()
    for (const range of [2, 3]) await db.cluster.transferLeader({ range, to: 1 })
    await db.batch(rowsOf('k10'))
    await db.batch(rowsOf('k10 more'))
    await db.batch(rowsOf('k11').slice(0, 10))
    for (let second = 0; second < 20; second++) {
      if (second === 0 || second === 3) void move(second === 0 ? 2 : 3, [1, 2, 4]).catch(() => {})
      await db.batch(rowsOf(`k10 z${100 + second}`).slice(0, 10))
      await sleep(1_000)
    }
    expect([2, 3].map((range) => replica(4, range)?.hasState)).toEqual([false, true])
  })
})

it('four ranges that grow faster than the rate finish their snapshots, and so does one that waits for a slot', () => {
  const limits = { snapshotBytesPerSecond: 40_000, snapshotMsMax: 2_000, snapshotSlotMs: 1_000 }
  return withPlacementFixture({ ranges: 5, limits }, async ({ db, join, move, replica, sleep }) => {
    const ranges = [2, 3, 4, 5, 6]
    const missing = () => ranges.filter((range) => !replica(4, range)?.hasState)
    await db.cluster.configure({ paused: true })
    await join()
    for (const range of ranges) await db.cluster.transferLeader({ range, to: 1 })
    for (const key of rangeKeys(5)) await db.batch(rowsOf(key).slice(0, 30))
    for (const range of ranges.slice(0, 4)) void move(range, [1, 2, 4]).catch(() => {})
    for (let second = 0; second < 40 && missing().length > 0; second++) {
      if (second === 6) void move(6, [1, 2, 4]).catch(() => {})
      for (const key of rangeKeys(4)) await db.batch(rowsOf(`${key} z${100 + second}`).slice(0, 12))
      await sleep(1_000)
    }
    expect(missing()).toEqual([])
  })
})
