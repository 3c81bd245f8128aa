import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs, { constants, cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import promises, {
  cp,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  rm,
  symlink,
  truncate,
  writeFile,
} from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { Key, NodeId, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { crc32c } from '../../../src/store/storage/leveldb/crc32c.js'
import { openLevel } from '../../../src/store/storage/leveldb/database.js'
import { checkLogs } from '../../../src/store/storage/leveldb/log-check.js'
import { ManifestTail, readManifest } from '../../../src/store/storage/leveldb/manifest.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { markerKey } from '../../../src/store/storage/leveldb/reserved-keys.js'
import { parseTableListing, Scrub } from '../../../src/store/storage/leveldb/scrub.js'
import { realSyncer } from '../../../src/store/storage/leveldb/sync-files.js'
import { SMALL_CACHE_BYTES, SMALL_LEVEL_SIZES, storageSizes } from '../../../src/store/storage/sizing.js'
import { singleKeyBounds } from '../../../src/store/storage/state/bounds.js'
import { encodeBatch } from '../../../src/store/storage/state/encode-batch.js'
import { GapIndex } from '../../../src/store/storage/state/gaps.js'
import { endOfStorage, startOfKey } from '../../../src/store/storage/state/keys.js'
import type { DbRow, OpenedStateDb, StateBatch, StateCorruption, StateDb } from '../../../src/store/storage/types.js'
import { previous } from '../../support/change-log.js'
import { seededRandom } from './step-scheduler.js'

const TOKEN = 'disk 1'
const STORAGES = [1, 2, 3] as StorageId[]
const VALUE_BYTES = 300
const EXTENT = { newestVersion: LAST_VERSION, changeLogs: [9 as RangeId] }

let root: string
let directory: string
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'holdfast-leveldb-'))
  directory = join(root, 'state')
})
afterEach(() => rm(root, { recursive: true, force: true }))

interface Options {
  readonly marker?: number
  readonly verifyAll?: boolean
  readonly directoryToken?: string
}

function openDb(
  at = directory,
  { marker = 0, verifyAll = true, directoryToken = TOKEN }: Options = {},
): Promise<OpenedStateDb> {
  const options = {
    directoryToken,
    marker,
    verifyAll,
    nextStorage: 4 as StorageId,
    sizes: { memtableBytes: 64 * 1024 },
  }
  return openStateDb(at, { ...options, ...EXTENT })
}

function put(storage: StorageId, i: number): DbRow {
  const value = Buffer.alloc(VALUE_BYTES)
  const random = seededRandom(storage * 1_000_000 + i)
  // The values of the second storage id can be compressed, and so can the indexes of their tables.
  for (let at = 0; at < (storage === 2 ? 30 : VALUE_BYTES); at++) value[at] = random.next() * 256
  const record = {
    key: `key ${String(i).padStart(6, '0')}` as Key,
    version: 7 as Version,
    codec: 'bytes',
    value,
  } as const
  return encoded({ records: [{ storage, record }], changeLogs: [] })
}

function encoded(batch: StateBatch): DbRow {
  return encodeBatch(batch, null, Buffer.alloc).puts[0]!
}

async function writeRows(db: StateDb, puts: readonly DbRow[]): Promise<void> {
  expect(await new Promise((resolve) => db.batch(puts, resolve))).toBeNull()
}

function syncDb(db: StateDb): Promise<number> {
  return new Promise((resolve, reject) => db.sync((error, marker) => (error ? reject(error) : resolve(marker))))
}

/** Writes one storage id after another, so that each table spans few of them, and then a change log record. */
async function fill(db: StateDb, perStorage = 1500): Promise<void> {
  for (const storage of STORAGES) {
    for (let i = 0; i < perStorage; i += 20) {
      await writeRows(
        db,
        Array.from({ length: 20 }, (_, j) => put(storage, i + j)),
      )
    }
  }
  const record = { timestamp: 1 as Version, outcomes: [], previous, changes: [] }
  await writeRows(db, [encoded({ records: [], changeLogs: [{ range: 9 as RangeId, record }] })])
}

