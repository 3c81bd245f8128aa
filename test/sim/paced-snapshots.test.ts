import { afterEach, describe, expect, it, vi } from 'vitest'
import type { NodeId, RangeId } from '../../src/common/base/ids.js'
import { SnapshotReceiver } from '../../src/store/replicas/snapshots/receiver.js'
import { PartialSnapshots } from '../../src/store/replicas/snapshots/partial-snapshots.js'
import { rawKey } from '../../src/testing/simulator/workload/registers.js'
import { Client, get } from '../store/replicas/requests.js'
import { keysOf, type Stage, staged } from './placement-stage.js'

afterEach(() => void vi.restoreAllMocks())

const rowsOf = (key: string) =>
  Array.from({ length: 80 }, (_, row) => ({ put: `${key} ${row}`, value: 'x'.repeat(4_000) }))

/** 100 gets a second at each of the nodes, of a key that it leads. Returns what stops them. */
function callers({ cluster, sleep }: Stage, keys: Record<number, string>): () => void {
  let goesOn = true
  void (async () => {
    for (; goesOn; await sleep(100))
      for (const [node, key] of Object.entries(keys))
        cluster.node(Number(node)).store?.submit(
          Array.from({ length: 10 }, () => get([key])),
          new Client(),
        )
  })()
  return () => {
    goesOn = false
  }
}

describe('under load, at a pace of 20 kB/s, ranges of 200 kB reach a new node', () => {
  const limits = { snapshotThrottledBytesPerSecond: 20_000 }

  interface Move {
    readonly ranges: 1 | 2
    /** Node 3 dies so long after the moves began. */
    readonly lostAtMs?: number
    /** This node runs only now and then for the first 20 s. */
    readonly lagging?: number
    /** The interval at which it does. */
    readonly stepMs?: number
  }

  /** Node 1 leads the first range, and node 2 the second. */
  async function secondsFor({ ranges, lostAtMs, lagging, stepMs = 100 }: Move): Promise<number> {
    let seconds = 0
    await staged({ ranges: 2, nodes: 3, limits }, async ({ db, cluster, join, move, replica, sleep }) => {
      await db.cluster.configure({ paused: true })
      await join()
      const leaders = [1, 2].slice(0, ranges)
      for (const leader of leaders) {
        await db.cluster.transferLeader({ range: (1 + leader) as RangeId, to: leader as NodeId })
        for (let at = 0; at < 40; at++) await db.put(rawKey(`k${9 + leader} ${at}`), 'x'.repeat(4_000))
      }
      const beganMs = cluster.nowMs
      const moved = leaders.map((leader) => move(1 + leader, [1, 2, 4], leader))
      for (let ms = 0; !leaders.every((leader) => replica(4, 1 + leader)?.hasState); ms += stepMs) {
        for (const leader of leaders)
          cluster.node(leader).store!.submit(
            Array.from({ length: stepMs / 10 }, () => get(['k10'])),
            new Client(),
          )
        if (ms === lostAtMs) cluster.crash(3)
        await sleep(15)
        if (lagging !== undefined && ms < 20_000) cluster.pause(lagging)
        await sleep(stepMs - 15)
        if (lagging !== undefined) cluster.resume(lagging)
      }
      seconds = (cluster.nowMs - beganMs) / 1_000
      await Promise.all(moved)
    })
    return seconds
  }

  it('in 10 s each, also if two nodes send at once', async () => {
    expect(await secondsFor({ ranges: 1 })).toBeCloseTo(10, -0.6)
    expect(await secondsFor({ ranges: 2 })).toBeCloseTo(20, -0.6)
  })

  it('four times as fast from when they are short of a copy', async () => {
    expect(await secondsFor({ ranges: 1, lostAtMs: 2_000 })).toBeCloseTo(2 + 8 / 4, -0.6)
  })

  it.each([1, 4])('hardly at all while node %i is overloaded, and then as before', async (lagging) => {
    expect(await secondsFor({ ranges: 1, lagging })).toBeCloseTo(26, -1)
  })

  it('not at full speed because the ticks of the sender are slow', async () => {
    expect(await secondsFor({ ranges: 1, lagging: 1, stepMs: 200 })).toBeCloseTo(26, -1)
  })

  it.each([1, 4])('also while node %i is overloaded, from when they are short of a copy', async (lagging) => {
    expect(await secondsFor({ ranges: 1, lagging, lostAtMs: 2_000 })).toBeLessThan(10)
  })
})

