import { describe, expect, it } from 'vitest'
import { availabilityOf, statusSummary } from '../../../cli/output/status-tables.js'
import { clusterItems } from '../../../src/platform/console/problems.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { RANGES, SLOW_SNAPSHOTS, writeBacklog } from '../replication/backlog.js'
import { type PlacementFixture, withPlacementFixture } from '../replication/placement-fixture.js'
import { BackupWorkload } from '../store/backups.js'

async function loseFiles({ cluster, sleep, untilReady }: PlacementFixture, nodes: readonly number[]): Promise<void> {
  for (const node of nodes) {
    await untilReady(node)
    cluster.node(node).disk.lostFiles = ['wal/0000000001.seg']
    await sleep(1_000)
  }
}

describe('if one of three nodes has lost files', () => {
  it('the others take over, and it appends nothing until the files are back', () =>
    withPlacementFixture({ ranges: 1 }, async (fixture) => {
      const { cluster, db, replica, sleep } = fixture
      for (const range of [1, 2]) await db.cluster.transferLeader({ range, to: 3 })
      await loseFiles(fixture, [3])
      const lastIndexes = (node: number) => [1, 2].map((range) => replica(node, range)!.raft.lastIndex)
      const before = lastIndexes(3)
      await db.put('a', 1)
      await db.cluster.configure({ paused: true })
      await sleep(1_000)
      expect(lastIndexes(3)).toEqual(before)
      cluster.node(3).disk.lostFiles = []
      await sleep(2_000)
      expect(lastIndexes(3)).toEqual(lastIndexes(1))
    }))

  it('every signal says so', () =>
    withPlacementFixture({ ranges: 1 }, async (fixture) => {
      const { db, readiness } = fixture
      await loseFiles(fixture, [3])
      const status = await db.cluster.status()
      expect(readiness(3)).toEqual({ ready: false, reason: 'data files lost' })
      expect(statusSummary(status, null)).toMatch(/Node 3 has lost data files, such as wal.*Do not stop/)
      expect(clusterItems(status).map(({ title }) => title)).toEqual(['Node 3 has lost data files'])
      await expect(db.cluster.drain(1)).rejects.toThrow('node 3 has lost data files')
    }))
})

it.each([
  ['all three nodes have lost files', [1, 2, 3], []],
  ['two nodes have lost files', [2, 3], []],
  ['one node has lost files, and another is down', [3], [2]],
])('if %s, puts and deletes are refused, and a backup succeeds', (_, lost, down) =>
  withPlacementFixture({ ranges: 2 }, async (fixture) => {
    const { cluster, db, sleep } = fixture
    await db.put('a', 1)
    await loseFiles(fixture, lost.slice(0, 1))
    await db.put('z', 2)
    await loseFiles(fixture, lost.slice(1))
    for (const node of down) cluster.crash(node)
    await sleep(5_000)
    const refusal = { code: 'DISK_FULL', message: expect.stringContaining('were deleted or replaced') }
    await expect(db.put('b', 1)).rejects.toMatchObject(refusal)
    await expect(db.delete('a')).rejects.toMatchObject(refusal)
    const status = await db.cluster.status()
    expect(availabilityOf(status)).toBe('no majority')
    expect(statusSummary(status, null)).toContain('the cluster refuses writes')
    const { manifest } = await new BackupWorkload(cluster, new SeededRandom(1)).backup().snapshot()
    expect(manifest.chunks.reduce((sum, { records }) => sum + records, 0)).toBe(2)
  }),
)

describe('if one node has lost files, and another its disk', () => {
  async function loseBoth(fixture: PlacementFixture, { isRejoining }: { isRejoining: boolean }): Promise<void> {
    const { cluster, sleep } = fixture
    await writeBacklog(fixture)
    cluster.wipe(2)
    await sleep(3_000)
    if (isRejoining) cluster.restart(2)
    await sleep(1_500)
    cluster.node(3).disk.lostFiles = ['wal/0000000001.seg']
    await sleep(500)
    if (!isRejoining) cluster.restart(2)
  }

  it.each([false, true])('that node gets new replicas, and writes resume (already rejoining: %s)', (isRejoining) =>
    withPlacementFixture({ ranges: RANGES, limits: SLOW_SNAPSHOTS }, async (fixture) => {
      const { db, sleep, untilReady } = fixture
      await loseBoth(fixture, { isRejoining })
      await untilReady(2)
      await sleep(2_000)
      await db.put('k11', 1)
      expect(await db.get('k11')).toBe(1)
      expect(availabilityOf(await db.cluster.status())).toBe('available')
    }),
  )

  it('status fails, and writes are refused, until the new replicas vote', () =>
    withPlacementFixture(
      { ranges: RANGES, limits: { ...SLOW_SNAPSHOTS, snapshotBytesPerSecondMax: 4 * 1_024 } },
      async (fixture) => {
        const { db, sleep } = fixture
        await loseBoth(fixture, { isRejoining: true })
        await sleep(3_000)
        expect(availabilityOf(await db.cluster.status())).toBe('no majority')
        await expect(db.put('k13', 1, { timeout: '1s' })).rejects.toThrow('were deleted or replaced')
      },
    ))
})

it('if a node with lost files is the only one that its leader can reach, reads continue and writes are refused', () =>
  withPlacementFixture({ ranges: 1 }, async (fixture) => {
    const { db, sleep, blockLink } = fixture
    await db.put('a', 1)
    for (const range of [1, 2]) await db.cluster.transferLeader({ range, to: 1 })
    await loseFiles(fixture, [3])
    blockLink(1, 2)
    blockLink(2, 1)
    await sleep(15_000)
    await expect(db.put('b', 1)).rejects.toThrow('were deleted or replaced')
    expect(await db.get('a')).toBe(1)
    const { manifest } = await new BackupWorkload(fixture.cluster, new SeededRandom(1)).backup().snapshot()
    expect(manifest.chunks.reduce((sum, { records }) => sum + records, 0)).toBe(1)
  }))

it.each([
  ['the leader', [1], 'OK'],
  ['one follower', [2], 'OK'],
  ['both followers', [2, 3], 'OUTCOME_UNKNOWN'],
  ['the leader and a follower', [1, 2], 'OUTCOME_UNKNOWN'],
])('if %s lost files during a write (nodes %j), it ends with %s', (_, lost, outcome) =>
  withPlacementFixture({ ranges: 1 }, async ({ cluster, db, replica, sleep }) => {
    await db.cluster.transferLeader({ range: 2, to: 1 })
    await db.put('a', 1)
    const before = replica(1, 2)!.raft.lastIndex
    const put = db.put('a', 2, { timeout: '3s' }).then(
      () => 'OK',
      ({ code }: { code: string }) => code,
    )
    while (replica(1, 2)!.raft.lastIndex === before) await sleep(0.01)
    for (const node of lost) cluster.node(node).disk.lostFiles = ['wal/0000000001.seg']
    expect(await put).toBe(outcome)
  }),
)
