import { describe, expect, it, vi } from 'vitest'
import { silentLogger } from '../../../../src/common/base/ports.js'
import type { Wal, WalItem } from '../../../../src/store/storage/types.js'
import { openWal } from '../../../../src/store/storage/wal/wal.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import {
  append,
  checkpointItem,
  contentsOf,
  entriesItem,
  entry,
  hardState,
  hardStateItem,
  memoryFiles,
  openTestWal,
  rangeId,
  readAll,
  text,
  throwing,
  withSegments,
} from './support.js'

const SEGMENT_BYTES = 64 * 1024

/** Opens a WAL whose timers are fired by calling `retry`. */
async function openWithTimers(files: MemoryFiles): Promise<{ wal: Wal; retry(): void; delays: number[] }> {
  let pending: (() => void) | null = null
  const delays: number[] = []
  const clock = {
    monotonicMs: () => 0,
    setTimer(delayMs: number, action: () => void) {
      delays.push(delayMs)
      pending = action
      return () => {
        pending = null
      }
    },
  }
  const wal = await openWal({
    files,
    limits: withSegments(SEGMENT_BYTES),
    clock,
    fatal: throwing,
    logger: silentLogger,
  })
  const retry = () => {
    const action = pending
    pending = null
    action!()
  }
  return { wal, retry, delays }
}

const later = () => new Promise<void>((resolve) => setImmediate(() => setImmediate(resolve)))

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await later()
}

describe('a WAL on a full disk', () => {
  it('reports that it is full, continues in the current segment, and retries every second', async () => {
    const files = memoryFiles()
    const { wal, retry, delays } = await openWithTimers(files)
    let notifications = 0
    wal.whenSpaceAvailable(() => {
      notifications += 1
    })
    expect(notifications).toBe(1)
    files.isFull = true
    await append(wal, [entriesItem(1, [entry(1, 1)])])
    await until(() => wal.isFull)
    wal.whenSpaceAvailable(() => {
      notifications += 1
    })
    await append(wal, [hardStateItem(1, hardState(2, 1, 0)), entriesItem(1, [entry(2, 2)])])
    retry()
    await until(() => delays.length === 2)
    expect(delays).toEqual([1000, 1000])
    expect([wal.isFull, notifications]).toEqual([true, 1])
    files.isFull = false
    retry()
    await until(() => !wal.isFull)
    expect(notifications).toBe(2)
    expect(files.paths()).toHaveLength(2)
    await wal.close()
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES)).ranges[0]).toMatchObject({ lastIndex: 2, lastTerm: 2 })
  })

  it('delays an append that needs a new segment until space is available', async () => {
    const files = memoryFiles()
    const { wal, retry } = await openWithTimers(files)
    files.isFull = true
    let done = 0
    const large = (index: number) => [entriesItem(1, [entry(index, 1, 'x'.repeat(30_000))])]
    await append(wal, large(1))
    await until(() => wal.isFull)
    wal.append(large(2), () => {
      done += 1
    })
    await later()
    expect(done).toBe(0)
    files.isFull = false
    retry()
    await until(() => done === 1)
    expect(readAll(wal, 1, 1, 2)).toHaveLength(2)
    await wal.close()
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES)).ranges[0]).toMatchObject({ lastIndex: 2 })
  })

  it.each([
    ['waits for space', 30_000, 1],
    ['is being written', 10, 2],
  ])('can be closed while an append %s, and never acknowledges it', async (_, bytes, lastIndex) => {
    const files = memoryFiles()
    const { wal } = await openWithTimers(files)
    files.isFull = true
    await append(wal, [entriesItem(1, [entry(1, 1, 'x'.repeat(30_000))])])
    await until(() => wal.isFull)
    const done = vi.fn()
    wal.append([entriesItem(1, [entry(2, 1, 'x'.repeat(bytes))])], done)
    await wal.close()
    files.isFull = false
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES)).ranges[0]).toMatchObject({ lastIndex })
    expect(done).not.toHaveBeenCalled()
  })

  it('can be opened', async () => {
    const files = memoryFiles()
    const before = await openTestWal(files, SEGMENT_BYTES)
    await append(before, [entriesItem(1, [entry(1, 1)])])
    await before.close()
    for (const path of files.paths().slice(1)) await files.remove(path)
    files.isFull = true
    const { wal } = await openWithTimers(files)
    await append(wal, [entriesItem(1, [entry(2, 1)])])
    await until(() => wal.isFull)
    expect(readAll(wal, 1, 1, 2)).toHaveLength(2)
  })

  it('calls fatal if creating a segment fails for another reason', async () => {
    const files = memoryFiles()
    const reasons: string[] = []
    const wal = await openTestWal(files, SEGMENT_BYTES, (reason) => {
      reasons.push(reason)
      return undefined as never
    })
    files.failure = Object.assign(new Error('i/o error'), { code: 'EIO' })
    wal.append([entriesItem(1, [entry(1, 1)])], () => {})
    await until(() => reasons.length > 1)
    expect(reasons[1]).toContain('cannot create the WAL segment wal/0000000002.seg: i/o error')
  })
})

describe('WAL compaction', () => {
  const RANGES = 1000
  const BUSY = 10

  it('bounds disk usage even if 990 of 1,000 ranges are idle and never truncated', async () => {
    const files = memoryFiles(1, queueMicrotask)
    const segmentBytes = 256 * 1024
    const wal = await openTestWal(files, segmentBytes)
    const quiet = (range: number) => [entry(1, 1, `a${range}`), entry(2, 2, `b${range}`)]
    const initial: WalItem[] = []
    for (let range = 1; range <= RANGES; range += 1) {
      initial.push(hardStateItem(range, hardState(2, 1, 1)), checkpointItem(range, { index: 0, term: 0 }))
      if (range > BUSY) initial.push(entriesItem(range, quiet(range)))
    }
    await append(wal, initial)
    const live = RANGES * 2 * (44 + 5)
    let worst = 0
    for (let round = 1; round <= 2000; round += 1) {
      const items: WalItem[] = []
      for (let range = 1; range <= BUSY; range += 1) {
        items.push(entriesItem(range, [entry(round, 2, 'x'.repeat(1500))]))
        if (round % 16 === 0) items.push(checkpointItem(range, { index: round - 8, term: 2 }))
      }
      await append(wal, items)
      worst = Math.max(worst, wal.diskBytes)
    }
    // The preamble for 1,000 ranges exceeds the configured segment size, so segments grow.
    const segmentMax = 4 * 1024 * 1024
    expect(wal.appendedBytes).toBeGreaterThan(30 * 1024 * 1024)
    expect(worst).toBeLessThan(4 * segmentBytes + 4 * live + 3 * segmentMax)
    await wal.close()
    const again = await openTestWal(files, segmentBytes)
    for (let range = BUSY + 1; range <= RANGES; range += 1) {
      expect(readAll(again, range, 1, 2).map(({ payload }) => text(payload))).toEqual([`a${range}`, `b${range}`])
      expect(again.recovered.get(rangeId(range))).toMatchObject({ hardState: hardState(2, 1, 1), lastIndex: 2 })
    }
    expect(again.recovered.get(rangeId(1))).toMatchObject({ lastIndex: 2000, hasLostData: false })
  })
})