describe('while a move has the only slot', () => {
  const slow = { snapshotThrottledBytesPerSecond: 2_000, logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1_000 }

  it.each(['snapshotsOutMax', 'snapshotsInMax'])('of %s, a range gets the snapshot that its majority needs', (limit) =>
    staged({ ranges: 2, limits: { ...slow, [limit]: 1 } }, async (stage) => {
      const { db, cluster, join, move, replica, sleep } = stage
      await db.cluster.configure({ paused: true })
      await join()
      for (const range of [1, 2, 3]) await db.cluster.transferLeader({ range, to: 1 })
      await move(3, [1, 2, 4])
      await db.batch(rowsOf('k10'))
      const stop = callers(stage, { 1: 'k10' })
      await sleep(1_500)
      void move(2, [1, 3, 4]).catch(() => {})
      await sleep(4_000)

      const { raft } = replica(4, 3)!
      const deaf = vi.spyOn(raft, 'step').mockReturnValue(undefined)
      await db.batch(rowsOf('k11'))
      while (replica(1, 3)!.truncated <= raft.lastIndex + 1) await db.put('k11', 'x'.repeat(500))
      deaf.mockRestore()
      cluster.crash(2)

      await db.put('k11', 1, { timeout: 5_000 })
      expect(replica(4, 2)?.hasState, 'the move is still under way').toBe(false)
      stop()
    }),
  )
})

it('a wiped node throws nothing away that it has received, though each snapshot is renewed twice', () => {
  const limits = { snapshotThrottledBytesPerSecond: 20_000, snapshotsOutMax: 1, snapshotMsMax: 3_000, historyRetentionMs: 7_500 }
  return staged({ ranges: 16, limits }, async (stage) => {
    const { db, cluster, replica, sleep } = stage
    await db.cluster.configure({ paused: true })
    await db.cluster.transferLeader({ range: 1, to: 1 })
    for (const [at, key] of keysOf(16).entries()) {
      await db.cluster.transferLeader({ range: 2 + at, to: 1 + (at % 2) })
      await db.batch(rowsOf(key))
    }
    const stop = callers(stage, { 1: 'k10', 2: 'k11' })
    await sleep(2_000)
    const dropped = vi.spyOn(PartialSnapshots.prototype, 'drop')
    cluster.wipe(3)
    cluster.restart(3)
    const missing = () => keysOf(16).filter((_, at) => !cluster.node(3).store || !replica(3, 2 + at)?.hasState).length
    // 16 x 360 kB at 80 kB/s are 72 s.
    for (let second = 0; second < 110 && missing() > 0; second++) await sleep(1_000)
    stop()
    expect({ missing: missing(), dropped: dropped.mock.calls.length }).toEqual({ missing: 0, dropped: 0 })
  })
})

it('the first snapshot of a range is paced though its parent is at the receiver', () =>
  staged({ ranges: 1, limits: { snapshotThrottledBytesPerSecond: 20_000 } }, async (stage) => {
    const { db, join, move, sleep } = stage
    await db.cluster.configure({ paused: true })
    await join()
    await db.cluster.transferLeader({ range: 2, to: 1 })
    await db.put('a', 1)
    const { range: child } = await db.cluster.split('m')
    for (let at = 0; at < 200; at++) await db.put(`z${at}`, at)
    await move(2, [1, 2, 4])
    const stop = callers(stage, { 1: 'a' })
    await sleep(2_000)
    const chunk = vi.spyOn(SnapshotReceiver.prototype, 'chunk')
    await move(child, [1, 2, 4])
    stop()
    const unpaced = chunk.mock.calls.map(([, each]) => each).filter(({ range, cost }) => range === child && cost === 0)
    expect(unpaced.map(({ bytes }) => bytes.length)).toEqual([])
  }))
