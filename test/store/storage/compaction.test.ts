import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { StorageId, Version } from '../../../src/common/base/ids.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { CompactionScheduler } from '../../../src/store/storage/state/compaction-scheduler.js'
import { recordKey } from '../../../src/store/storage/state/keys.js'
import type { CompactionRequest, CompactionResult, StateDb } from '../../../src/store/storage/types.js'
import { isFullVolume } from '../../support/volume.js'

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
    compact: (isForced = false) =>
      new Promise<number>((resolve, reject) =>
        db.compact({ isForced, ...access }, (result) =>
          result instanceof Error ? reject(result) : resolve(result.bytes),
        ),
      ),
    async restart() {
      await db.close()
      db = (await openStateDb(join(directory, 'state'), options)).db
    },
  }
}

test('no deleted row or tombstone is left for a scan to skip, even if both were in one table', async () => {
  const count = isFullVolume ? 200_000 : 20_000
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
})
