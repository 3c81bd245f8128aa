import { appendFile, cp, mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { openLevel } from '../../../src/store/storage/leveldb/database.js'
import { BLOCK_BYTES, writeLogFile } from '../../../src/store/storage/leveldb/log-format.js'
import { CHUNK_BYTES, ManifestTail, readManifest, Tag } from '../../../src/store/storage/leveldb/manifest.js'
import { repairLogs } from '../../../src/store/storage/leveldb/repair-logs.js'
import { Scrub } from '../../../src/store/storage/leveldb/scrub.js'
import { SMALL_LEVEL_SIZES } from '../../../src/store/storage/sizing.js'

const root = await mkdtemp(join(tmpdir(), 'holdfast-manifest-'))
const original = join(root, 'original')
let directory: string
let path: string
let file: Buffer

beforeAll(async () => {
  const level = await openLevel(original, SMALL_LEVEL_SIZES)
  for (const byte of [1, 2, 3, 1, 2, 4]) {
    // Edits contain keys, so long keys make them cross block boundaries.
    const key = Buffer.alloc(7_000, byte)
    await level.put(key, key)
    await level.compactRange(key, key)
  }
  await level.close()
})
beforeEach(async () => {
  directory = await mkdtemp(join(root, 'copy-'))
  await cp(original, directory, { recursive: true })
  path = join(directory, (await readManifest(directory))!.name)
  file = await readFile(path)
  expect(file.length).toBeGreaterThan(3 * BLOCK_BYTES)
})
afterAll(() => rm(root, { recursive: true, force: true }))

async function expectAsIfReadWhole(tail: ManifestTail): Promise<void> {
  const { tables } = (await readManifest(directory))!
  for (const overlapping of await Promise.all([tail.tables(), tail.tables()])) {
    expect([...overlapping.keys()]).toEqual(tables.map(({ number }) => number))
  }
}

test.each([3_001, BLOCK_BYTES, BLOCK_BYTES + 1])('follows a MANIFEST that grows by %i bytes', async (step) => {
  const tail = new ManifestTail(directory)
  await truncate(path)
  for (let at = 0; at < file.length; at += step) {
    await appendFile(path, file.subarray(at, at + step))
    await expectAsIfReadWhole(tail)
  }
})

test('switches to the new MANIFEST of a reopened database', async () => {
  const tail = new ManifestTail(directory)
  const { size } = await tail.tables()
  const level = await openLevel(directory, SMALL_LEVEL_SIZES)
  await level.put(Buffer.of(9), Buffer.of(9))
  await level.compactRange(Buffer.of(9), Buffer.of(9))
  await level.close()
  expect((await tail.tables()).size).toBe(size + 1)
  await expectAsIfReadWhole(tail)
})

test('a flipped bit is corrected in a MANIFEST whose number has seven digits', async () => {
  const late = join(directory, 'MANIFEST-1000000')
  await writeFile(late, file.with(20, file[20]! ^ 1))
  await repairLogs(directory)
  expect(file.equals(await readFile(late))).toBe(true)
})

/** An edit that fills whole blocks, and only sets what later edits set again. */
function filler(bytes: number): Uint8Array {
  const headers = writeLogFile(Uint8Array.of()).length * (bytes / BLOCK_BYTES)
  return writeLogFile(Buffer.alloc(bytes - headers, Tag.logNumber))
}

test.each([CHUNK_BYTES - 2 * BLOCK_BYTES, CHUNK_BYTES, 3 * CHUNK_BYTES])(
  'edits that follow an edit of %i bytes are read and repaired',
  async (bytes) => {
    const expected = await readManifest(directory)
    const long = Buffer.concat([filler(bytes), file])
    for (const at of [20, CHUNK_BYTES - 1, bytes + 20]) {
      await writeFile(path, long.with(at, long[at]! ^ 1))
      await expect(readManifest(directory)).rejects.toThrow('a wrong checksum')
      await repairLogs(directory)
      expect(long.equals(await readFile(path))).toBe(true)
    }
    expect(await readManifest(directory)).toEqual(expected)
    await expectAsIfReadWhole(new ManifestTail(directory))
  },
)

test('the scrub does not reread edits that it has already applied', async () => {
  const { tables } = (await readManifest(directory))!
  const scrub = new Scrub({
    directory,
    manifest: new ManifestTail(directory),
    verifiedTables: [],
    onCorruptTable: () => {},
    sleep: async () => {},
  })
  await truncate(path, 2 * BLOCK_BYTES)
  await scrub.tick()
  await writeFile(path, file.fill(0, 0, BLOCK_BYTES))
  await scrub.tick()
  expect(scrub.status.tables).toBe(tables.length)
})
