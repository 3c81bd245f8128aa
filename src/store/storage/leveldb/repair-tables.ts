import { link, mkdir, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UnknownFormatError } from '../../../common/protocol/log/errors.js'
import { corruptionFromGap, mergeCorruption, type StateExtent } from '../corruption.js'
import { readChangeLogRecord, readRecord } from '../state/read-record.js'
import type { StateGap, StateCorruption } from '../types.js'
import { isUnreadable } from '../unreadable.js'
import { keptIn } from './corruption-file.js'
import { type LiveTable, type Manifest, tableName, userKey } from './manifest.js'
import { type MendedTable, mendTable, tableOfKeys } from './rebuild-table.js'
import { isOwnKey } from './reserved-keys.js'
import { syncDirectory } from './sync-files.js'
import type { Entry } from './table-format.js'
import { writeManifest, writeSynced } from './write-manifest.js'

/** Unreadable parts of a file are tried again in pieces of this size. */
const SECTOR_BYTES = 4096
const JOURNAL_PREFIX = Buffer.alloc(4)
/** The first byte of what LevelDB appends to the key of a deletion. */
const DELETION = 0

export interface Mended {
  /** Null: nothing is lost. */
  readonly damage: StateCorruption | null
  /** Makes the repaired tables part of the database. The damage must be recorded before. */
  readonly finish: () => Promise<void>
}

export interface ToMend {
  readonly bad: ReadonlyMap<LiveTable, string>
  readonly written: StateExtent
  /**
   * Keys of the last sync markers, ascending. They are written again if they were lost: all data that they stand for
   * exists or is recorded as damaged, but without them a start would take the whole state for an outdated one.
   */
  readonly markers: readonly Uint8Array[]
}

/**
 * Writes the intact part of damaged tables into new ones. If records are lost, the damaged table is kept in
 * `<directory>.damaged`, as other data in the same blocks may have no other copy.
 */
export async function mendTables(
  directory: string,
  manifest: Manifest,
  { bad, written, markers }: ToMend,
): Promise<Mended> {
  const tables = new Map(manifest.tables.map((table) => [table.number, table]))
  const damages: StateCorruption[] = []
  const missing: Omit<StateGap, 'upTo'>[] = []
  let { nextFile } = manifest
  const add = async (level: number, { file, ...keys }: NonNullable<MendedTable['rest']>): Promise<void> => {
    const number = nextFile++
    await writeSynced(join(directory, tableName(number)), file)
    tables.set(number, { level, number, bytes: file.length, ...keys })
  }
  for (const [table, what] of bad) {
    const file = await readPartly(join(directory, tableName(table.number)))
    const { rest, gaps } = mendTable(table, file ?? Buffer.alloc(0), isWhole)
    tables.delete(table.number)
    if (rest !== null) await add(table.level, rest)
    missing.push(...gaps)
    if (gaps.length > 0 && file !== null) await keep(directory, tableName(table.number))
    for (const gap of gaps) {
      const damage = corruptionFromGap({ ...gap, upTo: written.newestVersion }, `table ${table.number}: ${what}`, written)
      if (damage.gaps.length > 0) damages.push(damage)
    }
  }
  const lost = markers.filter((key) => missing.some((gap) => isWithin(key, gap)))
  if (lost.length > 0) await add(0, tableOfKeys(lost, manifest.lastSequence))
  return {
    damage: damages.length === 0 ? null : damages.reduce(mergeCorruption),
    finish: () => writeManifest(directory, manifest, { tables: [...tables.values()], nextFile }),
  }
}

function isWithin(key: Uint8Array, { from, to }: Omit<StateGap, 'upTo'>): boolean {
  return Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0
}

/** Whether a record of the table is damaged although its blocks have correct checksums. */
export async function hasWrongRecord(directory: string, table: LiveTable): Promise<boolean> {
  const file = await readPartly(join(directory, tableName(table.number)))
  return file !== null && mendTable(table, file, isWhole).gaps.length > 0
}

async function keep(directory: string, name: string): Promise<void> {
  const kept = keptIn(directory)
  await mkdir(kept, { recursive: true, mode: 0o700 })
  await link(join(directory, name), join(kept, name)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
  await syncDirectory(kept)
}

function isWhole({ key, value }: Entry): boolean {
  const physical = userKey(key)
  if (key[physical.length] === DELETION || isOwnKey(physical)) return true
  try {
    if (JOURNAL_PREFIX.equals(physical.subarray(0, JOURNAL_PREFIX.length))) readChangeLogRecord({ key: physical, value })
    else readRecord({ key: physical, value })
    return true
  } catch (error) {
    // This program can't judge a newer format.
    return error instanceof UnknownFormatError
  }
}

/** Unreadable parts are zero. Null: the file does not exist. */
async function readPartly(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    if (!isUnreadable(error)) throw error
  }
  const file = await open(path)
  try {
    const bytes = Buffer.alloc((await file.stat()).size)
    for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
      const length = Math.min(SECTOR_BYTES, bytes.length - at)
      await file.read(bytes, at, length, at).catch((error: unknown) => {
        if (!isUnreadable(error)) throw error
      })
    }
    return bytes
  } finally {
    await file.close()
  }
}
