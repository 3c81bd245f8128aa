import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openLevel } from '../../../src/store/storage/leveldb/database.js'
import { checkLogs } from '../../../src/store/storage/leveldb/log-check.js'
import { readManifest, tableName } from '../../../src/store/storage/leveldb/manifest.js'
import { rebuildTable } from '../../../src/store/storage/leveldb/rebuild-table.js'
import { TimeSlice } from '../../../src/store/storage/leveldb/time-slice.js'
import { SMALL_LEVEL_SIZES } from '../../../src/store/storage/sizing.js'

const BLOCKS = 64

/** Writes a closed database with one row per block and batch, and then makes every step of work take 10 ms. */
async function slowDatabase(rowsIn: 'log' | 'table') {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-repair-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const level = await openLevel(directory, SMALL_LEVEL_SIZES)
  for (let row = 0; row < BLOCKS; row++) await level.put(Uint8Array.of(1, row), randomBytes(32_768))
  if (rowsIn === 'table') await level.compactRange(Uint8Array.of(0), Uint8Array.of(0))
  await level.close()
  let nowMs = performance.now()
  vi.spyOn(performance, 'now').mockImplementation(() => {
    nowMs += 10
    return nowMs
  })
  onTestFinished(() => void vi.restoreAllMocks())
  return { directory, manifest: (await readManifest(directory))! }
}

test.each([
  ['a data block', (file: Buffer) => file.fill(0, 100, 200), BLOCKS],
  ['the first block and the footer', (file: Buffer) => file.fill(0, 100, 200).fill(0, file.length - 48), BLOCKS / 4],
])('the event loop keeps running while a table that lost %s is rebuilt', async (_, damage, turnsMin) => {
  const { directory, manifest } = await slowDatabase('table')
  const table = manifest.tables[0]!
  const file = damage(await readFile(join(directory, tableName(table.number))))
  let turns = 0
  let immediate = setImmediate(function count() {
    turns++
    immediate = setImmediate(count)
  })
  const { gaps } = await rebuildTable(table, file, () => true).finally(() => clearImmediate(immediate))
  expect(gaps).toHaveLength(1)
  expect(turns).toBeGreaterThanOrEqual(turnsMin)
})

test('checking the log files before a repair yields between batches', async () => {
  const { directory, manifest } = await slowDatabase('log')
  const yields = vi.spyOn(TimeSlice.prototype, 'next')
  expect(await checkLogs(directory, manifest, null)).toMatchObject({ isIntact: true })
  expect(yields).toHaveBeenCalledTimes(BLOCKS)
})