async function keysOf(db: StateDb, storage: StorageId): Promise<Map<string, string>> {
  const bounds = { gte: startOfKey(storage, '' as Key), lt: endOfStorage(storage), reverse: false, limit: 99_999 }
  const rows = await new Promise<readonly DbRow[]>((resolve, reject) =>
    db.range({ ...bounds, bytesMax: 1 << 30 }, (error, found) => (error ? reject(error) : resolve(found))),
  )
  return new Map(rows.map(({ key, value }) => [hex(key), hex(value)]))
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

/** Checks that every missing record is reported as corrupt, closes the database, and returns how many are missing. */
async function countMissing(
  { db, health }: OpenedStateDb,
  expected: Map<StorageId, Map<string, string>>,
): Promise<number> {
  let missing = 0
  for (const storage of STORAGES) {
    const found = await keysOf(db, storage)
    for (const [key, value] of expected.get(storage)!) {
      if (found.get(key) === value) continue
      missing++
      expect(found.has(key)).toBe(false)
      const bytes = Buffer.from(key, 'hex')
      if (health.kind === 'intact') expect.fail(`${key} is missing silently`)
      if (health.kind === 'lost') continue
      expect(health.corruption.storages).toContain(storage)
      expect(new GapIndex(db).overlaps(singleKeyBounds(bytes))).toBe(true)
    }
  }
  await db.close()
  return missing
}

test('crc32c uses the Castagnoli polynomial', () => {
  expect(crc32c(Buffer.from('123456789'), 0, 9)).toBe(0xe306_9283)
  expect(crc32c(Buffer.alloc(32), 0, 32)).toBe(0x8a91_36aa)
})

describe('the files of a state database', () => {
  let marker: number
  let expected: Map<StorageId, Map<string, string>>
  beforeEach(async () => {
    const { db } = await openDb()
    await fill(db)
    marker = await syncDb(db)
    expected = new Map()
    for (const storage of STORAGES) expected.set(storage, await keysOf(db, storage))
    await db.close()
  })

  test('an intact database opens as intact, with all its records', async () => {
    const manifest = await readManifest(directory)
    expect(manifest!.tables.length).toBeGreaterThan(3)
    const { db, health } = await openDb(directory, { marker })
    expect(health).toEqual({ kind: 'intact' })
    for (const storage of STORAGES) expect(await keysOf(db, storage)).toEqual(expected.get(storage))
    await db.close()
  })

  async function openCorrupted(
    name: string,
    corrupt: (bytes: Buffer) => Buffer,
  ): Promise<{ health: string; missing: number }> {
    const copy = join(root, 'copy')
    await cp(directory, copy, { recursive: true })
    const bytes = await readFile(join(copy, name))
    await writeFile(join(copy, name), corrupt(bytes) ?? bytes)
    const found = await openDb(copy, { marker })
    const missing = await countMissing(found, expected)
    for (const each of await readdir(root)) if (each.startsWith('copy')) await rm(join(root, each), { recursive: true })
    return { health: found.health.kind, missing }
  }

  function flipped(bytes: Buffer, bit: number): Buffer {
    bytes[bit >>> 3]! ^= 1 << (bit & 7)
    return bytes
  }

  const tableFile = (number: number): string => `${String(number).padStart(6, '0')}.ldb`

  test('a single flipped bit in any file is corrected without data loss', async () => {
    const { tables, logNumber } = (await readManifest(directory))!
    const live = new Set([...tables.map(({ number }) => number), logNumber])
    const random = seededRandom(7)
    const below = (limit: number): number => Math.floor(random.next() * limit)
    const kinds = new Set<string>()
    for (const name of await readdir(directory)) {
      const kind = /^(CURRENT|MANIFEST)/.exec(name)?.[1] ?? /\.(ldb|log)$/.exec(name)?.[1]
      if (kind === undefined || (/^\d/.test(name) && !live.has(Number.parseInt(name, 10)))) continue
      if (kind === 'ldb' && kinds.has(kind) && random.next() < 0.8) continue
      kinds.add(kind)
      const { length } = await readFile(join(directory, name))
      const offsets = [0, 5, length >>> 1, length - 60, length - 45, length - 9, length - 1]
      for (const at of new Set(offsets.filter((offset) => offset >= 0 && offset < length))) {
        const outcome = await openCorrupted(name, (bytes) => flipped(bytes, at * 8 + below(8)))
        expect({ name, at, ...outcome }).toEqual({ name, at, health: 'intact', missing: 0 })
      }
    }
    expect([...kinds].sort()).toEqual(['CURRENT', 'MANIFEST', 'ldb', 'log'])
  })

  test('a corrupt table loses only the affected blocks, and the lost records are reported', async () => {
    const [table] = (await readManifest(directory))!.tables
    const name = tableFile(table!.number)
    const middle = await openCorrupted(name, (bytes) => bytes.fill(7, bytes.length >>> 1, (bytes.length >>> 1) + 512))
    expect(middle.health).toBe('corrupt')
    expect(middle.missing).toBeGreaterThan(0)
    expect(middle.missing).toBeLessThan((3 * 4096) / VALUE_BYTES)
    // Without the index, the blocks are found one after another.
    const cut = await openCorrupted(name, (bytes) => bytes.subarray(0, bytes.length - 4096))
    expect(cut.missing).toBeLessThan((4 * 4096) / VALUE_BYTES)
  })

  test('all records of a missing table are reported as lost', async () => {
    // After opening, the content of the log files is in tables, including the last sync marker.
    await (await openDb(directory, { marker })).db.close()
    const { tables } = (await readManifest(directory))!
    for (const { number } of tables) {
      const copy = join(root, 'copy')
      await cp(directory, copy, { recursive: true })
      await rm(join(copy, tableFile(number)))
      const found = await openDb(copy, { marker })
      expect(found.health.kind, `without table ${number}`).toBe('corrupt')
      await countMissing(found, expected)
      // The next start must not mistake the database for a stale copy.
      const again = await openDb(copy, { marker })
      expect(again.health.kind).toBe('corrupt')
      await again.db.close()
      await rm(copy, { recursive: true })
    }
  })

  test('corruption stays recorded across restarts until all of it is repaired', async () => {
    const [table] = (await readManifest(directory))!.tables
    await rm(join(directory, tableFile(table!.number)))
    const found = await openDb(directory, { marker })
    if (found.health.kind !== 'corrupt') return expect.fail(found.health.kind)
    await countMissing(found, expected)
    const again = await openDb(directory, { marker })
    const { storages, changeLogs } = found.health.corruption
    expect(again.health).toMatchObject({ kind: 'corrupt', corruption: { storages, changeLogs } })
    for (const storage of storages) again.db.markRepaired({ storage })
    for (const changeLog of changeLogs) again.db.markRepaired({ changeLog })
    await again.db.close()
    const last = await openDb(directory, { marker })
    expect(last.health).toEqual({ kind: 'intact' })
    await last.db.close()
  })

  test('the database is lost if its log file, its MANIFEST or all its files are missing', async () => {
    const { logNumber, name } = (await readManifest(directory))!
    const log = `${String(logNumber).padStart(6, '0')}.log`
    for (const gone of [[log], [name], await readdir(directory)]) {
      const copy = join(root, 'copy')
      await cp(directory, copy, { recursive: true })
      for (const each of gone) await rm(join(copy, each))
      const { db, health } = await openDb(copy, { marker })
      expect(health.kind).toBe('lost')
      expect((await keysOf(db, 1 as StorageId)).size).toBe(0)
      await db.close()
      await rm(copy, { recursive: true })
    }
  })

  test('a stale copy, or the database of another node, counts as lost', async () => {
    const old = join(root, 'old')
    await cp(directory, old, { recursive: true })
    const { db } = await openDb()
    await writeRows(db, [put(3 as StorageId, 99_999)])
    const later = await syncDb(db)
    expect(later).toBeGreaterThan(marker)
    await db.close()
    const back = await openDb(old, { marker: later })
    expect(back.health.kind).toBe('lost')
    await back.db.close()
    const swapped = await openDb(directory, { marker: later, directoryToken: 'disk 2' })
    expect(swapped.health).toMatchObject({ kind: 'lost', reason: expect.stringContaining('disk 1') })
    await swapped.db.close()
    // The new, empty database now has this directory's token.
    const again = await openDb(directory, { directoryToken: 'disk 2' })
    expect(again.health).toEqual({ kind: 'intact' })
    await again.db.close()
  })

  test('reopening keeps all completed writes, and fails if any is missing', async () => {
    const { db } = await openDb(directory, { marker })
    const once = put(3 as StorageId, 300_000)
    const reused = { key: Uint8Array.from(once.key), value: once.value }
    await writeRows(db, [reused])
    // After the write the caller may reuse its memory.
    reused.key.fill(7)
    expect(await new Promise((resolve) => db.reopen(EXTENT, resolve))).toBeNull()
    expect((await keysOf(db, 3 as StorageId)).has(hex(put(3 as StorageId, 300_000).key))).toBe(true)
    await writeRows(db, [put(3 as StorageId, 300_001)])
    for (const name of logsIn(directory)) await truncate(join(directory, name), 0)
    const error = await new Promise<Error | null>((resolve) => db.reopen(EXTENT, resolve))
    expect(error?.message).toMatch(/the last completed write is missing/)
    await db.close()
  })

  test('reopening succeeds if the last written record has since been deleted', async () => {
    const { db } = await openDb(directory, { marker })
    const last = put(3 as StorageId, 300_000)
    await writeRows(db, [last])
    expect(await new Promise((resolve) => db.remove([last.key], resolve))).toBeNull()
    expect(await new Promise((resolve) => db.reopen(EXTENT, resolve))).toBeNull()
    await db.close()
  })

  test('after reopening to repair a table, the marker of the last sync still exists', async () => {
    await (await openDb(directory, { marker })).db.close()
    const { db } = await openDb(directory, { marker })
    const { tables } = (await readManifest(directory))!
    const holding = tables.find(({ largest }) => hex(largest).startsWith(hex(markerKey(marker))))
    const name = join(directory, tableFile(holding!.number))
    const bytes = await readFile(name)
    await writeFile(name, bytes.fill(7, 0, bytes.length - 60))
    const all = { gte: new Uint8Array(), lt: Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff) }
    expect(await new Promise((resolve) => db.findCorruptTable(all, resolve))).toBe(true)
    await new Promise((resolve) => db.reopen(EXTENT, resolve))
    await db.close()
    const again = await openDb(directory, { marker })
    expect(again.health.kind).toBe('corrupt')
    await again.db.close()
  })

  test('reopening retries if the disk fills up while the database is closed', async () => {
    const { db } = await openDb(directory, { marker })
    await writeRows(db, [put(3 as StorageId, 300_000)])
    const cause = new Error(`IO error: ${directory}/LOG: No space left on device`)
    const native = ClassicLevel.prototype as unknown as { _open(): Promise<void> }
    const opening = vi.spyOn(native, '_open').mockRejectedValueOnce(cause).mockRejectedValueOnce(cause)
    expect(await new Promise((resolve) => db.reopen(EXTENT, resolve))).toBeNull()
    expect(opening.mock.calls.length).toBeGreaterThan(2)
    opening.mockRestore()
    expect((await keysOf(db, 3 as StorageId)).has(hex(put(3 as StorageId, 300_000).key))).toBe(true)
    await db.close()
  })

  test('an unreadable sector in a table loses only the blocks in it', async () => {
    const [table] = (await readManifest(directory))!.tables
    const bad = join(directory, tableFile(table!.number))
    const unreadable = (): Promise<never> => Promise.reject(Object.assign(new Error('i/o error'), { code: 'EIO' }))
    const { readFile: readWhole, open: openFile } = promises
    vi.spyOn(promises, 'readFile').mockImplementation((path, ...options) =>
      path === bad ? unreadable() : readWhole(path, ...options),
    )
    vi.spyOn(promises, 'open').mockImplementation(async (path, ...options) => {
      const handle = await openFile(path, ...options)
      if (path !== bad) return handle
      const read = handle.read.bind(handle) as (...args: unknown[]) => Promise<never>
      handle.read = ((buffer: Buffer, offset: number, length: number, position: number) =>
        position <= 9_000 && position + length > 9_000
          ? unreadable()
          : read(buffer, offset, length, position)) as unknown as typeof handle.read
      return handle
    })
    syncBuiltinESMExports()
    const found = await openDb(directory, { marker })
    vi.restoreAllMocks()
    syncBuiltinESMExports()
    expect(found.health.kind).toBe('corrupt')
    expect(await countMissing(found, expected)).toBeLessThan((4 * 4096) / VALUE_BYTES)
  })

  test.each(['MANIFEST-', '.log'])('an unreadable %s file loses the database, but the node can start', async (name) => {
    const { readFile: read } = promises
    const { createReadStream: stream } = fs
    const error = Object.assign(new Error('i/o error'), { code: 'EIO' })
    // Files that are created again can be read.
    const isBad = (path: unknown) => String(path).includes(name) && !existsSync(`${directory}.lost`)
    vi.spyOn(promises, 'readFile').mockImplementation((path, ...options) =>
      isBad(path) ? Promise.reject(error) : read(path, ...options),
    )
    vi.spyOn(fs, 'createReadStream').mockImplementation((path, options) =>
      isBad(path) ? stream(path).destroy(error) : stream(path, options),
    )
    syncBuiltinESMExports()
    const { db, health } = await openDb(directory, { marker })
    vi.restoreAllMocks()
    syncBuiltinESMExports()
    expect(health).toMatchObject({ kind: 'lost', reason: expect.stringMatching(/cannot be read$/) })
    expect(readdirSync(`${directory}.lost`)).toContain('CURRENT')
    await db.close()
  })

  test('the database is busy while it reopens, so that no delete begins', async () => {
    const { db } = await openDb(directory, { marker })
    let isOpen = false
    const reopening = new Promise((resolve) => db.reopen(EXTENT, resolve)).finally(() => {
      isOpen = true
    })
    const busy: boolean[] = []
    while (!isOpen) {
      busy.push(db.isBusy)
      await new Promise(setImmediate)
    }
    expect(await reopening).toBeNull()
    expect(busy).toContain(true)
    expect(db.isBusy).toBe(false)
    await db.close()
  })

  test('any number of failed syncs preserve the marker of the last successful one', async () => {
    let fails = false
    const syncer = {
      syncData: (path: string) => (fails ? Promise.reject(new Error('EIO')) : realSyncer.syncData(path)),
      syncDirectory: realSyncer.syncDirectory,
    }
    const options = { directoryToken: TOKEN, verifyAll: true, nextStorage: 4 as StorageId, syncer }
    const { db } = await openStateDb(directory, { ...options, marker })
    const last = await syncDb(db)
    fails = true
    for (let i = 0; i < 20; i++) await expect(syncDb(db)).rejects.toThrow('syncing')
    const { key } = put(3 as StorageId, 0)
    expect(await new Promise((resolve) => db.remove([key], resolve))).toBeNull()
    await db.close()
    const again = await openStateDb(directory, { ...options, syncer: realSyncer, marker: last })
    expect(again.health).toEqual({ kind: 'intact' })
    await again.db.close()
  })

  test('creating a database first syncs its parent directory', async () => {
    const syncedPaths: string[] = []
    const syncDirectory = (path: string): Promise<void> => {
      syncedPaths.push(path)
      return realSyncer.syncDirectory(path)
    }
    const at = join(root, 'new', 'state')
    const syncer = { syncData: realSyncer.syncData, syncDirectory }
    await mkdir(join(root, 'new'))
    const { db } = await openStateDb(at, {
      directoryToken: TOKEN,
      marker: 0,
      verifyAll: false,
      nextStorage: 1 as StorageId,
      syncer,
    })
    expect(syncedPaths[0]).toBe(join(root, 'new'))
    await db.close()
  })

  test('the scrub reports a corrupt table once, and reopening loses only the affected blocks', async () => {
    const { db } = await openDb(directory, { marker })
    await writeRows(db, [put(3 as StorageId, 200_000)])
    const [victim] = (await readManifest(directory))!.tables
    const path = join(directory, tableFile(victim!.number))
    const bytes = await readFile(path)
    await writeFile(path, bytes.fill(7, bytes.length >>> 1, (bytes.length >>> 1) + 64))
    const reported: number[] = []
    const scrub = new Scrub({
      directory,
      manifest: new ManifestTail(directory),
      verifiedTables: [],
      onCorruptTable: (table) => reported.push(table),
      sleep: async () => {},
    })
    for (let i = 0; i < 99; i++) await scrub.tick()
    expect(scrub.status).toMatchObject({ uncheckedTables: 0, corruptTables: 1 })
    vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 7 * 60 * 60 * 1_000)
    for (let i = 0; i < 99; i++) await scrub.tick()
    vi.restoreAllMocks()
    expect(reported).toEqual([victim!.number])
    const all = { gte: new Uint8Array(), lt: Uint8Array.of(0xff) }
    expect(await new Promise((resolve) => db.findCorruptTable(all, resolve))).toBe(true)
    const corruption = await new Promise<StateCorruption | null>((resolve) =>
      db.reopen(EXTENT, (_, lost) => resolve(lost)),
    )
    expect(corruption?.storages).toContain(victim!.smallest[3])
    const missing = await countMissing({ db, health: { kind: 'corrupt', corruption: corruption! } }, expected)
    expect(missing).toBeGreaterThan(0)
    expect(missing).toBeLessThan((3 * 4096) / VALUE_BYTES)
  })
})

