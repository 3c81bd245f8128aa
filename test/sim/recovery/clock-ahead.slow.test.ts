import { beforeAll, describe, expect, it, vi } from 'vitest'
import { statusSummary } from '../../../cli/output/status-tables.js'
import { versionAt, versionMs } from '../../../src/common/base/version.js'
import { planRestore } from '../../../src/server/backup/restore.js'
import { BackupTimeline } from '../../../src/server/backup/timeline.js'
import { EPOCH_MS } from '../../../src/testing/simulator/world/process.js'
import { startCluster } from './backup-fixture.js'

const DAY_MS = 86_400_000

describe.each([1, 3])('after the clocks of %i nodes were a day ahead', (nodes) => {
  let fixture: Awaited<ReturnType<typeof startCluster>>
  /** Each write's version, and a time after its backup but before the next write. */
  const writes: { version: number; ms: number }[] = []
  const nowMs = () => EPOCH_MS + Math.floor(fixture.cluster.nowMs)
  const plan = (ms: number) => planRestore(fixture.backups.store.snapshotRepository(), { ms })

  async function writeAndBackUp(): Promise<void> {
    const [written] = await fixture.put(writes.length, 'order')
    await fixture.follow()
    await fixture.cluster.runFor(5_000)
    writes.push({ version: written!.version, ms: nowMs() })
    await fixture.cluster.runFor(7_000)
  }

  beforeAll(async () => {
    fixture = await startCluster({ nodes })
    await writeAndBackUp()
    const corrections = fixture.cluster.nodes.map((node) => node.jumpClock(DAY_MS))
    await fixture.cluster.runFor(11_000)
    await writeAndBackUp()
    for (const correct of corrections) correct?.()
    await fixture.cluster.runFor(1_000)
    for (let round = 0; round < 3; round++) await writeAndBackUp()
  })

  it.each([0, 2, 3])('the time after write %i restores it, and not the next one', async (at) => {
    const { version, timeMs } = await plan(writes[at]!.ms)
    expect(version).toBeGreaterThanOrEqual(writes[at]!.version)
    expect(version).toBeLessThan(writes[at + 1]!.version)
    expect(timeMs).toBeLessThanOrEqual(writes[at]!.ms)
  })

  it('a time in the future is not covered', async () => {
    await expect(plan(nowMs() + 3_600_000)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  it("a snapshot bears today's time, which restores it", async () => {
    const { backup, timeMs } = await fixture.snapshot(true)
    expect(versionMs(backup.to) - nowMs()).toBeGreaterThan(0.99 * DAY_MS)
    expect(Math.abs(timeMs - nowMs())).toBeLessThan(2_000)
    expect((await plan(timeMs)).version).toBe(backup.to)
  })

  it('the status says so', async () => {
    const status = await fixture.cluster.run(() => fixture.db.cluster.status())
    expect(statusSummary(status, null)).toMatch(/The cluster's time is 24 hours ahead.* in 10 days/)
  })

  it('pruning deletes the recorded times with their backups', async () => {
    const { cluster, backups, snapshot } = fixture
    await cluster.runFor(5_000)
    await snapshot(true)
    await cluster.run(() => backups.repository.prune(1_000))
    expect([...backups.store.files.keys()].filter((name) => name.endsWith('.time'))).toHaveLength(2)
  })
})

it('a stale read keeps its bound after the clocks were ahead', async () => {
  const { cluster, db, put } = await startCluster()
  const corrections = cluster.nodes.map((node) => node.jumpClock(DAY_MS))
  await cluster.runFor(11_000)
  await put(1, 'price')
  for (const correct of corrections) correct?.()
  await cluster.runFor(2_000)
  const read = () =>
    cluster.run(() =>
      db.get('price', { consistency: 'stale', maxStaleness: '1s', timeout: '5s' }).catch(() => 'refused'),
    )
  expect(await read()).toBe(1)
  // The remaining node cannot tell this from a partition, behind which the price has changed.
  for (const node of cluster.nodes.slice(1)) node.crash()
  await cluster.runFor(5_000)
  expect(await read()).toBe('refused')
})

it('with correct clocks, a backup neither asks for the time nor records it', async () => {
  const { backups, snapshot } = await startCluster()
  const status = vi.spyOn(backups.core, 'status')
  await snapshot()
  expect(status).not.toHaveBeenCalled()
  expect([...backups.store.files.keys()].join()).not.toContain('.time')
})

it('a clock that is briefly a day behind does not backdate earlier backups', () => {
  const hourly = Array.from({ length: 48 }, (_, hour) => versionAt(EPOCH_MS + hour * 3_600_000))
  const last = hourly.at(-1)!
  const timeline = new BackupTimeline(hourly, new Map([[last, versionMs(last) - DAY_MS]]))
  expect(hourly.map((version) => timeline.timeOf(version))).toEqual(hourly.map(versionMs))
})

it('a time is refused, with its version, if the oldest backup was taken while the clocks were ahead', async () => {
  const { cluster, backups, put, snapshot } = await startCluster({ nodes: 1 })
  const correct = cluster.nodes[0]!.jumpClock(DAY_MS)
  await cluster.runFor(11_000)
  await put(1, 'order')
  await snapshot(true)
  correct?.()
  await cluster.runFor(5_000)
  await put(2, 'order')
  const { backup } = await snapshot()
  const ms = EPOCH_MS + Math.floor(cluster.nowMs) + 3_000
  await expect(planRestore(backups.store.snapshotRepository(), { ms })).rejects.toThrow(`pass --at ${backup.to};`)
})
