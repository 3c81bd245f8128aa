import { afterEach, describe, expect, it, vi } from 'vitest'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { readAppRegistry } from '../../../../src/app/runtime/routing/directory.js'
import { InboundConnections } from '../../../../src/app/runtime/routing/inbound.js'
import { Router } from '../../../../src/app/runtime/routing/router.js'
import { ClientCore } from '../../../../src/client/core.js'
import { PageScan } from '../../../../src/store/storage/state/page-scan.js'
import { type SimulatedCluster, simulate } from '../../../../src/testing/index.js'
import { MemoryStateDb } from '../../../../src/testing/simulator/world/state-db.js'
import { errorOf, List, scenario, upTo } from '../entities/fixtures.js'

afterEach(() => vi.restoreAllMocks())

/** Counts the keys of point reads, and all records that scans pass over, including old versions. */
async function recordsReadPerSecond(cluster: SimulatedCluster): Promise<number> {
  const seconds = 10
  const { start } = PageScan.prototype
  const { range } = MemoryStateDb.prototype
  let isScanning = false
  let records = 0
  const gets = vi.spyOn(ClientCore.prototype, 'get')
  const scans = vi.spyOn(PageScan.prototype, 'start').mockImplementation(function (this: PageScan) {
    isScanning = true
    start.call(this)
    isScanning = false
  })
  const ranges = vi.spyOn(MemoryStateDb.prototype, 'range')
  ranges.mockImplementation(function (this: MemoryStateDb, bounds, done) {
    const isCounted = isScanning
    range.call(this, bounds, (error, rows) => {
      if (isCounted) records += rows.length
      done(error, rows)
    })
  })
  await cluster.clock.sleep(seconds * 1_000)
  for (const [read] of gets.mock.calls) records += read.length
  for (const spy of [gets, scans, ranges]) spy.mockRestore()
  return records / seconds
}

const hostCount = 50
const minutes = 20

it(`the reads of ${hostCount} idle hosts and ${2 * hostCount} callers are linear in their number, and constant for ${minutes} minutes`, {
  timeout: 1_200_000,
}, async () => {
  // Pings do not touch the store, and simulating them would take nearly all the time of this test.
  const ticks = [
    vi.spyOn(Router.prototype, 'tick').mockReturnValue([]),
    vi.spyOn(InboundConnections.prototype, 'tick').mockReturnValue(),
  ]
  const cluster = simulate({ seed: 1, nodes: 1 })
  const startHalf = async () => {
    await Promise.all(upTo(hostCount / 2).map(() => cluster.host({ name: 'test', modules: [List] })))
    await Promise.all(upTo(hostCount).map(() => cluster.app({ name: 'test' })))
  }
  const readsAfter = async (waitMinutes: number) => {
    for (const _ of upTo(waitMinutes)) {
      await cluster.clock.sleep('1m')
      for (const tick of ticks) tick.mockClear()
    }
    await cluster.clock.sleep('3s')
    return recordsReadPerSecond(cluster)
  }
  const body = async () => {
    await startHalf()
    const half = await readsAfter(0)
    await startHalf()
    return { half, early: await readsAfter(1), late: await readsAfter(minutes - 1) }
  }
  const { half, early, late } = await cluster.run(body, { timeout: '1h' })
  expect(late / early).toBeCloseTo(1, 1)
  expect(early / half).toBeLessThan(2.2)
  expect(early / (3 * hostCount)).toBeLessThan(3)
})

describe('failure detection', () => {
  const liveHosts = async ({ db }: SimulatedCluster) =>
    [...(await readAppRegistry(db, 'test')).hosts].filter(([, row]) => row.silentSinceMs === null).map(([name]) => name)

  it.each(['5s', '70s'] as const)('expires many hosts at once, and readmits them after %s', (pause) =>
    scenario({ hosts: 5 }, async ({ cluster, hosts }) => {
      await cluster.clock.sleep('2s')
      for (const host of hosts.slice(1)) host.pause()
      await cluster.clock.sleep(pause)
      expect(await liveHosts(cluster)).toEqual([hosts[0]!.host])
      const rows = await cluster.db.getMany([keys.hosts, keys.heartbeat].map((key) => key('test', hosts[1]!.host!)))
      expect(rows.filter(Boolean)).toHaveLength(pause === '5s' ? 2 : 0)
      for (const host of hosts.slice(1)) host.resume()
      await cluster.clock.sleep('2s')
      expect(await liveHosts(cluster)).toHaveLength(5)
    }),
  )

  it('expires no host because of a store outage', () =>
    scenario({ hosts: 4 }, async ({ cluster }) => {
      const changedAt = async () => (await cluster.db.getEntry(keys.registryChanged('test')))!.version
      const before = await changedAt()
      await cluster.clock.sleep('2s')
      cluster.crash(1)
      await cluster.clock.sleep('8s')
      cluster.restart(1)
      await cluster.clock.sleep('8s')
      expect(await changedAt()).toBe(before)
    }))

  it('keeps up with a crash loop in which no host lives for two seconds', () =>
    scenario({}, async ({ cluster, hosts }) => {
      for (const _ of upTo(20)) {
        await hosts[0]!.restart()
        await cluster.clock.sleep(1_500)
      }
      expect((await liveHosts(cluster)).length).toBeLessThan(10)
    }))
})

it('a caller that reaches the nodes but no host is told which address it needs', () =>
  scenario({}, async ({ hosts, app }) => {
    const heal = hosts[0]!.partition('callers')
    expect(await errorOf(app.entity(List, 'a').add(1))).toMatch(/\(host .* at .*callers connect to hosts directly/)
    heal()
  }))