describe('the scrub of a table of 4 MiB', () => {
  beforeEach(async () => {
    const level = await openLevel(directory, SMALL_LEVEL_SIZES)
    for (let i = 0; i < 256; i++) await level.put(Uint8Array.of(i), randomBytes(16 * 1024))
    await level.close()
    // Opening turns the log into one table.
    await level.open()
    await level.close()
  })

  test('is spread over half a second', async () => {
    const pauses: number[] = []
    const scrub = new Scrub({
      directory,
      manifest: new ManifestTail(directory),
      verifiedTables: [],
      onCorruptTable: () => {},
      sleep: async (ms) => void pauses.push(ms),
    })
    await scrub.tick()
    expect(scrub.status).toEqual({ tables: 1, uncheckedTables: 0, corruptTables: 0, isFailing: false })
    expect(pauses.reduce((a, b) => a + b, 0)).toBeCloseTo(530, -2)
    expect(Math.max(...pauses)).toBeLessThan(50)
  })

  test.each(['before', 'after'])(
    'continues, and says so once, if the MANIFEST is damaged %s it was first read',
    async (when) => {
      const level = await openLevel(directory, SMALL_LEVEL_SIZES)
      const log = vi.fn()
      const scrub = new Scrub({
        directory,
        manifest: new ManifestTail(directory),
        tablesInMemory: () => parseTableListing(level.getProperty('leveldb.sstables')),
        logger: { log },
        verifiedTables: [],
        onCorruptTable: () => {},
        sleep: async () => {},
      })
      if (when === 'after') await scrub.tick()
      const path = join(directory, (await readManifest(directory))!.name)
      await writeFile(path, (await readFile(path)).fill(7, 10, 20))
      vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 7 * 60 * 60 * 1_000)
      for (let i = 0; i < 5; i++) await scrub.tick()
      vi.restoreAllMocks()
      await level.close()
      expect(scrub.status).toEqual({ tables: 1, uncheckedTables: 0, corruptTables: 0, isFailing: true })
      expect(log.mock.calls).toEqual([['error', expect.stringContaining('MANIFEST')]])
    },
  )

  test('is not starved by unreadable tables, and retries them', async () => {
    const manifest = new ManifestTail(directory)
    const tables = new Map(await manifest.tables())
    const [readable] = tables.values()
    const numbers = [900_001, 900_002, 900_003, 900_004, 900_005]
    for (const number of numbers) {
      tables.set(number, { ...readable!, number })
      await symlink(`${number}.ldb`, join(directory, `${number}.ldb`))
    }
    manifest.tables = async () => tables
    const scrub = new Scrub({
      directory,
      manifest,
      verifiedTables: [],
      onCorruptTable: () => {},
      sleep: async () => {},
    })
    for (let i = 0; i < 3; i++) await scrub.tick()
    expect(scrub.status).toMatchObject({ tables: 6, uncheckedTables: 5, isFailing: true })
    for (const number of numbers) await rm(join(directory, `${number}.ldb`))
    for (let i = 0; i < 5; i++) await scrub.tick()
    expect(scrub.status).toMatchObject({ uncheckedTables: 0, isFailing: false })
  })

  test('pauses for longer on an overloaded node', async () => {
    const sleep = vi.fn(async () => {})
    const manifest = new ManifestTail(directory)
    await new Scrub({
      directory,
      manifest,
      verifiedTables: [],
      onCorruptTable: () => {},
      backoff: { pauseMs: 700 },
      sleep,
    }).tick()
    expect(sleep).toHaveBeenCalledWith(700)
  })

  test('stops pausing once it is told to stop', async () => {
    const sleep = vi.fn((): Promise<void> => scrub.stop())
    const scrub = new Scrub({
      directory,
      manifest: new ManifestTail(directory),
      verifiedTables: [],
      onCorruptTable: () => {},
      sleep,
    })
    await scrub.tick()
    expect(sleep).toHaveBeenCalledOnce()
  })
})

