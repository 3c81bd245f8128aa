import { expect, it } from 'vitest'
import { type PlacementFixture, withPlacementFixture } from '../replication/placement-fixture.js'

const INTERVAL_MS = 60_000
const limits = { purgeIntervalMs: INTERVAL_MS, historyRetentionMs: 2_000, sessionRetentionMs: 2_000 }

/** Runs `body` with a function that returns how many purges all nodes have completed. */
function withPurges(body: (fixture: PlacementFixture, purges: () => number) => Promise<void>): Promise<void> {
  let purges = 0
  const log = (_level: string, message: string): void => {
    if (message.includes('purged deleted data')) purges++
  }
  return withPlacementFixture({ ranges: 2, limits, logger: { log }, timeoutMs: 20 * INTERVAL_MS }, (fixture) =>
    body(fixture, () => purges),
  )
}

it('an idle node purges once after a delete, and not again', () =>
  withPurges(async ({ db, sleep }, purges) => {
    await db.put('a', 1)
    await sleep(3.5 * INTERVAL_MS)
    expect(purges()).toBe(3)
    await db.delete('a')
    await sleep(3 * INTERVAL_MS)
    expect(purges()).toBe(6)
  }))

it('restarts neither postpone a purge nor cause one', () =>
  withPurges(async ({ cluster, sleep }, purges) => {
    for (let restarts = 0; restarts < 3; restarts++) {
      expect(purges()).toBe(0)
      await sleep(INTERVAL_MS / 4)
      for (const node of [1, 2, 3]) cluster.crash(node)
      for (const node of [1, 2, 3]) cluster.restart(node)
    }
    await sleep(INTERVAL_MS / 2)
    expect(purges()).toBe(3)
  }))

it('a node that has lost files purges nothing', () =>
  withPurges(async ({ cluster, sleep }, purges) => {
    cluster.node(3).disk.lostFiles = ['node.json']
    await sleep(1.5 * INTERVAL_MS)
    expect(purges()).toBe(2)
  }))

it('a node that was down during a purge catches up', () =>
  withPurges(async ({ cluster, db, sleep, untilReady }) => {
    cluster.crash(3)
    await db.put('a', 1)
    await sleep(1.5 * INTERVAL_MS)
    cluster.restart(3)
    await untilReady(3)
    cluster.crash(1)
    expect(await db.get('a')).toBe(1)
  }))
