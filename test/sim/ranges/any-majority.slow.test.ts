import { afterEach, describe, expect, it, vi } from 'vitest'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { SETTINGS_SPAN } from '../../../src/store/kv/meta.js'
import { Allocator } from '../../../src/store/replicas/background/allocator/allocator.js'
import { PlacementFixture } from '../replication/placement-fixture.js'
import { dropReports, LONG_MS, MergeFixture, overwrite, SHORT_LOGS, split } from './merge-fixture.js'

/** Long enough to remove the replicas of absorbed ranges, and to drop their tombstones. */
const CLEANUP_MS = 12_000

afterEach(() => {
  vi.restoreAllMocks()
})

/** What happens after node 3 has failed. At first, ranges start at 'c', 'l' and 'r', and each has that key as its row. */
const HISTORIES: Record<string, (fixture: MergeFixture) => Promise<void>> = {
  async "a queue's head is merged away, and its tail splits again before the node has its snapshot"(fixture) {
    const { cluster, db } = fixture
    await split(fixture, 't')
    await overwrite(fixture, 'rt')
    await cluster.run(() => db.batch([{ delete: 'l' }, { delete: 'r' }]))
    await fixture.waitFor(() => fixture.ranges === 4)
    const tail = fixture.rangeOf('t').range
    cluster.node(3).hasStalledSnapshots = true
    cluster.restart(3)
    await cluster.runFor(CLEANUP_MS)
    expect(cluster.node(3).store!.replica(tail)?.hasState).toBe(false)
    cluster.crash(3)
    cluster.node(3).hasStalledSnapshots = false
    await split(fixture, 'w')
  },

  async 'a range merges, splits and is absorbed, and the index hears of its child last'(fixture) {
    const { cluster, db } = fixture
    const publishAll = dropReports(({ span, lastMerge }) => lastMerge !== undefined && span.end === null)
    await cluster.run(() => db.batch([{ delete: 'l' }, { delete: 'r' }]))
    await fixture.waitFor(() => fixture.ranges === 3)
    await overwrite(fixture, 'w')
    await split(fixture, 'r')
    await cluster.run(() => db.delete('c'))
    await fixture.waitFor(() => fixture.ranges === 3)
    cluster.restart(3)
    await cluster.runFor(CLEANUP_MS)
    expect(cluster.node(3).store!.replica(fixture.rangeOf('w').range)).toBeUndefined()
    cluster.crash(3)
    publishAll()
  },

  async 'a range that the node has never had merges and splits'(fixture) {
    const { cluster, db } = fixture
    for (const key of 'tv') await split(fixture, key)
    await overwrite(fixture, 'rtv')
    await cluster.run(() => db.batch([{ delete: 't' }, { delete: 'v' }]))
    await fixture.waitFor(() => fixture.ranges === 5)
    await split(fixture, 'w')
  },
}

describe.each(['its first disk', 'a replaced disk'])('a node with %s returns as another one fails', (disk) => {
  const cases = [1, 2].flatMap((seed) => Object.keys(HISTORIES).map((history) => [history, seed] as const))

  it.each(cases)('every range takes writes after %s (seed %i)', async (history, seed) => {
    const fixture = await MergeFixture.start({ seed, limits: SHORT_LOGS })
    const { cluster, db } = fixture
    for (const key of 'clr') await split(fixture, key)
    await cluster.run(() => db.batch([...'!clr'].map((key) => ({ put: key, value: 'row' }))))
    if (disk === 'a replaced disk') {
      cluster.wipe(3)
      cluster.restart(3)
    }
    await cluster.runFor(500)
    await fixture.waitFor(() => cluster.whyNotRecovered === null)
    cluster.crash(3)
    await HISTORIES[history]!(fixture)
    await overwrite(fixture, 'tw')

    cluster.crash(2)
    cluster.restart(3)
    for (const key of '!clrtw') await cluster.run(() => db.put(key, 'written', { timeout: 30_000 }))
    expect(await cluster.run(() => db.get('w'))).toBe('written')
    expect(cluster.violations).toEqual([])
  })
})

it('a node that has lost its disk gets a new id in the newest range', async () => {
  const fixture = await MergeFixture.start()
  const { cluster } = fixture
  await split(fixture, 'm')
  await cluster.runFor(500)
  cluster.wipe(3)
  cluster.restart(3)
  await fixture.waitFor(() => cluster.whyNotRecovered === null)
  expect(cluster.node(3).store!.replica(fixture.rangeOf('m').range)!.id).toBeGreaterThan(3)
})

it('no merge starts until a node that is down has returned', async () => {
  const fixture = await MergeFixture.start({ rare: {} })
  const { cluster } = fixture
  await fixture.drain(['l', 'r'])
  await cluster.runFor(500)
  cluster.crash(3)
  await cluster.runFor(LONG_MS)
  expect(fixture.ranges).toBe(3)
  cluster.restart(3)
  await fixture.expectSettled(2)
})

it('a node creates its voter of a child that was indexed only after its parent had moved and been absorbed', async () => {
  const fixture = await MergeFixture.start({ nodes: 6, replicas: 3, limits: SHORT_LOGS })
  const { cluster, db } = fixture
  // The allocator must store its settings, but move nothing.
  await fixture.waitFor(() => cluster.records.visible(SETTINGS_SPAN, LAST_VERSION).size > 0)
  vi.spyOn(Allocator.prototype, 'runCycle').mockImplementation(() => {})
  for (const key of 'clr') await split(fixture, key)
  await cluster.run(() => db.batch([...'!clr'].map((key) => ({ put: key, value: 'row' }))))
  await cluster.runFor(500)
  cluster.crash(3)
  const publishAll = dropReports(({ span, lastMerge }) => lastMerge !== undefined && span.end === null)
  await cluster.run(() => db.batch([{ delete: 'l' }, { delete: 'r' }]))
  await fixture.waitFor(() => fixture.ranges === 3)
  await overwrite(fixture, 'mw')
  for (const key of 'rm') await split(fixture, key)
  const parent = fixture.rangeOf('l').range
  const nodesOf = (key: string) => fixture.rangeOf(key).replicas.map(({ node }) => node)
  for (const voters of [
    [1, 2, 4],
    [1, 4, 5],
    [4, 5, 6],
  ]) {
    const leader = voters[0]!
    await cluster.run(() => db.cluster.transferLeader({ range: parent, to: leader }))
    await cluster.run(() => new PlacementFixture(cluster).move(parent, voters, leader))
  }
  expect(nodesOf('l')).toEqual([4, 5, 6])
  await cluster.run(() => db.delete('c'))
  await fixture.waitFor(() => fixture.rangeOf('l').range !== parent)

  cluster.crash(2)
  cluster.restart(3)
  await cluster.runFor(CLEANUP_MS)
  expect(nodesOf('w')).toEqual([1, 2, 3])
  expect(cluster.node(3).store!.replica(fixture.rangeOf('w').range)).toBeUndefined()
  publishAll()
  await cluster.run(() => db.put('w', 'written', { timeout: 30_000 }))
  expect(cluster.violations).toEqual([])
})
