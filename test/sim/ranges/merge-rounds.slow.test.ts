import { afterEach, expect, it, vi } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { ReplicaLifecycle } from '../../../src/store/replicas/node/state/lifecycle.js'
import { ObservedWal } from '../../../src/testing/simulator/observed-wal.js'
import { MergeFixture } from './merge-fixture.js'

const ROUNDS = 6
const SPLITS_PER_ROUND = 8

afterEach(() => {
  vi.restoreAllMocks()
})

it.each([
  ['no node restarts', 0],
  ['a node misses every other round', 2],
])('nodes keep nothing about the former ranges of a queue if %s', async (_, crashEvery) => {
  const fixture = await MergeFixture.start()
  const { cluster } = fixture
  for (let round = 1; round <= ROUNDS; round++) {
    await fixture.drain(Array.from({ length: SPLITS_PER_ROUND }, (_, at) => `job/${round}/${at}`))
    const crashes = round % crashEvery === 0
    await cluster.runFor(500)
    if (crashes) cluster.crash(3)
    await fixture.waitFor(() => fixture.ranges === 2, 60_000)
    if (crashes) cluster.restart(3)
  }
  await fixture.expectSettled(2)

  const appends = vi.spyOn(ObservedWal.prototype, 'append')
  const cleanups = vi.spyOn(ReplicaLifecycle.prototype, 'deleteOrphanedData')
  await cluster.run(() => fixture.db.put('!', 'again'))
  await cluster.runFor(6_000)
  const wals = [...new Set(appends.mock.contexts as ObservedWal[])]
  const sizes = wals.map(({ tombstones, vacated, merges }) => [tombstones.size, vacated.size, merges.spans.length])
  expect(sizes).toEqual(Array(3).fill([0, 0, 1]))
  // A node may also remember the ranges that it had at startup.
  const ids = Array.from({ length: 4 * ROUNDS * SPLITS_PER_ROUND }, (_, id) => id as RangeId)
  const remembered = [...new Set(cleanups.mock.contexts as ReplicaLifecycle[])].map(
    (lifecycle) => ids.filter((id) => lifecycle.minReplicaId(id) > 0).length,
  )
  expect(remembered.filter((count) => count === 0).length).toBeGreaterThanOrEqual(crashEvery === 0 ? 3 : 2)
  expect(Math.max(...remembered)).toBeLessThanOrEqual(SPLITS_PER_ROUND)
})
