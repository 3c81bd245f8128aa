import { expect, it } from 'vitest'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import { BackupWorkload } from '../../../src/testing/simulator/workload/backups.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from '../replication/placement-fixture.js'

const RESERVE_BYTES = 200_000
const ROWS_MAX = 100
const limits = { historyRetentionMs: 10_000, sessionRetentionMs: 10_000 }

/** Gives each node's state database a disk of limited size, on which writes fail once it is used up. */
function limitDisks({ cluster }: PlacementFixture, capacities: readonly number[]): void {
  const measure = () => {
    for (const [index, capacity] of capacities.entries()) {
      const { disk } = cluster.node(index + 1)
      const freeBytes = disk.db.all().reduce((free, { key, value }) => free - key.length - value.length, capacity)
      Object.assign(disk.usage, { freeBytes, reserveBytes: RESERVE_BYTES })
      disk.isFull = freeBytes <= 0
    }
    cluster.scheduler.schedule(100, measure)
  }
  measure()
}

/** Writes up to 1 MB. Returns the written keys, and the error that stopped the writes. */
async function fill({ db, sleep }: PlacementFixture) {
  const keys: string[] = []
  try {
    for (; keys.length < ROWS_MAX; await sleep(100)) {
      await db.put(`row ${keys.length}`, new Uint8Array(10_000))
      keys.push(`row ${keys.length}`)
    }
    return { keys, code: null }
  } catch (error) {
    return { keys, code: (error as HoldfastError).code }
  }
}

it.each([
  ['the only disk', [500_000], 'DISK_FULL'],
  ['three equal disks', [500_000, 500_000, 500_000], 'DISK_FULL'],
  ['three unequal disks', [400_000, 800_000, 1_000_000], 'DISK_FULL'],
  ['one of three disks', [500_000, 9_000_000, 9_000_000], null],
])('after filling %s, scans, backups and deletes work, and every node recovers', (_, capacities, expectedCode) =>
  withPlacementFixture({ ranges: 1, nodes: capacities.length, limits }, async (fixture) => {
    const { db, cluster, sleep } = fixture
    limitDisks(fixture, capacities)
    const { keys, code } = await fill(fixture)
    expect([code, cluster.node(1).store!.stats().diskFull]).toEqual([expectedCode, true])
    await sleep(20_000)

    const { manifest } = await new BackupWorkload(cluster, new SeededRandom(1)).backup().snapshot()
    expect(manifest.chunks.reduce((sum, { records }) => sum + records, 0)).toBe(keys.length)
    for await (const { key } of db.scan({ prefix: 'row ' })) await db.delete(key)
    await sleep(45_000)

    for (const [index, { disk }] of cluster.nodes.entries())
      expect(capacities[index]! - disk.usage.freeBytes!).toBeLessThan(20_000)
    await db.put('again', 1)
    await sleep(1_000)
    expect(cluster.isCaughtUp).toBe(true)
  }),
)

it('a full follower that the quorum needs keeps its reserve for deletes', () =>
  withPlacementFixture({ ranges: 1, limits }, async (fixture) => {
    const { db, cluster, sleep } = fixture
    await db.cluster.transferLeader({ range: 2, to: 2 })
    limitDisks(fixture, [500_000])
    cluster.crash(3)
    const { keys, code } = await fill(fixture)
    expect(code).toBe('DISK_FULL')
    for (const key of keys) await db.delete(key)
    await sleep(30_000)
    await expect(db.put('again', 1)).resolves.toBeDefined()
  }))

it('a node does not accept two snapshots at once if only one fits', () =>
  withPlacementFixture(
    { ranges: 2, limits: { ...limits, snapshotBytesPerSecondMax: 10_000, snapshotChunkBytes: 10_000 } },
    async (fixture) => {
      const { db, cluster, sleep } = fixture
      const capacities = [100_000]
      limitDisks(fixture, capacities)
      await sleep(2_000)
      for (const key of rangeKeys(2))
        for (let row = 0; row < 12; row++) await db.put(`${key} ${row}`, new Uint8Array(10_000))
      await sleep(40_000)
      capacities[0] = 260_000
      await sleep(40_000)
      expect(cluster.node(1).disk.usage.freeBytes).toBeGreaterThan(RESERVE_BYTES / 2)
      expect(cluster.node(1).disk.usage.freeBytes).toBeLessThan(RESERVE_BYTES)
    },
  ))
