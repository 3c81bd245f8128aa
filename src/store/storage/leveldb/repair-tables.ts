import { link, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UnknownFormatError } from '../../../common/protocol/log/errors.js'
import { corruptionFromGap, mergeCorruption } from '../corruption.js'
import { makeDurableDirectory, syncDirectory } from '../directories.js'
import { readChangeLogRecord, readRecord } from '../state/read-record.js'
import type { StateCorruption, StateExtent, StateGap } from '../types.js'
import { isUnreadable } from '../unreadable.js'
import { quarantineDirectory } from './corruption-file.js'
import { type LevelManifest, type LiveTable, tableName, userKey } from './manifest.js'
import { type RebuiltTable, rebuildTable, tableOfKeys } from './rebuild-table.js'
import { isReservedKey } from './reserved-keys.js'
import type { BlockEntry } from './table-format.js'
import { writeManifest, writeSynced } from './write-manifest.js'

/** After an I/O error, the file is reread in chunks of this size. */
const SECTOR_BYTES = 4096
/** The keys of change log records start with four zero bytes (see state/keys.ts). */
const CHANGE_LOG_PREFIX = Buffer.alloc(4)
/** The type byte that marks an internal key as a deletion. */
const DELETION = 0

export interface TableRepair {
  /** Null if no record was lost. */
  readonly corruption: StateCorruption | null
  /** Makes the rebuilt tables part of the database. Persist `corruption` before calling it. */
  readonly commit: () => Promise<void>
}

export interface RepairOptions {
  readonly corruptTables: ReadonlyMap<LiveTable, string>
  readonly extent: StateExtent
  /**
   * The keys of the latest sync markers, ascending. A sync marker is a numbered key that is written to LevelDB with
   * each sync. The WAL records the number, so a database without that key has lost synced data.
   *
   * A marker in a corrupt block is rewritten, or the next start would discard the whole database as stale. That is safe
   * because all the data written before it either exists or is recorded as corrupt.
   */
  readonly markers: readonly Uint8Array[]
}

/**
 * Writes the intact blocks of corrupt tables into new tables. If records are lost, the original is preserved in
 * `<directory>.corrupt`, because its bad blocks may hold the only copy of some data.
 */
export async function repairTables(
  directory: string,
  manifest: LevelManifest,
  { corruptTables, extent, markers }: RepairOptions,
): Promise<TableRepair> {
  const tables = new Map(manifest.tables.map((table) => [table.number, table]))
  const corruptions: StateCorruption[] = []
  const missing: Omit<StateGap, 'upTo'>[] = []
  let { nextFile } = manifest
  const add = async (level: number, { file, ...keys }: NonNullable<RebuiltTable['replacement']>): Promise<void> => {
    const number = nextFile++
    await writeSynced(join(directory, tableName(number)), file)
    tables.set(number, { level, number, bytes: file.length, ...keys })
  }
  for (const [table, problem] of corruptTables) {
    const file = await readBestEffort(join(directory, tableName(table.number)))
    const { replacement, gaps } = await rebuildTable(table, file ?? Buffer.alloc(0), isIntact)
    tables.delete(table.number)
    if (replacement !== null) await add(table.level, replacement)
    missing.push(...gaps)
    if (gaps.length > 0 && file !== null) await quarantine(directory, tableName(table.number))
    for (const gap of gaps) {
      const corruption = corruptionFromGap(
        { ...gap, upTo: extent.newestVersion },
        `table ${table.number}: ${problem}`,
        extent,
      )
      if (corruption.gaps.length > 0) corruptions.push(corruption)
    }
  }
  // Restore the sync markers that were in dropped blocks, in a new level-0 table.
  const lost = markers.filter((key) => missing.some((gap) => isWithin(key, gap)))
  if (lost.length > 0) await add(0, await tableOfKeys(lost, manifest.lastSequence))
  return {
    corruption: corruptions.length === 0 ? null : corruptions.reduce(mergeCorruption),
    commit: () => writeManifest(directory, manifest, { tables: [...tables.values()], nextFile }),
  }
}

function isWithin(key: Uint8Array, { from, to }: Omit<StateGap, 'upTo'>): boolean {
  return Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0
}

/** Whether the table has a corrupt record. This also finds one inside a block whose checksum is valid. */
export async function hasCorruptRecord(directory: string, table: LiveTable): Promise<boolean> {
  const file = await readBestEffort(join(directory, tableName(table.number)))
  return file !== null && (await rebuildTable(table, file, isIntact)).gaps.length > 0
}

async function quarantine(directory: string, name: string): Promise<void> {
  const target = quarantineDirectory(directory)
  await makeDurableDirectory(target)
  await link(join(directory, name), join(target, name)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
  await syncDirectory(target)
}

/** Verifies the checksum that Holdfast stores in each value. Deletions and reserved keys have no value to verify. */
function isIntact({ key, value }: BlockEntry): boolean {
  const physical = userKey(key)
  if (key[physical.length] === DELETION || isReservedKey(physical)) return true
  try {
    if (CHANGE_LOG_PREFIX.equals(physical.subarray(0, CHANGE_LOG_PREFIX.length)))
      readChangeLogRecord({ key: physical, value })
    else readRecord({ key: physical, value })
    return true
  } catch (error) {
    // A record in a newer format has passed its checksum, so it is not corrupt.
    return error instanceof UnknownFormatError
  }
}

/** Reads a file, leaving zeros for unreadable sectors. Resolves to null if the file does not exist. */
async function readBestEffort(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    if (!isUnreadable(error)) throw error
  }
  await using file = await open(path)
  const bytes = Buffer.alloc((await file.stat()).size)
  for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
    const length = Math.min(SECTOR_BYTES, bytes.length - offset)
    await file.read(bytes, offset, length, offset).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
    })
  }
  return bytes
}