test.each([1, 4, 1_000])('five consecutive nodes from id %i have different memtable sizes', (first) => {
  const shares = [0, 1, 2, 3, 4]
    .map(
      (n) =>
        storageSizes({ cacheBytes: SMALL_CACHE_BYTES, node: (first + n) as NodeId }).memtableBytes /
        SMALL_LEVEL_SIZES.memtableBytes,
    )
    .sort()
  expect(shares[0]).toBeGreaterThan(0.75)
  expect(shares[4]).toBeLessThanOrEqual(1)
  for (let at = 1; at < 5; at++) expect(shares[at]! - shares[at - 1]!).toBeGreaterThan(0.03)
})

describe("LevelDB's log files", () => {
  async function opening(rows: number): Promise<{ db: StateDb; path: string; marker: number }> {
    const { db } = await openStateDb(directory, {
      directoryToken: TOKEN,
      marker: 0,
      verifyAll: false,
      nextStorage: 4 as StorageId,
    })
    let marker = 0
    for (let i = 0; i < rows; i++) {
      await writeRows(db, [put(1 as StorageId, i)])
      if (i === rows / 2) marker = await syncDb(db)
    }
    const { logNumber } = (await readManifest(directory))!
    return { db, path: join(directory, `${String(logNumber).padStart(6, '0')}.log`), marker }
  }

  async function healthOf(marker: number): Promise<string> {
    const { db, health } = await openDb(directory, { marker })
    await db.close()
    return health.kind
  }

  test('zeroed or misplaced blocks before the last sync are detected, and a single flipped bit is corrected', async () => {
    const { db, path, marker } = await opening(400)
    await db.close()
    const intact = await readFile(path)
    const saved = join(root, 'saved')
    await cp(directory, saved, { recursive: true })
    const outcomes: string[] = []
    for (const corrupt of [
      (bytes: Buffer) => bytes.fill(0, 32_768, 36_864),
      (bytes: Buffer) => bytes.fill(0, 0, 32_768),
      (bytes: Buffer) => bytes.writeUInt8(bytes[40_000]! ^ 1, 40_000),
      // A block with correct checksums in the wrong place: only the sequence numbers of its batches reveal that.
      (bytes: Buffer) => bytes.copyWithin(0, 32_768, 65_536),
      (bytes: Buffer) => bytes.copyWithin(32_768, 65_536, 98_304),
    ]) {
      await rm(directory, { recursive: true })
      await cp(saved, directory, { recursive: true })
      const bytes = Buffer.from(intact)
      corrupt(bytes)
      await writeFile(path, bytes)
      outcomes.push(await healthOf(marker))
    }
    expect(outcomes).toEqual(['lost', 'lost', 'intact', 'lost', 'lost'])
  })

  test('a zeroed block is detected before LevelDB replays the log', async () => {
    const { db, path } = await opening(400)
    await db.close()
    const bytes = await readFile(path)
    await writeFile(path, bytes.fill(0, 32_768, 36_864))
    const manifest = (await readManifest(directory))!
    expect(await checkLogs(directory, manifest, null)).toMatchObject({ isIntact: false })
  })

  test('torn, zeroed or missing data after the last sync is not corruption', async () => {
    const { db, path, marker } = await opening(400)
    await db.close()
    const intact = await readFile(path)
    const saved = join(root, 'saved')
    await cp(directory, saved, { recursive: true })
    const { length } = intact
    for (const bytes of [
      intact.subarray(0, length - 5),
      intact.subarray(0, Math.ceil(length * 0.6)),
      Buffer.concat([intact.subarray(0, length - 4096), Buffer.alloc(4096)]),
      Buffer.concat([intact.subarray(0, length - 40_000), Buffer.alloc(4096), intact.subarray(length - 35_904)]),
    ]) {
      await rm(directory, { recursive: true })
      await cp(saved, directory, { recursive: true })
      await writeFile(path, bytes)
      expect(await healthOf(marker)).toBe('intact')
    }
  })

  /**
   * Blocks all memtable flushes until the returned function is called. LevelDB flushes every database of a process on
   * one thread, so this makes a second database flush into a named pipe that nobody reads.
   */
  async function blockFlushes(): Promise<() => Promise<void>> {
    const at = join(root, 'holder')
    const { db } = await openDb(at, { verifyAll: false })
    const pipes = Array.from({ length: 30 }, (_, i) => join(at, `${String(i + 1).padStart(6, '0')}.ldb`))
    execFileSync('mkfifo', pipes)
    // The values can be compressed, so the table fits into the pipe.
    for (let i = 0; logsIn(at).length < 2; i++) await writeRows(db, [put(2 as StorageId, i)])
    return async () => {
      const ends = await Promise.all(pipes.map((path) => open(path, constants.O_RDONLY | constants.O_NONBLOCK)))
      await db.close()
      for (const end of ends) await end.close()
    }
  }

  /**
   * The power fails when a sync ends: only the synced part of the log files is left, while tables and MANIFEST, which
   * LevelDB syncs itself, are complete. A memtable was replaced and is not a table yet, so two log files are needed.
   */
  test('a sync covers every log file: no finished write is lost, even if a memtable was just replaced', async () => {
    const durable = new Map<string, Buffer>()
    const copy = join(root, 'cut')
    const syncer = {
      async syncData(path: string): Promise<void> {
        await realSyncer.syncData(path)
        durable.set(path, readFileSync(path))
      },
      async syncDirectory(path: string): Promise<void> {
        await realSyncer.syncDirectory(path)
        if (path === directory && durable.size > 0) cpSync(directory, copy, { recursive: true })
      },
    }
    const options = { directoryToken: TOKEN, marker: 0, verifyAll: false, nextStorage: 4 as StorageId, syncer }
    const { db } = await openStateDb(directory, { ...options, sizes: { memtableBytes: 512 * 1024 } })
    durable.clear()
    let count = 0
    const release = await blockFlushes()
    let marker: number
    try {
      for (; logsIn(directory).length < 2; count += 20) {
        const from = count
        await writeRows(
          db,
          Array.from({ length: 20 }, (_, j) => put(1 as StorageId, from + j)),
        )
      }
      marker = await syncDb(db)
    } finally {
      await release()
    }
    await db.close()
    const { logNumber } = (await readManifest(copy))!
    const needed = logsIn(copy).filter((name) => Number.parseInt(name, 10) >= logNumber)
    expect(needed).toHaveLength(2)
    for (const name of needed) {
      await writeFile(join(copy, name), durable.get(join(directory, name)) ?? Buffer.alloc(0))
    }
    const after = await openDb(copy, { marker, verifyAll: false })
    expect(after.health).toEqual({ kind: 'intact' })
    expect((await keysOf(after.db, 1 as StorageId)).size).toBe(count)
    await after.db.close()
  })
})

const logsIn = (path: string): string[] => readdirSync(path).filter((name) => name.endsWith('.log'))

test('a sync writes no empty value, whose native copy would leak', async () => {
  const { db } = await openDb()
  const marker = await syncDb(db)
  await db.close()
  const level = new ClassicLevel<Uint8Array, Uint8Array>(directory, { keyEncoding: 'view', valueEncoding: 'view' })
  const value = await level.get(markerKey(marker))
  await level.close()
  expect(value?.length).toBeGreaterThan(0)
})
