import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseCompactionStats, StallMeter } from '../../../src/store/storage/leveldb/compaction-stats.js'
import { openLevel } from '../../../src/store/storage/leveldb/database.js'
import { SMALL_LEVEL_SIZES } from '../../../src/store/storage/sizing.js'

const MiB = 1024 * 1024

test('the backlog is what exceeds the target of each level, and all of level 0 once it is due', () => {
  const backlogMib = (level0Tables: number): number =>
    parseCompactionStats(`  0  ${level0Tables}  60  8  0  571\n  1  5  25  9  625  640\n  2  52  98  18  1338  1354\n`)
      .backlogBytes / MiB
  expect([backlogMib(3), backlogMib(4)]).toEqual([15, 75])
})

test('the statistics of a real database show tables of the configured size', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-stats-'))
  const level = await openLevel(directory, { ...SMALL_LEVEL_SIZES, tableBytes: 4 * MiB })
  onTestFinished(() => level.close().then(() => rm(directory, { recursive: true })))
  // The second round overlaps the first, so that a compaction has to merge them.
  for (const round of [0, 1]) {
    for (const key of [1, 2, 3]) await level.put(Uint8Array.of(key, round), randomBytes(MiB))
    await level.compactRange(Uint8Array.of(0), Uint8Array.of(9))
  }
  const stats = parseCompactionStats(level.getProperty('leveldb.stats'))
  expect(stats).toEqual({ tables: 2, bytes: 6 * MiB, level0Tables: 0, backlogBytes: 0 })
})

test('a stall is counted while it lasts, once for concurrent writes, and quick writes are not counted', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  let seconds = 0
  const meter = new StallMeter({
    count(_name, by) {
      seconds += by
    },
  })
  const write = (ms: number) => meter.track(new Promise((resolve) => setTimeout(resolve, ms)))
  await Promise.all([write(60), write(120), vi.advanceTimersByTimeAsync(1_000)])
  expect(seconds).toBe(0)
  const stalled = [write(1_050), write(1_050)]
  await vi.advanceTimersByTimeAsync(500)
  expect(seconds).toBeCloseTo(0.5)
  await Promise.all([...stalled, vi.advanceTimersByTimeAsync(5_000)])
  expect(seconds).toBeCloseTo(1)
})
