import { describe, expect, it } from 'vitest'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from '../replication/placement-fixture.js'
import { BackupWorkload } from '../store/backups.js'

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

it.each([0, 11_000])('a follower that stops replicating %i ms after the deletes still frees their space', (delayMs) =>
  withPlacementFixture(
    { ranges: 1, limits: { ...limits, historyRetentionMs: 20_000, sessionRetentionMs: 5_000 } },
    async (fixture) => {
      const { db, cluster, sleep } = fixture
      await db.cluster.transferLeader({ range: 2, to: 2 })
      for (let row = 0; row < 20; row++) await db.put(`row ${row}`, new Uint8Array(10_000))
      for (let row = 0; row < 20; row++) await db.delete(`row ${row}`)
      await sleep(delayMs)
      limitDisks(fixture, [340_000])
      await sleep(60_000)
      expect(cluster.node(1).disk.usage.freeBytes).toBeGreaterThan(320_000)
    },
  ),
)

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

it.each([1, 3])('a cluster of %i stops without any free space, and loses nothing', (nodes) =>
  withPlacementFixture({ ranges: 1, nodes }, async ({ db, cluster }) => {
    await Promise.all([db.put('kept', 1), db.put('deleted', 1)])
    for (const { disk } of cluster.nodes) disk.isFull = true
    await db.delete('deleted')
    await Promise.all(cluster.nodes.map(({ store }) => new Promise<void>((resolve) => store!.stop(resolve))))
    for (const { id, disk } of cluster.nodes) {
      cluster.crash(id)
      disk.isFull = false
      cluster.restart(id)
    }
    expect(await db.getMany(['kept', 'deleted'])).toEqual([1, undefined])
  }),
)

describe('a snapshot of a range of 400 kB', () => {
  interface Scenario {
    /** How many of the 40 rows node 1 has. With none, it needs a full snapshot. */
    readonly rowsBefore?: number
    readonly freeBytes: number
    /** The leader's estimate of the range's size, if it is wrong. */
    readonly estimate?: number
    readonly isOutage?: boolean
    readonly snapshotMsMax?: number
  }

  /** Makes node 1 miss rows, and then gives it `freeBytes`. Afterwards, checks that it catches up on a larger disk. */
  async function offer({ rowsBefore = 0, freeBytes, estimate, isOutage = false, snapshotMsMax = 60_000 }: Scenario) {
    const result = { isInstalled: false, freeBytesMin: freeBytes }
    const snapshotLimits = {
      ...(rowsBefore === 0 ? limits : {}),
      stateSyncEveryBytes: 5_000,
      snapshotBytesPerSecondMax: 20_000,
      snapshotChunkBytes: 5_000,
      snapshotMsMax,
    }
    await withPlacementFixture({ ranges: 1, limits: snapshotLimits }, async (fixture) => {
      const { db, cluster, sleep, replica } = fixture
      const { usage } = cluster.node(1).disk
      await db.cluster.transferLeader({ range: 2, to: 2 })
      if (estimate !== undefined) cluster.node(2).disk.db.size = (_, done) => done(null, estimate)
      const put = (row: number) => db.put(`row ${row}`, new Uint8Array(10_000))
      for (let row = 0; row < rowsBefore; row++) await put(row)
      const capacities = [10_000 * rowsBefore + RESERVE_BYTES / 2]
      limitDisks(fixture, capacities)
      await sleep(2_000)
      for (let row = rowsBefore; row < 40; row++) await put(row)
      const { applied } = replica(2, 2)!
      await sleep(rowsBefore === 0 ? 25_000 : 2_000)
      if (isOutage) cluster.crash(3)
      capacities[0]! += freeBytes - usage.freeBytes!
      for (let step = 0; step < 140; step++) {
        await sleep(200)
        result.freeBytesMin = Math.min(result.freeBytesMin, usage.freeBytes!)
      }
      result.isInstalled = replica(1, 2)!.applied >= applied
      capacities[0] = 9_000_000
      while (replica(1, 2)!.applied < applied) await sleep(500)
    })
    return result
  }

  it.each<[string, Scenario, number]>([
    ['is rejected by a node that is not full yet', { freeBytes: 250_000 }, RESERVE_BYTES],
    ['is aborted if its size was understated', { freeBytes: 250_000, estimate: 0 }, RESERVE_BYTES / 2],
    ['is aborted if it is incremental', { freeBytes: 250_000, rowsBefore: 1 }, RESERVE_BYTES / 2],
    ['leaves some space even if the quorum needs it', { freeBytes: 380_000, isOutage: true }, RESERVE_BYTES / 8],
    ['never fills the disk, even if it is understated too', { freeBytes: 250_000, estimate: 0, isOutage: true }, 0],
  ])('that does not fit %s', async (_, scenario, leftBytes) => {
    const { isInstalled, freeBytesMin } = await offer(scenario)
    expect(freeBytesMin).toBeGreaterThan(leftBytes)
    expect(isInstalled).toBe(false)
  })

  it.each<[string, Scenario]>([
    ['its size was overstated', { freeBytes: 580_000, estimate: 590_000 }],
    ['the node becomes full between two renewals', { freeBytes: 545_000, snapshotMsMax: 3_000 }],
    ['only its increment fits', { freeBytes: 190_000, rowsBefore: 37 }],
    ['it takes most of the reserve, if the quorum needs it', { freeBytes: 480_000, isOutage: true }],
  ])('is installed although %s', async (_, scenario) => {
    expect((await offer(scenario)).isInstalled).toBe(true)
  })
})
