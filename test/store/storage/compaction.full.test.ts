import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { realClock } from '../../../src/server/node/real-ports.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { CompactionScheduler } from '../../../src/store/storage/state/compaction-scheduler.js'
import { recordKey } from '../../../src/store/storage/state/keys.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import type { CompactionRequest, CompactionResult, StateDb } from '../../../src/store/storage/types.js'
import { throwing } from './wal/support.js'

/** A real database with `count` rows of incompressible values. */
async function filledDatabase(count: number, valueBytes: number) {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-compaction-'))
  const options = { directoryToken: '', marker: 0, verifyAll: true, nextStorage: 2 as StorageId }
  let { db } = await openStateDb(join(directory, 'state'), options)
  onTestFinished(() => db.close().then(() => rm(directory, { recursive: true })))
  const keys = Array.from({ length: count }, (_, row) => recordKey(1 as StorageId, `${1e6 + row}`, 1 as Version))
  await promisify(db.batch).call(
    db,
    keys.map((key) => ({ key, value: randomBytes(valueBytes) })),
  )
  const access: Omit<CompactionRequest, 'isForced'> = {
    read: (start) => start(() => {}),
    remove: (unused, done) => db.remove(unused, done),
  }
  const everything = { gte: keys[0]!, lt: Uint8Array.of(1), reverse: false, limit: count, bytesMax: 2 ** 30 }
  return {
    remove: (isDeleted: (row: number) => boolean) =>
      promisify(db.remove).call(
        db,
        keys.filter((_, row) => isDeleted(row)),
      ),
    count: async () => (await promisify(db.range).call(db, everything)).length,
    /** Resolves to the size afterwards. */
    compact: (isForced = false, aroundRow?: number) =>
      new Promise<number>((resolve, reject) =>
        db.compact({ isForced, around: aroundRow === undefined ? undefined : keys[aroundRow], ...access }, (result) =>
          result instanceof Error ? reject(result) : resolve(result.bytes),
        ),
      ),
    bytes: () => promisify(db.size).call(db, everything),
    openStore: () =>
      openStateStore({ db, limits, clock: realClock, logger: silentLogger, fatal: throwing, onCorruption() {} }),
    async restart() {
      await db.close()
      db = (await openStateDb(join(directory, 'state'), options)).db
    },
  }
}

test('no deleted row or tombstone is left for a scan to skip, even if both were in one table', async () => {
  const count = 200_000
  const db = await filledDatabase(count, 10)
  await db.remove((row) => row < count - 1)
  expect(await db.compact()).toBeLessThan(1_000)
  expect(await db.count()).toBe(1)
})

test('rows that were deleted before a restart are found', async () => {
  const db = await filledDatabase(500, 16_000)
  const before = await db.compact()
  await db.remove((row) => row >= 50)
  await db.restart()
  expect(await db.compact()).toBeLessThan(before / 9)
  expect(await db.count()).toBe(50)
})

test('a few scattered deletes cause no rewrite, unless it is forced', async () => {
  const db = await filledDatabase(500, 16_000)
  const before = await db.compact()
  await db.remove((row) => row % 25 === 0)
  expect(await db.compact()).toBeGreaterThan(before)
  expect(await db.compact(true)).toBeLessThan(0.97 * before)
  expect(await db.count()).toBe(480)
})

test('a get that has to skip many deleted rows gets them compacted, without waiting for a round', async () => {
  const count = 200_000
  const db = await filledDatabase(count, 10)
  await db.remove((row) => row > 0 && row < count - 1)
  await db.restart()
  const store = db.openStore()
  onTestFinished(() => store.close())
  const lookup = { storage: 1 as StorageId, key: `${1e6 + 100}` as Key, upTo: 1 as Version }
  expect(await new Promise((resolve) => store.fetch([lookup], resolve))).toEqual([null])
  await expect.poll(db.bytes, { timeout: 20_000 }).toBeLessThan(1_000)
  expect(await db.count()).toBe(2)
})

test('a slow get among a few deleted rows causes no rewrite, even if the rows are large', async () => {
  const db = await filledDatabase(10, 500_000)
  const before = await db.compact()
  await db.remove((row) => row === 5)
  expect(await db.compact(false, 5)).toBe(before)
})

test('rounds run one at a time, follow late requests, and are retried after a failure', () => {
  const compact = vi.fn<StateDb['compact']>()
  const timers: (() => void)[] = []
  const setTimer = (_: number, action: () => void) => {
    timers.push(action)
    return () => void timers.pop()
  }
  const scheduler = new CompactionScheduler({
    db: { compact },
    clock: { setTimer },
    logger: silentLogger,
    read() {},
    remove() {},
  })
  const finish = (result: CompactionResult | Error = { tables: 1, bytes: 7 }) => compact.mock.lastCall![1](result)
  scheduler.request()
  timers.pop()!()
  scheduler.force({ start: true })
  finish()
  expect(scheduler.force({ start: false })).toBeNull()
  scheduler.request()
  finish()
  expect(scheduler.force({ start: false })).toMatchObject({ bytes: 7 })
  timers.pop()!()
  finish(new Error('closed'))
  timers.pop()!()
  finish()
  expect([compact.mock.calls.map(([{ isForced }]) => isForced), timers]).toEqual([[false, true, false, false], []])

  // The slowest miss is examined, and a round that becomes due meanwhile waits for that.
  compact.mockClear()
  scheduler.request()
  for (const durationMs of [2, 9, 3]) scheduler.onSlowMiss({ key: Uint8Array.of(durationMs), durationMs })
  while (timers.length > 0) timers.pop()!()
  expect(compact).toHaveBeenCalledOnce()
  finish()
  expect(compact.mock.calls.map(([{ around }]) => around)).toEqual([Uint8Array.of(9), undefined])
})
