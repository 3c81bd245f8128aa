import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { realClock } from '../../../src/server/node/real-ports.js'
import { CorruptionFile } from '../../../src/store/storage/leveldb/corruption-file.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { throwing } from './wal/support.js'

const storage = 1 as StorageId
const record = { key: 'a' as Key, version: 1 as Version, value: Uint8Array.of(7), codec: 'bytes' } as const

async function open(directory: string) {
  const options = { directoryToken: '', marker: 0, verifyAll: true, nextStorage: 2 as StorageId }
  const { db } = await openStateDb(join(directory, 'state'), options)
  const store = openStateStore({
    db,
    limits,
    clock: realClock,
    logger: silentLogger,
    fatal: throwing,
    onCorruption() {},
  })
  const get = () => new Promise((resolve) => store.fetch([{ storage, key: record.key, upTo: record.version }], resolve))
  return { db, store, get }
}

it('a state store whose disk fills up during a table repair reports that, and can be closed', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-close-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const { db, store, get } = await open(directory)
  await new Promise<void>((resolve) => store.ingest({ records: [{ storage, record }], changeLogs: [] }, resolve))
  const nativeOpen = vi.spyOn(ClassicLevel.prototype as unknown as { _open(): Promise<void> }, '_open')
  onTestFinished(() => nativeOpen.mockRestore())
  nativeOpen.mockRejectedValue(new Error('IO error: No space left on device'))
  db.onCorruptTable()
  // This read waits for the repair, and must not fail fatally on the closed database.
  void get()
  await expect.poll(() => store.isFull, { timeout: 20_000 }).toBe(true)
  await store.close()

  nativeOpen.mockRestore()
  const reopened = await open(directory)
  expect(await reopened.get()).toMatchObject([{ version: record.version }])
  await reopened.store.close()
})

it('a table repair that runs out of space keeps reads waiting, instead of failing them on the closed database', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-close-'))
  const { db, store, get } = await open(directory)
  onTestFinished(() => store.close().then(() => rm(directory, { recursive: true })))
  await new Promise<void>((resolve) => store.ingest({ records: [{ storage, record }], changeLogs: [] }, resolve))
  await expect.poll(() => store.compact({ start: false }), { timeout: 20_000 }).not.toBeNull()
  const table = (await readdir(join(directory, 'state'))).find((name) => name.endsWith('.ldb'))!
  await writeFile(join(directory, 'state', table), Buffer.alloc(20, 0xff), { flag: 'r+' })
  const realAdd = CorruptionFile.prototype.add
  const add = vi.spyOn(CorruptionFile.prototype, 'add')
  add.mockImplementationOnce(async function (this: CorruptionFile, corruption) {
    await realAdd.call(this, corruption)
    throw new Error('No space left on device')
  })
  onTestFinished(() => add.mockRestore())

  expect(await get()).toBeNull()
  expect([db.gaps.length, store.isFull]).toEqual([1, false])
})
